//! The environment of tests that run for another machine: on a peer, or in an action of `--remote`.

use std::ffi::OsString;
use std::path::Path;

/// True if a client's variable may be passed on to its tests. Variables that decide which code runs, or that are this
/// machine's own, may not.
pub fn is_passed_on(name: &str) -> bool {
    const OWN: [&str; 9] = [
        "PATH",
        "HOME",
        "TMPDIR",
        "USER",
        "LOGNAME",
        "SHELL",
        "PWD",
        "XDG_RUNTIME_DIR",
        "DBUS_SESSION_BUS_ADDRESS",
    ];
    const FAMILIES: [&str; 3] = ["LD_", "DYLD_", "FLOTILLA_"];
    // This variable only decides when symbols are bound. V8's builds with `sandbox_hardware_support` need it.
    if name == "LD_BIND_NOW" {
        return true;
    }
    let sound = !name.is_empty() && !name.contains(['=', '\0']);
    sound && !OWN.contains(&name) && !FAMILIES.iter().any(|family| name.starts_with(family))
}

/// Returns the environment of a job's tests: this machine's minimum, then the client's variables that may be passed on,
/// then what this machine's owner sets; later values win. `libraries` is the search path for libraries that were sent
/// along. Also returns the names of the client's variables that were left out.
pub fn guest_environment(
    tmp: &Path,
    libraries: Option<OsString>,
    client: &[(String, String)],
    own: &[(OsString, OsString)],
) -> (Vec<(OsString, OsString)>, Vec<String>) {
    let mut env: Vec<(OsString, OsString)> = vec![
        ("PATH".into(), "/usr/local/bin:/usr/bin:/bin".into()),
        ("HOME".into(), tmp.into()),
        ("TMPDIR".into(), tmp.into()),
        ("LANG".into(), "en_US.UTF-8".into()),
    ];
    env.extend(libraries.map(|libraries| ("LD_LIBRARY_PATH".into(), libraries)));
    let mut left_out = Vec::new();
    for (name, value) in client {
        if is_passed_on(name) && !value.contains('\0') {
            set(&mut env, name.into(), value.into());
        } else {
            left_out.push(name.clone());
        }
    }
    for (name, value) in own {
        set(&mut env, name.clone(), value.clone());
    }
    (env, left_out)
}

fn set(env: &mut Vec<(OsString, OsString)>, name: OsString, value: OsString) {
    env.retain(|(other, _)| *other != name);
    env.push((name, value));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_environment_is_this_machines_with_the_clients_harmless_variables() {
        let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let client = [
            pair("LANG", "de_DE.UTF-8"),
            pair("ASAN_OPTIONS", "a=1"),
            pair("LD_PRELOAD", "/x.so"),
            pair("PATH", "/evil"),
            pair("LD_LIBRARY_PATH", "/evil"),
            pair("FLOTILLA_RUN", "1.2"),
            pair("A=B", "c"),
        ];
        let (env, left_out) = guest_environment(
            Path::new("/t"),
            Some("/w/lib".into()),
            &client,
            &[("SLOW".into(), "4".into())],
        );
        assert_eq!(
            left_out,
            [
                "LD_PRELOAD",
                "PATH",
                "LD_LIBRARY_PATH",
                "FLOTILLA_RUN",
                "A=B"
            ]
        );
        let get = |wanted: &str| {
            let found: Vec<_> = env.iter().filter(|(name, _)| name == wanted).collect();
            assert!(found.len() <= 1);
            found.first().map(|(_, value)| value.to_str().unwrap())
        };
        assert_eq!(get("LANG"), Some("de_DE.UTF-8"));
        assert_eq!(get("ASAN_OPTIONS"), Some("a=1"));
        assert_eq!(get("PATH"), Some("/usr/local/bin:/usr/bin:/bin"));
        assert_eq!(
            (get("HOME"), get("TMPDIR"), get("SLOW")),
            (Some("/t"), Some("/t"), Some("4"))
        );
        assert_eq!((get("LD_PRELOAD"), get("FLOTILLA_RUN")), (None, None));
        assert_eq!(get("LD_LIBRARY_PATH"), Some("/w/lib"));
    }

    /// Regression: no test of a V8 with `sandbox_hardware_support` could run on a peer.
    #[test]
    fn a_client_may_have_symbols_bound_at_once() {
        assert!(is_passed_on("LD_BIND_NOW") && !is_passed_on("LD_BIND_NOT"));
    }
}
