//! A controlled wall clock for Redis servers, preloaded with `LD_PRELOAD`.
//!
//! Redis stores the expiry of a key as a time on the wall clock, which it reads with three of
//! the functions below. They read a file that `validate/test_servers/src/clock.rs` writes. The monotonic clock, which
//! drives the event loop of Redis, is unchanged, so a server keeps working while its wall clock
//! stands still.
//!
//! Since version 9.1, Valkey reads the wall clock only once per millisecond of the processor's time
//! stamp counter. It does not use the counter if `/proc/cpuinfo` cannot be opened, so `fopen` fails
//! for that file.
//!
//! While the clock stands still, so does the disk: it does not finish what Redis syncs in the
//! background.
//!
//! `build.rs` compiles this into a library that only servers load. The functions are called before
//! the server's allocator is ready, so nothing here may allocate. This is the only `unsafe` code in
//! the repository.
#![deny(unsafe_op_in_unsafe_fn, missing_docs)]

use core::ffi::{CStr, c_char, c_int, c_long, c_void};
use core::ptr;
use core::sync::atomic::{AtomicI64, AtomicPtr, Ordering};
use std::time::Duration;

/// C's `timespec`.
#[repr(C)]
pub struct Timespec {
    seconds: i64,
    nanoseconds: c_long,
}

/// C's `timeval`.
#[repr(C)]
pub struct Timeval {
    seconds: i64,
    microseconds: i64,
}

/// The control file, as `validate/test_servers/src/clock.rs` writes it.
#[repr(C)]
struct Control {
    /// Odd during a write.
    version: AtomicI64,
    /// The wall clock at `monotonic_us`, in microseconds since 1970.
    wall_us: AtomicI64,
    /// When the wall clock showed `wall_us`, on CLOCK_MONOTONIC.
    monotonic_us: AtomicI64,
    /// The speed of the wall clock: 1 000 000 is normal, 0 is frozen.
    rate_ppm: AtomicI64,
}

// SAFETY: these are the C library's own declarations, for 64 bits.
unsafe extern "C" {
    fn getenv(name: *const c_char) -> *const c_char;
    fn open(path: *const c_char, flags: c_int, ...) -> c_int;
    fn close(file: c_int) -> c_int;
    fn mmap(
        wanted: *mut c_void,
        length: usize,
        protection: c_int,
        flags: c_int,
        file: c_int,
        offset: i64,
    ) -> *mut c_void;
    fn syscall(number: c_long, ...) -> c_long;
    fn dlsym(library: *mut c_void, name: *const c_char) -> *mut c_void;
    safe fn getpid() -> c_int;
    safe fn gettid() -> c_int;
}

const READ_ONLY: c_int = 0;
const PROTECT_READ: c_int = 1;
const MAP_SHARED: c_int = 1;
/// `RTLD_NEXT`: searches the libraries after this one.
const NEXT_LIBRARY: *mut c_void = ptr::without_provenance_mut(usize::MAX);
const CLOCK_REALTIME: c_int = 0;
const CLOCK_MONOTONIC: c_int = 1;
const CLOCK_REALTIME_COARSE: c_int = 5;

#[cfg(target_arch = "x86_64")]
const CLOCK_GETTIME: c_long = 228;
#[cfg(target_arch = "aarch64")]
const CLOCK_GETTIME: c_long = 113;
#[cfg(target_arch = "x86_64")]
const FDATASYNC: c_long = 75;
#[cfg(target_arch = "aarch64")]
const FDATASYNC: c_long = 83;

/// The mapped control file; null before the first use.
static CONTROL: AtomicPtr<Control> = AtomicPtr::new(ptr::null_mut());

/// Returns the control file. Aborts the server if it cannot be mapped, so that no server silently
/// uses the real clock.
fn control() -> &'static Control {
    let mut control = CONTROL.load(Ordering::Acquire);
    if control.is_null() {
        control = map();
        CONTROL.store(control, Ordering::Release);
    }
    // SAFETY: `map` returns a mapping that is large enough, page-aligned and never unmapped.
    // Another process writes to it, which is why every field is atomic.
    unsafe { &*control }
}

fn map() -> *mut Control {
    // SAFETY: the name ends with a zero byte, and Redis never sets environment variables.
    let path = unsafe { getenv(c"LEASEHOLD_CLOCK".as_ptr()) };
    if path.is_null() {
        std::process::abort();
    }
    // SAFETY: `path` is a C string of the environment, which lives as long as the process.
    let file = unsafe { open(path, READ_ONLY) };
    // SAFETY: the system chooses the address. If `file` is invalid the call fails, which is checked
    // below.
    let mapped =
        unsafe { mmap(ptr::null_mut(), size_of::<Control>(), PROTECT_READ, MAP_SHARED, file, 0) };
    if file < 0 || mapped.is_null() || mapped.addr() == usize::MAX {
        std::process::abort();
    }
    // SAFETY: it was opened above and is not used again. The mapping remains.
    unsafe { close(file) };
    mapped.cast()
}

