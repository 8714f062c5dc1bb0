//! `--quiet`, and the environments in which V8's runner turns it on by itself (V8 15.6 `base_runner.py`).

use flotilla_suites::Products;

use crate::runner::settings::{Progress, Settings};

/// Returns the settings with the effects of `--quiet`, if it is given or the tree asks for it. In the second case, the
/// `first` round says so.
pub fn applied(settings: &Settings, tree: &Products, first: bool) -> Settings {
    let mut settings = settings.clone();
    let mut variables = tree.trees().flat_map(|tree| tree.quiet_variables());
    if !settings.quiet
        && !settings.no_quiet
        && let Some(name) = variables.find(|name| is_on(name))
    {
        settings.quiet = true;
        if first {
            notice!(
                "runner: {name} is set, so --quiet is on, as in V8's runner; --no-quiet turns it off"
            );
        }
    }
    if settings.quiet {
        settings.progress.get_or_insert(Progress::None);
    }
    settings
}

fn is_on(variable: &str) -> bool {
    let value = std::env::var_os(variable)
        .unwrap_or_default()
        .to_ascii_lowercase();
    !["", "0", "false"].iter().any(|off| value == *off)
}
