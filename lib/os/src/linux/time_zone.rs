//! The machine's time zone, and its database of zones.

use std::fs;
use std::path::{Path, PathBuf};

/// The zone that the C library uses if it finds no other. It needs no database.
pub const UTC: &str = "UTC";
/// The file that sets the zone if `TZ` is unset (localtime(5)).
const LOCAL_TIME: &str = "/etc/localtime";
/// Where most distributions, and NixOS, keep the database.
const DATABASES: [&str; 2] = ["/usr/share/zoneinfo", "/etc/zoneinfo"];

/// Returns the name of the zone that applies if `TZ` is unset, such as `Europe/Rome`. `None` if the
/// machine does not record the name.
pub fn system_zone() -> Option<String> {
    let Ok(rules) = fs::read(LOCAL_TIME) else {
        return Some(UTC.to_owned());
    };
    let name = iana_time_zone::get_timezone().ok()?;
    // The name may come from /etc/timezone, which is stale if a file was copied to /etc/localtime.
    if fs::read(zone_file(&name)?).ok()? != rules {
        return None;
    }
    Some(if is_utc(&name) { UTC.to_owned() } else { name })
}

/// Whether this is a name of [`UTC`].
pub fn is_utc(name: &str) -> bool {
    [UTC, "Etc/UTC"].contains(&name)
}

/// Returns the file that describes a zone, if this machine has it.
pub fn zone_file(name: &str) -> Option<PathBuf> {
    let files = DATABASES.map(|database| Path::new(database).join(name));
    files.into_iter().find(|file| file.is_file())
}
