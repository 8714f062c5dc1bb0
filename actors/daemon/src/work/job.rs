//! The job process that runs the tests of one client.

use std::ffi::OsString;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

use flotilla_execution::environment::guest_environment;
use flotilla_execution::pool::ClientPaths;
use flotilla_messages::packet::{Engine, WorkPacket};
use flotilla_messages::untrusted::{SHORT, untrusted_text};
use flotilla_os::process::RunId;
use flotilla_sandbox::confine::Confinement;
use flotilla_sandbox::job_process::{BestConfinement, JobSetup, detect};

use super::settings::WorkSettings;

/// The directories of a job.
#[derive(Clone, Debug)]
pub struct Place {
    /// The root of the tree.
    pub root: PathBuf,
    /// The directory for temporary files.
    pub tmp: PathBuf,
}

/// Finds out how the jobs of a daemon with this home are confined, if their tests run as `user`.
///
/// # Errors
/// Why they cannot be confined as the settings demand.
pub async fn confinement(
    home: &Path,
    settings: &WorkSettings,
    user: Option<u32>,
) -> Result<BestConfinement, String> {
    let home = std::path::absolute(home)
        .map_err(|error| format!("cannot find the home directory: {error}"))?;
    // The built-in shell is this program itself.
    let read: Vec<_> = settings.builtin.iter().take(1).cloned().collect();
    let least = Confinement {
        extent: settings.confine,
        network: settings.network,
        // The trial runs no test. The home stands in for the workspaces, which tests must be able to reach.
        read: read.iter().cloned().chain([home.clone().into()]).collect(),
        write: Vec::new(),
        hide: std::env::home_dir()
            .into_iter()
            .chain([home])
            .map(Into::into)
            .collect(),
        user,
    };
    match detect(&settings.job_process, least).await {
        Ok(best) => Ok(BestConfinement {
            confinement: Confinement {
                read,
                ..best.confinement
            },
            ..best
        }),
        Err(why) => Err(format!("{why} (work.confine is \"{}\")", settings.confine)),
    }
}

/// Returns the setup of the job process for this packet.
pub fn host_setup(
    run: RunId,
    packet: &WorkPacket,
    place: &Place,
    settings: &WorkSettings,
    jobs: NonZeroUsize,
    confinement: Confinement,
) -> JobSetup {
    let native = match &packet.engine {
        Engine::Native(native) => Some(native),
        Engine::Builtin => None,
    };
    let libraries = native.and_then(|native| libraries(place, &native.libraries));
    let (env, left_out) = guest_environment(&place.tmp, libraries, &packet.env, &settings.env);
    if !left_out.is_empty() {
        log::info!(target: "work", "environment variables not passed on: {}", untrusted_text(left_out.join(" "), SHORT));
    }
    let elsewhere = native.map_or(&[][..], |native| &native.elsewhere);
    let write = vec![place.root.clone().into(), place.tmp.clone().into()];
    JobSetup {
        run,
        limits: Some(settings.limits.clone()),
        jobs,
        root: place.root.clone().into(),
        // Removed together with the job's other temporary files.
        scratch: place.tmp.join("flo").into(),
        env,
        builtin: settings.builtin.clone(),
        exec: packet.exec.bounded_for_guest(),
        client: Some(ClientPaths::new(
            &place.root,
            &place.tmp,
            &packet.client_root,
            elsewhere,
        )),
        probes: native
            .map(|native| native.probes.clone())
            .unwrap_or_default(),
        ..JobSetup::bare(Confinement {
            write,
            ..confinement
        })
    }
}

/// Returns the LD_LIBRARY_PATH of a job's tests, if libraries were sent along.
fn libraries(place: &Place, libraries: &[String]) -> Option<OsString> {
    let dirs: Vec<_> = libraries.iter().map(|dir| place.root.join(dir)).collect();
    // This fails if the path of the home directory contains a colon. The probe then reports the missing libraries.
    if dirs.is_empty() {
        None
    } else {
        std::env::join_paths(dirs).ok()
    }
}

#[cfg(test)]
mod tests {
    use flotilla_messages::packet::Elsewhere;

    use super::*;

    #[test]
    fn an_engine_outside_the_tree_has_the_clients_path() {
        let place = Place {
            root: "/w/root".into(),
            tmp: "/w/tmp".into(),
        };
        let elsewhere = [Elsewhere {
            place: ".flotilla/engine/0".into(),
            path: "/opt".into(),
        }];
        let client = ClientPaths::new(&place.root, &place.tmp, "/home/ada/v8", &elsewhere);
        let told =
            client.rewrite_text("/w/root/.flotilla/engine/0/qjs /w/root/a.js /w/tmp/x".into());
        assert_eq!(told, "/opt/qjs /home/ada/v8/a.js $TMPDIR/x");
        let dirs = libraries(&place, &[".flotilla/lib".into(), "out".into()]);
        assert_eq!(dirs, Some("/w/root/.flotilla/lib:/w/root/out".into()));
        assert_eq!(libraries(&place, &[]), None);
    }
}
