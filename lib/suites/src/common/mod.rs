//! Options, errors, and small helpers that all parts of the crate share.

use std::sync::atomic::{AtomicUsize, Ordering};

use flotilla_messages::{CommandArg, OperatingSystem};

pub mod arg_dir;
pub mod commit_hash;
pub mod error;
#[cfg(test)]
pub mod for_tests;
pub mod layout;
pub mod option_groups;
pub mod options;
pub mod setting_source;

/// Returns V8's name for this machine's architecture.
pub fn host_arch() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "x64",
        "x86" => "ia32",
        "aarch64" => "arm64",
        "powerpc64" => "ppc64",
        "loongarch64" => "loong64",
        other => other,
    }
}

/// Converts string slices to owned strings.
pub fn owned(texts: &[&str]) -> Vec<String> {
    texts.iter().map(|text| (*text).into()).collect()
}

/// Calls `each` with every item and its index, on up to `threads` threads including the current
/// one. Returns the results in the order of the items.
pub fn map_in_parallel<I: Sync, T: Send>(
    items: &[I],
    threads: usize,
    each: impl Fn(usize, &I) -> T + Sync,
) -> Vec<T> {
    let next = AtomicUsize::new(0);
    let take = || {
        let index = next.fetch_add(1, Ordering::Relaxed);
        Some((index, each(index, items.get(index)?)))
    };
    let work = || std::iter::from_fn(take).collect::<Vec<_>>();
    let mut all = std::thread::scope(|scope| {
        // If a thread cannot be spawned, the remaining threads do its share of the work.
        let spawn = |_| {
            std::thread::Builder::new()
                .spawn_scoped(scope, work)
                .inspect_err(|error| log::debug!("cannot start a thread: {error}"))
                .ok()
        };
        let others: Vec<_> = (1..threads.min(items.len())).filter_map(spawn).collect();
        let mut all = work();
        for other in others {
            // Propagate the panic, because continuing would lose that thread's results.
            all.extend(
                other
                    .join()
                    .unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
            );
        }
        all
    });
    all.sort_unstable_by_key(|(index, _)| *index);
    all.into_iter().map(|(_, result)| result).collect()
}

/// Returns the name of Python 3 in PATH. On Windows, depot_tools only provides `python3.bat`.
pub fn python() -> &'static str {
    let usual = OperatingSystem::HOST.python();
    // The programs in this directory may only open the app store.
    let is_installed =
        |name| which::which(name).is_ok_and(|path| !path.iter().any(|part| part == "WindowsApps"));
    if OperatingSystem::HOST == OperatingSystem::Windows
        && !is_installed(usual)
        && is_installed("python3")
    {
        return "python3";
    }
    usual
}

/// Returns the path of a program in PATH, or its bare name if it is not found or its path is not
/// UTF-8. A bare name is looked up again when the program starts.
pub fn resolve_in_path(program: &str) -> String {
    let found = which::which(program)
        .ok()
        .and_then(|path| path.into_string().ok());
    found.unwrap_or_else(|| program.to_owned())
}

/// Copies a table of pairs, such as environment variables, into any collection.
pub fn owned_pairs<C: FromIterator<(String, String)>>(pairs: &[(&str, &str)]) -> C {
    pairs
        .iter()
        .map(|&(key, value)| (key.into(), value.into()))
        .collect()
}

/// Returns an argument that is passed verbatim.
pub fn text_arg(text: &str) -> CommandArg {
    CommandArg::Text(text.into())
}

/// Returns the first occurrence of each item, in order. Takes quadratic time, so use it only for
/// short lists.
pub fn unique<T: PartialEq>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut found = Vec::new();
    for item in items {
        if !found.contains(&item) {
            found.push(item);
        }
    }
    found
}
