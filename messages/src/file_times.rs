//! Decides when a file's timestamps prove that its content is unchanged since an earlier run.
//!
//! A cache that wrongly trusts timestamps can report a pass for stale content. They are therefore
//! only trusted where they are known to be reliable; elsewhere, files are reread.
//!
//! The caches hold test262's frontmatter, and the digests of files of 1 MiB or more. An entry is
//! used if the file's inode, size and sub-second change time are unchanged, and the file was last
//! modified at least two seconds before it was read. This check can miss writes by a process that
//! already has the file memory-mapped. A damaged or read-only cache only slows down startup.

/// The `statfs` magic numbers of file systems that update the change time on every change, using
/// the local clock: ext4, XFS, Btrfs, F2FS and bcachefs.
///
/// Others are deliberately excluded. Images such as squashfs have fixed times; tmpfs and ZFS miss
/// writes through `mmap`; NFS and Lustre use the server's clock; overlayfs and FUSE may be backed
/// by any of these.
const RELIABLE_FILE_SYSTEMS: [u32; 5] =
    [0xef53, 0x5846_5342, 0x9123_683e, 0xf2f5_2010, 0xca45_1a4e];

/// One second, in nanoseconds.
const SECOND: i64 = 1_000_000_000;

/// How old a file's last change must be for its timestamp to be trusted. Timestamps have limited
/// granularity, so a file that just changed could change again without a new timestamp (git calls
/// such files racily clean).
const MIN_CHANGE_AGE: i64 = 2 * SECOND;

/// Whether a file was last changed well before `now`. Both times are in nanoseconds since 1970.
pub fn is_settled(changed: i64, now: i64) -> bool {
    changed < now.saturating_sub(MIN_CHANGE_AGE)
}

/// Whether any change to a file after `now` is guaranteed to give it a change time other than
/// `changed`. Both are in nanoseconds since 1970. `file_system` is the `f_type` from `statfs`, and
/// `now` must be taken before the file is read.
pub fn are_reliable(file_system: u32, changed: i64, now: i64) -> bool {
    // Distrust a whole number of seconds, which suggests a coarse clock or a tool that built a file
    // system image.
    RELIABLE_FILE_SYSTEMS.contains(&file_system)
        && changed % SECOND != 0
        && is_settled(changed, now)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_fine_and_settled_times_of_known_file_systems_count() {
        let ext4 = 0xef53;
        let tmpfs = 0x0102_1994;
        let squashfs = 0x7371_7368;
        let nfs = 0x6969;
        let changed = 100 * SECOND + 7;
        let now = 200 * SECOND;
        assert!(are_reliable(ext4, changed, now));
        assert!(!are_reliable(ext4, 100 * SECOND, now), "whole seconds");
        assert!(
            !are_reliable(ext4, changed, changed + SECOND),
            "just changed"
        );
        assert!(!are_reliable(ext4, now, changed), "the clock was set back");
        for other in [tmpfs, squashfs, nfs] {
            assert!(!are_reliable(other, changed, now), "{other:x}");
        }
    }
}