/// Reads a clock with a system call, because the C library's functions are replaced here.
fn kernel_clock(clock: c_int, time: &mut Timespec) -> c_int {
    // SAFETY: the call writes one `timespec`, for which `time` is valid and of the right layout.
    unsafe { syscall(CLOCK_GETTIME, clock as c_long, ptr::from_mut(time)) as c_int }
}

/// The controlled clock, in microseconds since 1970.
fn wall_us() -> i64 {
    let control = control();
    loop {
        let version = control.version.load(Ordering::Acquire);
        let wall_us = control.wall_us.load(Ordering::Acquire);
        let since_us = control.monotonic_us.load(Ordering::Acquire);
        let rate_ppm = control.rate_ppm.load(Ordering::Acquire);
        if version & 1 == 1 || control.version.load(Ordering::Acquire) != version {
            core::hint::spin_loop();
            continue;
        }
        if rate_ppm == 0 {
            return wall_us;
        }
        let mut now = Timespec { seconds: 0, nanoseconds: 0 };
        kernel_clock(CLOCK_MONOTONIC, &mut now);
        let now_us = now.seconds * 1_000_000 + now.nanoseconds / 1_000;
        // The product may exceed 64 bits.
        let passed = i128::from(now_us - since_us) * i128::from(rate_ppm) / 1_000_000;
        return wall_us.wrapping_add(passed as i64);
    }
}

/// `gettimeofday`, from the control file.
///
/// # Safety
/// As in C: `time` is null or valid for writing.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn gettimeofday(time: *mut Timeval, _zone: *mut c_void) -> c_int {
    let us = wall_us();
    // SAFETY: the caller passes null or a place for a `timeval`.
    if let Some(time) = unsafe { time.as_mut() } {
        time.seconds = us.div_euclid(1_000_000);
        time.microseconds = us.rem_euclid(1_000_000);
    }
    0
}

/// `clock_gettime`: the wall clock from the control file, every other clock from the kernel.
///
/// # Safety
/// As in C: `time` is null or valid for writing.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn clock_gettime(clock: c_int, time: *mut Timespec) -> c_int {
    // SAFETY: the caller passes null or a place for a `timespec`.
    let Some(time) = (unsafe { time.as_mut() }) else { return -1 };
    if clock != CLOCK_REALTIME && clock != CLOCK_REALTIME_COARSE {
        return kernel_clock(clock, time);
    }
    let us = wall_us();
    time.seconds = us.div_euclid(1_000_000);
    time.nanoseconds = us.rem_euclid(1_000_000) as c_long * 1_000;
    0
}

/// `time`, from the control file.
///
/// # Safety
/// As in C: `time` is null or valid for writing.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn time(time: *mut i64) -> i64 {
    let seconds = wall_us().div_euclid(1_000_000);
    // SAFETY: the caller passes null or a place for a `time_t`.
    if let Some(time) = unsafe { time.as_mut() } {
        *time = seconds;
    }
    seconds
}

/// `fdatasync`. Outside the main thread, it takes until the clock runs.
#[unsafe(no_mangle)]
pub extern "C" fn fdatasync(file: c_int) -> c_int {
    while getpid() != gettid() && control().rate_ppm.load(Ordering::Acquire) == 0 {
        std::thread::sleep(Duration::from_millis(1));
    }
    // SAFETY: the call only takes the number of a file, and fails if there is none.
    unsafe { syscall(FDATASYNC, file) as c_int }
}

/// `fopen`, which fails for `/proc/cpuinfo`.
///
/// # Safety
/// As in C: the arguments are C strings.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn fopen(path: *const c_char, mode: *const c_char) -> *mut c_void {
    // SAFETY: the caller passes C strings, and the function of this name takes them.
    unsafe { open_file(c"fopen", path, mode) }
}

/// `fopen64`, which fails for `/proc/cpuinfo`.
///
/// # Safety
/// As in C: the arguments are C strings.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn fopen64(path: *const c_char, mode: *const c_char) -> *mut c_void {
    // SAFETY: the caller passes C strings, and the function of this name takes them.
    unsafe { open_file(c"fopen64", path, mode) }
}

type Open = unsafe extern "C" fn(*const c_char, *const c_char) -> *mut c_void;

/// Calls the C library's function `name`, except for `/proc/cpuinfo`.
///
/// # Safety
/// `name` is `fopen` or `fopen64`, and the other arguments are C strings.
unsafe fn open_file(name: &CStr, path: *const c_char, mode: *const c_char) -> *mut c_void {
    // SAFETY: the caller passes a C string.
    if unsafe { CStr::from_ptr(path) } == c"/proc/cpuinfo" {
        return ptr::null_mut();
    }
    // SAFETY: the name is a C string. If there is such a function, it has the type `Open`, and null
    // is the `None` of a function pointer.
    let open: Option<Open> = unsafe { core::mem::transmute(dlsym(NEXT_LIBRARY, name.as_ptr())) };
    // SAFETY: the caller passes C strings.
    open.map_or(ptr::null_mut(), |open| unsafe { open(path, mode) })
}
