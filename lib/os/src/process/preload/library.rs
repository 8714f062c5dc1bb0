//! The library that turns an unchanged engine into a fork server. `build.rs` compiles it on its
//! own.
//!
//! This library wraps the C library's functions that open or examine a file. When the engine first
//! passes the test's path to one of them, the wrapper *pauses*: it serves the requests of
//! `unix/fork_server.rs` instead of returning, and each fork continues with the original call.
//!
//! Before its first request, the slot waits for one number: the descriptor of the socket if the
//! engine can be forked as far as this library can tell, and otherwise one of the negative codes.

#![no_std]

use core::ffi::{c_char, c_int, c_ulong, c_void};
use core::mem::transmute;
use core::ptr::null_mut;
use core::sync::atomic::Ordering::Relaxed;
use core::sync::atomic::{AtomicI32, AtomicPtr};

mod protocol;

use protocol::{HAS_TIMER, IS_OTHER_PROCESS, MARKER_VARIABLE, PATH_VARIABLE};

/// The lowest descriptor for the socket. The engine's own then get the same numbers as usual.
const SOCKET_BASE: c_int = 64;
/// The maximum size of a request, which is a marker and its NUL.
const MAX_REQUEST: usize = 128;

// The values of Linux on x86-64 and AArch64.
const F_DUPFD_CLOEXEC: c_int = 1030;
const RTLD_NEXT: *mut c_void = -1_isize as _;
const SIG_SETMASK: c_int = 2;
const SIGKILL: c_ulong = 9;
const PR_SET_PDEATHSIG: c_int = 1;
const P_PID: c_int = 1;
const WEXITED_NOWAIT: c_int = 0x0100_0004;
const CLD_EXITED: c_int = 1;

type SignalSet = [u64; 16];

/// A `siginfo_t` that describes a child.
#[derive(Default)]
#[repr(C, align(8))]
struct ChildInfo {
    signal_and_errno: [c_int; 2],
    code: c_int,
    padding_pid_and_uid: [c_int; 3],
    status: c_int,
    rest: [c_int; 25],
}

unsafe extern "C" {
    safe fn _exit(code: c_int) -> !;
    safe fn getpid() -> c_int;
    safe fn getppid() -> c_int;
    safe fn setpgid(pid: c_int, group: c_int) -> c_int;
    safe fn getitimer(which: c_int, timer: &mut [i64; 4]) -> c_int;
    safe fn sigprocmask(how: c_int, new: &SignalSet, old: &mut SignalSet) -> c_int;
    safe fn waitid(kind: c_int, pid: c_int, info: &mut ChildInfo, options: c_int) -> c_int;
    safe fn waitpid(pid: c_int, status: &mut c_int, options: c_int) -> c_int;
    fn close(descriptor: c_int) -> c_int;
    fn dlsym(handle: *mut c_void, name: *const c_char) -> *mut c_void;
    fn fcntl(descriptor: c_int, command: c_int, ...) -> c_int;
    fn fork() -> c_int;
    fn getenv(name: *const c_char) -> *mut c_char;
    fn prctl(option: c_int, ...) -> c_int;
    fn read(descriptor: c_int, buffer: *mut u8, length: usize) -> isize;
    fn strcmp(one: *const c_char, other: *const c_char) -> c_int;
    fn strlen(text: *const c_char) -> usize;
    fn strncpy(to: *mut c_char, from: *const c_char, length: usize) -> *mut c_char;
    fn strrchr(text: *const c_char, byte: c_int) -> *mut c_char;
    fn unsetenv(name: *const c_char) -> c_int;
    fn write(descriptor: c_int, buffer: *const u8, length: usize) -> isize;
}

// The wrappers have no other way to get at this state.
/// The path at which to pause. Null before the constructor has run, and after the pause.
static TEST_PATH: AtomicPtr<c_char> = AtomicPtr::new(null_mut());
static SOCKET: AtomicI32 = AtomicI32::new(-1);
/// The process that the slot has started.
static STARTED_PID: AtomicI32 = AtomicI32::new(0);

