//! `--sandbox`: what the tests on this machine may access.

use std::path::Path;

use flotilla_actors::content::engine::survey;
use flotilla_actors::execution::confine::{Confinement, JobNetwork};
use flotilla_actors::execution::job_host::detect;
use flotilla_actors::run::SandboxOptions;
use flotilla_actors::trust::identity::Home;
use flotilla_messages::Extent;

use crate::helper_process;
use crate::runner::network::{Request, library_path};

/// Returns the strictest sandbox that works here, and warns if it is not full. `program` is the built-in shell.
///
/// # Errors
/// Why the tests cannot be confined.
pub async fn options(request: &Request<'_>, program: &Path) -> Result<SandboxOptions, String> {
    let Request { root, tree, settings, .. } = *request;
    let inputs =
        tree.inputs().map_err(|bound| format!("it is unknown which files the tests need ({bound})"))?;
    let library_path = library_path(root);
    let survey = survey(&inputs.programs, &library_path).map_err(|error| format!("cannot {error}"))?;
    // What a peer would be sent. Files in the tree may be links to the outside.
    let in_tree = inputs.engines.iter().chain(&settings.inputs).map(|path| root.join(path));
    let needed = in_tree
        .chain(inputs.outside.into_iter().map(|outside| outside.source))
        .chain(survey.libraries.into_values())
        // What a script loads is unknown.
        .chain(library_path.into_iter().filter(|_| survey.not_elf.is_some()))
        .filter(|path| path.canonicalize().is_ok_and(|real| !real.starts_with(root)));
    // What is written to .git would run outside the sandbox sooner or later.
    let git = Some(root.join(".git")).filter(|git| !git.is_symlink());
    let home = Home::find(request.home.clone()).and_then(|home| std::path::absolute(home.path()).ok());
    if let Some(home) =
        home.as_ref().filter(|home| home.canonicalize().is_ok_and(|real| real.starts_with(root)))
    {
        return Err(format!(
            "tests could read this machine's key, because {} is in the tree",
            home.display()
        ));
    }
    let least = Confinement {
        extent: Extent::Partial,
        network: JobNetwork::Loopback,
        read: needed.chain([program.to_owned()]).chain(git).map(Into::into).collect(),
        write: vec![root.into()],
        hide: home.into_iter().chain(std::env::home_dir()).map(Into::into).collect(),
        user: None,
    };
    let command = helper_process::job_host_command();
    let best = detect(&command, least).await?;
    if let Some(warning) = best.warning {
        notice!("runner: warning: {warning}");
    }
    Ok(SandboxOptions { command, confinement: best.confinement })
}
