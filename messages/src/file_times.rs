//! When the times of a file prove that its content is still what was read in an earlier run.
//!
//! A cache that believes them wrongly makes a test pass on content that is gone. So they count only where that is known to
//! work, and everywhere else files are read again.

/// The file systems that set the change time at each change, by this machine's clock: ext4, XFS, Btrfs, F2FS and
/// bcachefs, as `statfs` names them.
///
/// Others are left out for a reason. Images such as squashfs have fixed times; tmpfs and ZFS miss writes through `mmap`;
/// the times of NFS and Lustre come from the clock of a server; overlayfs and FUSE may stand on any of these.
const KEEPING_TIMES: [u32; 5] = [0xef53, 0x5846_5342, 0x9123_683e, 0xf2f5_2010, 0xca45_1a4e];

/// One second, in nanoseconds.
const SECOND: i64 = 1_000_000_000;

/// The minimum age of a change. File times have steps, so a file that was just changed could change again and keep them
/// (git calls such files racily clean).
const SETTLED: i64 = 2 * SECOND;

/// Whether a file was last changed well before `now`. Both times are in nanoseconds since 1970.
pub fn is_settled(changed: i64, now: i64) -> bool {
    changed < now.saturating_sub(SETTLED)
}

/// Whether any change of a file after `now` will give it another change time than `changed`. Both are in nanoseconds since
/// 1970. `file_system` is the `f_type` of `statfs`, and `now` must be from before the file was read.
pub fn are_reliable(file_system: u32, changed: i64, now: i64) -> bool {
    // Whole seconds come from a coarse clock, or from a tool that has made an image of a file system.
    KEEPING_TIMES.contains(&file_system) && changed % SECOND != 0 && is_settled(changed, now)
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
