//! Reads a client's [`SystemConditions`], compares them with a peer's, and applies them to a job.

use flotilla_messages::packet::SystemConditions;
use flotilla_messages::port::work::SystemDifference;
use flotilla_os::linux::locale;
use flotilla_os::linux::time_zone::{is_utc, zone_file};
use rustix::fs::Mode;
use rustix::process::{Resource, getrlimit, setrlimit, umask};

/// Returns the system conditions under which this process runs tests. `env` contains the
/// environment variables of all tests, and `locales` the locales that they need.
pub fn current<'a>(
    env: impl IntoIterator<Item = &'a (String, String)>,
    locales: impl IntoIterator<Item = &'a String>,
) -> SystemConditions {
    let mut conditions = SystemConditions {
        umask: flotilla_os::machine::umask(),
        stack_limit: Some(getrlimit(Resource::Stack).current.unwrap_or(u64::MAX)),
        ..SystemConditions::default()
    };
    for (name, value) in env {
        // UTC and rules such as `JST-9` work without a database.
        let zone = value.trim_start_matches(':');
        if name == "TZ" && !is_utc(zone) && zone_file(zone).is_some() {
            conditions.time_zones.insert(zone.into());
        }
    }
    // Only require the locales that are installed on this machine. For any other, local tests fall
    // back to the C locale too.
    let installed = locale::installed();
    let is_installed = |name: &&String| installed.contains(&locale::normalized(name));
    conditions.locales = locales.into_iter().filter(is_installed).cloned().collect();
    conditions
}

/// Returns those of a client's conditions that this machine cannot provide, but can run tests without.
pub fn unmet(conditions: &SystemConditions) -> Vec<SystemDifference> {
    let mut unmet = Vec::new();
    if let Some(hard_limit) = getrlimit(Resource::Stack).maximum
        && conditions.stack_limit > Some(hard_limit)
    {
        unmet.push(SystemDifference::StackLimit { hard_limit });
    }
    let locales = locale::installed();
    for name in &conditions.locales {
        if !locales.contains(&locale::normalized(name)) {
            unmet.push(SystemDifference::MissingLocale(name.clone()));
        }
    }
    unmet
}

/// Gives this process and its descendants the client's umask and soft stack limit. The hard limit
/// stays as it is.
pub(crate) fn apply(conditions: &SystemConditions) -> rustix::io::Result<()> {
    if let Some(mask) = conditions.umask {
        umask(Mode::from_raw_mode(mask & 0o777));
    }
    let Some(wanted) = conditions.stack_limit else {
        return Ok(());
    };
    let mut limit = getrlimit(Resource::Stack);
    limit.current = Some(wanted.min(limit.maximum.unwrap_or(u64::MAX)));
    setrlimit(Resource::Stack, limit)
}