#[used]
#[unsafe(link_section = ".init_array")]
static CONSTRUCTOR: extern "C" fn() = hide_from_engine;

/// Gives the engine the standard input and the environment that a new process would have. Its
/// children then don't load this library.
extern "C" fn hide_from_engine() {
    // SAFETY: The engine has no other thread yet, and all pointers are to strings that end with
    // NUL. The initial environment is writable, and its strings remain after `unsetenv`.
    unsafe {
        let path = getenv(PATH_VARIABLE.as_ptr());
        if path.is_null() {
            return;
        }
        unsetenv(PATH_VARIABLE.as_ptr());
        for name in protocol::EXTENDED_VARIABLES {
            let value = getenv(name.as_ptr());
            let separator = if value.is_null() {
                value
            } else {
                strrchr(value, b':'.into())
            };
            match separator.as_mut() {
                Some(separator) => *separator = 0,
                None => _ = unsetenv(name.as_ptr()),
            }
        }
        SOCKET.store(fcntl(0, F_DUPFD_CLOEXEC, SOCKET_BASE), Relaxed);
        close(0);
        // This takes the lowest free descriptor, which is standard input.
        open(c"/dev/null".as_ptr() as usize, 0, 0, 0);
        STARTED_PID.store(getpid(), Relaxed);
        TEST_PATH.store(path, Relaxed);
    }
}

/// Defines wrappers for functions whose argument `$path` is a path.
///
/// The wrapped functions have at most four arguments, all integers or pointers. These targets pass
/// those in the same registers whether or not a function is variadic, so one signature fits all.
macro_rules! wrap {
    ($first:ident, $second:ident, $path:ident: $($name:ident)*) => {$(
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name(
            $first: usize,
            $second: usize,
            third: usize,
            fourth: usize,
        ) -> isize {
            type Wrapped = unsafe extern "C" fn(usize, usize, usize, usize) -> isize;
            static NEXT: AtomicPtr<c_void> = AtomicPtr::new(null_mut());
            // SAFETY: The caller passes a valid path, and the next definition of this name takes
            // the same arguments as this one.
            unsafe {
                pause_if_test($path as *const c_char);
                if NEXT.load(Relaxed).is_null() {
                    let name = concat!(stringify!($name), "\0");
                    NEXT.store(next_definition(name.as_ptr().cast()), Relaxed);
                }
                match transmute::<*mut c_void, Option<Wrapped>>(NEXT.load(Relaxed)) {
                    Some(next) => next($first, $second, third, fourth),
                    None => -1,
                }
            }
        }
    )*};
}

// An engine that first passes the path to another function finds no file, and exits.
wrap!(path, second, path: realpath __realpath_chk);
wrap!(path, second, path: open open64 __open_2 __open64_2 fopen fopen64 stat stat64 access);
wrap!(directory, path, path: openat openat64);

/// Returns the function that a wrapper with this name hides, or null.
///
/// # Safety
/// `name` must end with NUL.
unsafe fn next_definition(name: *const c_char) -> *mut c_void {
    type VersionLookup =
        unsafe extern "C" fn(*mut c_void, *const c_char, *const c_char) -> *mut c_void;
    // SAFETY: All strings end with NUL, and `dlvsym` has that signature.
    unsafe {
        // Before glibc 2.36, `dlsym` finds the oldest `realpath`, which rejects a null buffer. musl
        // has no versions, and no `dlvsym`.
        if strcmp(name, c"realpath".as_ptr()) == 0
            && let dlvsym = dlsym(RTLD_NEXT, c"dlvsym".as_ptr())
            && let Some(dlvsym) = transmute::<*mut c_void, Option<VersionLookup>>(dlvsym)
            && let current = dlvsym(RTLD_NEXT, name, c"GLIBC_2.3".as_ptr())
            && !current.is_null()
        {
            return current;
        }
        dlsym(RTLD_NEXT, name)
    }
}

