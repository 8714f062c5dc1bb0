//! Builds a job's private root directory: an empty tmpfs with the visible paths bind-mounted into
//! it.
//!
//! Masking `/run`, `/tmp` and the home directories would not be enough. Before Linux 7.1, Landlock
//! lets a process connect to any unix socket that it can reach by path, and sockets may be
//! anywhere.

use std::ffi::{CString, OsStr, OsString};
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::{FileTypeExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, StatVfsMountFlags, statvfs};
use rustix::io::Errno;
use rustix::mount::{
    MountFlags, MountPropagationFlags, UnmountFlags, mount, mount_bind, mount_bind_recursive,
    mount_change, mount_remount, unmount,
};
use rustix::process::{chdir, pivot_root, umask};

use super::visible::{PathPermission, TEMPORARY, VisiblePaths};
use super::{ConfineError, ErrorContext};

/// The initial mount point of the new root. Any existing directory will do.
const STAGE: &str = "/dev";
/// The mount point of the machine's root while the new root is populated.
const OLD: &str = "/.old";
/// The links in `/dev`, with their targets.
const DEVICE_LINKS: [(&str, &str); 5] = [
    ("/dev/fd", "/proc/self/fd"),
    ("/dev/stdin", "/proc/self/fd/0"),
    ("/dev/stdout", "/proc/self/fd/1"),
    ("/dev/stderr", "/proc/self/fd/2"),
    ("/dev/ptmx", "pts/ptmx"),
];

/// Replaces the root of this mount namespace, which must be a new one. `sockets` is the machine's
/// `/proc/net/unix`, and `size` limits the new root, in bytes.
pub(super) fn change_root(
    visible: &VisiblePaths,
    sockets: &[u8],
    size: Option<u64>,
) -> Result<(), ConfineError> {
    // The tests may run as another user, who must be able to traverse the new directories.
    let mask = umask(Mode::from_raw_mode(0o022));
    pivot_to_empty_root(size).context("mount a root directory")?;
    // The kernel only allows a new /proc mount while the machine's /proc is fully visible, so do
    // this before the old root is unmounted.
    mount_new("proc", "/proc", MountFlags::NODEV | MountFlags::NOEXEC, "")
        .context("mount /proc")?;
    set_up_devices().context("set up /dev")?;
    // Parents are visited before their children. A path with the same permission as its parent is
    // already mounted.
    for (path, permission) in &visible.paths {
        if path.parent().and_then(|parent| visible.permission(parent)) != Some(*permission) {
            bind(path).context(format_args!("mount {}", path.display()))?;
        }
    }
    unmount(OLD, UnmountFlags::DETACH).context("unmount the old root")?;
    fs::remove_dir(OLD).context("remove the old root")?;
    // A read-only mount does not stop a test from connecting to a socket, so mask every socket that
    // is now visible.
    for socket in socket_paths(sockets) {
        if fs::metadata(socket).is_ok_and(|meta| meta.file_type().is_socket()) {
            mount_bind("/dev/null", socket).context(format_args!("cover {}", socket.display()))?;
        }
    }
    // All the mounts that must become read-only now exist.
    remount_non_writable(visible)?;
    for (alias, real) in &visible.aliases {
        // If this fails, the alias is inside a visible directory and already exists.
        let _ = create_parent(alias).and_then(|()| symlink(real, alias));
    }
    umask(mask);
    Ok(())
}

fn pivot_to_empty_root(size: Option<u64>) -> io::Result<()> {
    mount_change(
        "/",
        MountPropagationFlags::PRIVATE | MountPropagationFlags::REC,
    )?;
    // An empty file takes about 1 KiB of kernel memory, so limit the number of inodes too.
    let limits = size.map(|size| format!(",size={size},nr_inodes={}", (size >> 14).max(4096)));
    mount_new(
        "tmpfs",
        STAGE,
        MountFlags::NODEV,
        &format!("mode=755{}", limits.unwrap_or_default()),
    )?;
    let old = format!("{STAGE}{OLD}");
    fs::create_dir(&old)?;
    pivot_root(STAGE, &old)?;
    chdir("/")?;
    TEMPORARY.iter().try_for_each(|dir| {
        fs::create_dir_all(dir)?;
        fs::set_permissions(dir, Permissions::from_mode(0o1777))
    })
}

