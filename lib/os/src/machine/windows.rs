//! The host name and resource limits on Windows.

use windows_sys::Win32::System::Threading::GetCurrentThreadStackLimits;

/// Returns the name of this machine.
pub fn host_name() -> String {
    std::env::var("COMPUTERNAME").unwrap_or_default()
}

/// Returns the size of this thread's stack in bytes.
pub fn max_stack_size() -> Option<u64> {
    let mut low = 0;
    let mut high = 0;
    // SAFETY: The call writes only to the two numbers.
    unsafe { GetCurrentThreadStackLimits(&raw mut low, &raw mut high) };
    Some((high - low) as u64)
}

/// Returns the maximum file size in bytes, which is unlimited on Windows.
pub fn max_file_size() -> u64 {
    u64::MAX
}

/// Returns `needed`: a process may have millions of open files.
pub fn raise_open_file_limit(needed: u64) -> u64 {
    needed
}