/// Pauses if this is the first use of the test's path. Then returns only in forks.
///
/// # Safety
/// `path` must be null, or end with NUL.
unsafe fn pause_if_test(path: *const c_char) {
    let test = TEST_PATH.load(Relaxed);
    // SAFETY: Both strings end with NUL.
    if test.is_null() || path.is_null() || unsafe { strcmp(path, test) } != 0 {
        return;
    }
    TEST_PATH.store(null_mut(), Relaxed);
    // The engine's handlers must not run in the server, or a fork would see traces of earlier ones.
    let mut engines_mask = [0; 16];
    sigprocmask(SIG_SETMASK, &[u64::MAX; 16], &mut engines_mask);
    send(if getpid() != STARTED_PID.load(Relaxed) {
        IS_OTHER_PROCESS
    } else if (0..3).any(is_timer_running) {
        HAS_TIMER
    } else {
        SOCKET.load(Relaxed)
    });
    serve();
    sigprocmask(SIG_SETMASK, &engines_mask, &mut [0; 16]);
}

/// Whether one of the three interval timers is running, which a fork would not inherit.
fn is_timer_running(which: c_int) -> bool {
    let mut timer = [0; 4];
    getitimer(which, &mut timer) != 0 || timer[2] != 0 || timer[3] != 0
}

/// Forks for each request, and returns in the fork. The server exits once the slot has
/// disconnected.
fn serve() {
    let server = getpid();
    let mut last = None;
    loop {
        let mut length = [0; 4];
        receive(&mut length);
        // The last byte stays NUL.
        let mut marker = [0; MAX_REQUEST + 1];
        let length = u32::from_ne_bytes(length) as usize;
        receive(
            marker[..MAX_REQUEST]
                .get_mut(..length)
                .unwrap_or_else(|| _exit(1)),
        );
        if let Some(last) = last {
            waitpid(last, &mut 0, 0);
        }
        // SAFETY: The slot only sends requests after it has checked that this is the only thread.
        let child = unsafe { fork() };
        match child {
            ..0 => _exit(1),
            0 => return become_test(server, &marker),
            _ => {}
        }
        // Parent and child both set the group, because either may run first.
        setpgid(child, child);
        send(child);
        let mut info = ChildInfo::default();
        if waitid(P_PID, child, &mut info, WEXITED_NOWAIT) != 0 {
            _exit(1);
        }
        send(if info.code == CLD_EXITED {
            info.status << 8
        } else {
            info.status
        });
        last = Some(child);
    }
}

/// Makes a fork look like a new test process, with this marker.
fn become_test(server: c_int, marker: &[u8; MAX_REQUEST + 1]) {
    // SAFETY: The engine doesn't know the socket. `marker` ends with NUL, and `strncpy` stays
    // within the old value.
    unsafe {
        close(SOCKET.load(Relaxed));
        // Die with the server: if it is killed before sending this PID, the slot cannot kill this
        // process.
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        // Overwrite the marker in place, since other processes read it from /proc. The server's is
        // the longest possible one.
        let old = getenv(MARKER_VARIABLE.as_ptr());
        if !old.is_null() {
            strncpy(old, marker.as_ptr().cast(), strlen(old));
        }
    }
    if getppid() != server {
        _exit(1);
    }
    setpgid(0, 0);
}

fn send(number: c_int) {
    // SAFETY: The buffer has four bytes.
    if unsafe { write(SOCKET.load(Relaxed), number.to_ne_bytes().as_ptr(), 4) } != 4 {
        _exit(1);
    }
}

fn receive(mut buffer: &mut [u8]) {
    while !buffer.is_empty() {
        // SAFETY: The buffer has that length.
        let count = unsafe { read(SOCKET.load(Relaxed), buffer.as_mut_ptr(), buffer.len()) };
        if count <= 0 {
            _exit(1);
        }
        buffer = buffer.get_mut(count as usize..).unwrap_or_default();
    }
}

#[panic_handler]
fn panic(_: &core::panic::PanicInfo<'_>) -> ! {
    _exit(1)
}