fn set_up_devices() -> io::Result<()> {
    // All namespaces allocate terminals from one shared pool, so cap how many a job can take.
    mount_new(
        "devpts",
        "/dev/pts",
        MountFlags::NOEXEC,
        "newinstance,ptmxmode=0666,mode=600,max=512",
    )?;
    DEVICE_LINKS
        .iter()
        .try_for_each(|(link, target)| symlink(target, link))
}

fn mount_new(kind: &str, at: &str, flags: MountFlags, options: &str) -> io::Result<()> {
    fs::create_dir_all(at)?;
    Ok(mount(
        kind,
        at,
        kind,
        flags | MountFlags::NOSUID,
        CString::new(options)?.as_c_str(),
    )?)
}

/// Bind-mounts a path from the old root at the same location in the new one.
fn bind(path: &Path) -> io::Result<()> {
    let source = Path::new(OLD).join(path.trim_prefix("/"));
    create_mount_point(path, source.is_dir())?;
    Ok(mount_bind_recursive(&source, path)?)
}

fn create_mount_point(path: &Path, is_dir: bool) -> io::Result<()> {
    if is_dir {
        fs::create_dir_all(path)?;
    } else if !path.exists() {
        create_parent(path)?;
        File::create_new(path)?;
    }
    Ok(())
}

fn create_parent(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)
}

/// Makes mounts read-only unless tests may write there, because Landlock does not protect file
/// modes, timestamps or attributes.
fn remount_non_writable(visible: &VisiblePaths) -> Result<(), ConfineError> {
    let mounts = fs::read("/proc/self/mountinfo").context("list mounts")?;
    for point in mount_points(&mounts) {
        if matches!(
            visible.permission(&point),
            None | Some(PathPermission::Write)
        ) {
            continue;
        }
        match remount_read_only(&point) {
            // Another mount or an inaccessible directory already hides it from tests.
            Err(Errno::ACCESS | Errno::NOENT | Errno::INVAL)
                if !visible.paths.contains_key(&point) => {}
            done => done.context(format_args!("make {} read-only", point.display()))?,
        }
    }
    Ok(())
}

fn remount_read_only(point: &Path) -> Result<(), Errno> {
    // A user namespace may not clear the mount flags that it inherited, so preserve them.
    let before = statvfs(point)?.f_flag;
    let mut flags = MountFlags::BIND | MountFlags::RDONLY | MountFlags::NOSUID;
    flags.set(MountFlags::NODEV, before.contains(StatVfsMountFlags::NODEV));
    flags.set(
        MountFlags::NOEXEC,
        before.contains(StatVfsMountFlags::NOEXEC),
    );
    mount_remount(point, flags, "")
}

/// Returns the fifth field of each line of proc_pid_mountinfo(5), decoding escapes such as `\040`
/// for a space.
fn mount_points(mounts: &[u8]) -> impl Iterator<Item = PathBuf> {
    mounts.split(|byte| *byte == b'\n').filter_map(|line| {
        let mut pieces = line
            .split(|byte| *byte == b' ')
            .nth(4)?
            .split(|byte| *byte == b'\\');
        let mut path = pieces.next()?.to_vec();
        for piece in pieces {
            let (digits, rest) = piece.split_at_checked(3)?;
            path.push(u8::from_str_radix(str::from_utf8(digits).ok()?, 8).ok()?);
            path.extend_from_slice(rest);
        }
        Some(OsString::from_vec(path).into())
    })
}

/// Returns the absolute paths in `/proc/net/unix`.
fn socket_paths(sockets: &[u8]) -> impl Iterator<Item = &Path> {
    sockets.split(|byte| *byte == b'\n').filter_map(|line| {
        let blank = memchr::memmem::find(line, b" /")?;
        Some(Path::new(OsStr::from_bytes(&line[blank + 1..])))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kernels_lists_are_read_with_blanks_in_names() {
        let mounts =
            b"36 35 98:0 /x /opt/a\\040b\\134 rw - ext4 /dev/a rw\n37 35 0:5 / /sys ro - sysfs sysfs rw\n";
        assert_eq!(
            Vec::from_iter(mount_points(mounts)),
            ["/opt/a b\\", "/sys"].map(PathBuf::from)
        );
        let sockets = b"Num RefCount Protocol Flags Type St Inode Path\n\
            00: 02 00 00 0001 01   7 /opt/my db/sock\n00: 02 00 00 0001 01 8 @/tmp/x\n00: 02 00 00 0001 01 9\n";
        assert_eq!(
            Vec::from_iter(socket_paths(sockets)),
            [Path::new("/opt/my db/sock")]
        );
    }
}
