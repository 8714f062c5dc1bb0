//! Lookup of programs in PATH.

/// Returns the path of a program in PATH, or its bare name if it is not found or its path is not UTF-8. A bare name is
/// looked up again when the program starts.
pub fn on_path(program: &str) -> String {
    let found = which::which(program)
        .ok()
        .and_then(|path| path.into_os_string().into_string().ok());
    found.unwrap_or_else(|| program.to_owned())
}
