//! The libc functions that the test program replaces, because the filter cannot see or serve what they do.
//!
//! The vDSO serves clocks and entropy without a system call, a new thread must wait for its turn before it runs, name
//! lookup reads real files, and `exit` would destroy the statics of all simulated processes. A few frequent calls are
//! replaced for speed. For a thread that is not simulated, each function calls libc's.
//!
//! **Safety.** Each function has the signature and the contract of the one that it replaces, and passes its arguments
//! on to libc or to the equivalent system call.

use std::ffi::{CStr, CString, c_char, c_int, c_long, c_uint, c_void};
use std::ptr::null_mut;
use std::sync::atomic::{AtomicPtr, Ordering};

use libc::{addrinfo, pthread_attr_t, pthread_t};

use super::{
    Baton, Call, THREAD, clone, fault, forwarding, handlers, image, simulated, stack, trap, unwind,
};

/// Makes the linker keep this module's symbols.
pub(super) fn keep() {
    std::hint::black_box([
        pthread_create as *const (),
        unwind::_Unwind_RaiseException as *const (),
        unwind::backtrace as *const (),
    ]);
}

/// Returns libc's function of this name, which must have the type of the replacement.
macro_rules! real {
    ($name:literal as fn($($argument:ty),*) -> $result:ty) => {{
        type Function = Option<unsafe extern "C" fn($($argument),*) -> $result>;
        static ADDRESS: AtomicPtr<c_void> = AtomicPtr::new(null_mut());
        // A race only repeats the lookup. A lock could deadlock, because the allocator reads the clock.
        if ADDRESS.load(Ordering::Relaxed).is_null() {
            ADDRESS.store(libc::dlsym(libc::RTLD_NEXT, $name.as_ptr()), Ordering::Relaxed);
        }
        let function = std::mem::transmute::<*mut c_void, Function>(ADDRESS.load(Ordering::Relaxed));
        function.expect("the program is linked dynamically against glibc")
    }};
}

pub(super) use real;

/// Serves a system call as libc's wrapper would: an error sets `errno` and returns -1.
unsafe fn call<const N: usize>(number: c_long, given: [usize; N]) -> isize {
    let args = std::array::from_fn(|index| given.get(index).copied().unwrap_or(0));
    // SAFETY: see the module's comment.
    unsafe {
        let result = trap::serve(Call::new(number, args));
        if result < 0 {
            *libc::__errno_location() = -result as c_int;
        }
        result.max(-1)
    }
}

/// Returns the id of a simulated thread, unless it is the harness's. The harness reads a clock only within an
/// allocator such as mimalloc, and may then hold the locks of the simulated clocks.
fn on_a_host() -> Option<usize> {
    simulated().filter(|thread| *thread != 0)
}

#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: libc::clockid_t, time: *mut libc::timespec) -> c_int {
    // SAFETY: see the module's comment.
    unsafe {
        match on_a_host() {
            Some(_) => call(libc::SYS_clock_gettime, [clock as usize, time as usize]) as c_int,
            None => real!(c"clock_gettime" as fn(libc::clockid_t, *mut libc::timespec) -> c_int)(
                clock, time,
            ),
        }
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn gettimeofday(time: *mut libc::timeval, zone: *mut c_void) -> c_int {
    // SAFETY: see the module's comment.
    unsafe {
        match on_a_host() {
            Some(_) => call(libc::SYS_gettimeofday, [time as usize]) as c_int,
            None => {
                real!(c"gettimeofday" as fn(*mut libc::timeval, *mut c_void) -> c_int)(time, zone)
            }
        }
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn time(seconds: *mut libc::time_t) -> libc::time_t {
    let mut now = libc::timeval { tv_sec: 0, tv_usec: 0 };
    // SAFETY: `now` is a live local, and `seconds` is null or valid by the function's contract.
    unsafe {
        gettimeofday(&raw mut now, null_mut());
        if let Some(seconds) = seconds.as_mut() {
            *seconds = now.tv_sec;
        }
    }
    now.tv_sec
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(bytes: *mut c_void, len: usize, flags: c_uint) -> isize {
    // SAFETY: see the module's comment.
    unsafe {
        match simulated() {
            Some(_) => call(libc::SYS_getrandom, [bytes as usize, len, flags as usize]),
            None => {
                real!(c"getrandom" as fn(*mut c_void, usize, c_uint) -> isize)(bytes, len, flags)
            }
        }
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn sched_getcpu() -> c_int {
    let mut cpu = 0;
    // SAFETY: see the module's comment. `cpu` is a live local.
    unsafe {
        if !super::is_in_world() {
            return real!(c"sched_getcpu" as fn() -> c_int)();
        }
        if on_a_host().is_some() {
            call(libc::SYS_getcpu, [&raw mut cpu as usize]);
        }
    }
    cpu
}

/// Replaces functions that are exactly one system call, if `$is_served`. That only saves the cost of the signal.
macro_rules! shortcuts {
    ($($symbol:literal: fn $name:ident($($argument:ident: $type:ty),*) -> $result:ty = $call:expr, if $is_served:expr;)*) => {$(
        #[unsafe(no_mangle)]
        #[allow(clippy::unnecessary_cast, reason = "only some results are `isize`")]
        unsafe extern "C" fn $name($($argument: $type),*) -> $result {
            // SAFETY: see the module's comment.
            unsafe {
                match simulated().filter(|_| $is_served) {
                    Some(_) => $call as $result,
                    None => real!($symbol as fn($($type),*) -> $result)($($argument),*),
                }
            }
        }
    )*};
}

// `syscall` is variadic. Both ABIs pass its arguments as they would pass fixed ones, and unused ones are ignored.
shortcuts! {
    c"syscall": fn syscall(number: c_long, first: usize, second: usize, third: usize, fourth: usize, fifth: usize, sixth: usize) -> c_long
        = call(number, [first, second, third, fourth, fifth, sixth]), if number == libc::SYS_futex;
    c"epoll_wait": fn epoll_wait(fd: c_int, events: usize, most: c_int, ms: c_int) -> c_int
        = call(libc::SYS_epoll_pwait, [fd as usize, events, most as usize, ms as usize]), if true;
    c"write": fn write(fd: c_int, bytes: usize, len: usize) -> isize
        = call(libc::SYS_write, [fd as usize, bytes, len]), if true;
    c"writev": fn writev(fd: c_int, buffers: usize, count: c_int) -> isize
        = call(libc::SYS_writev, [fd as usize, buffers, count as usize]), if true;
    c"recv": fn recv(fd: c_int, bytes: usize, len: usize, flags: c_int) -> isize
        = call(libc::SYS_recvfrom, [fd as usize, bytes, len, flags as usize]), if true;
}

#[unsafe(no_mangle)]
unsafe extern "C" fn exit(code: c_int) -> ! {
    // SAFETY: see the module's comment.
    unsafe {
        if simulated().is_some() {
            image::release_exit_guard();
            call(libc::SYS_exit_group, [code as usize]);
        }
        if let Some(handlers) = super::ISOLATED.get().filter(|_| std::thread::panicking()) {
            (handlers.panicked)(None);
        }
        real!(c"exit" as fn(c_int) -> !)(code)
    }
}

/// `pthread_exit` unwinds through a thread's main function.
type Main = unsafe extern "C-unwind" fn(*mut c_void) -> *mut c_void;

struct NewThread {
    id: usize,
    baton: &'static Baton,
    main: Main,
    argument: *mut c_void,
    has_reserve: bool,
}

unsafe extern "C-unwind" fn adopt(new: *mut c_void) -> *mut c_void {
    // SAFETY: `pthread_create` passes a leaked `NewThread`, and its caller vouches for `main` and `argument`.
    unsafe {
        let NewThread { id, baton, main, argument, has_reserve } = *new.cast::<NewThread>();
        baton.wait();
        THREAD.set(Some(id));
        fault::use_signal_stack();
        unwind::set_thread_main(main as usize);
        forwarding(|| {
            (handlers().started)(id);
            drop(Box::from_raw(new.cast::<NewThread>()));
            if has_reserve {
                stack::measure();
            }
        });
        if has_reserve {
            stack::wipe();
        }
        main(argument)
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_create(
    handle: *mut pthread_t,
    attributes: *const pthread_attr_t,
    main: Main,
    argument: *mut c_void,
) -> c_int {
    // SAFETY: see the module's comment. On success, libc has written `handle`.
    unsafe {
        let create = real!(
            c"pthread_create"
                as fn(*mut pthread_t, *const pthread_attr_t, Main, *mut c_void) -> c_int
        );
        let Some(thread) = simulated() else { return create(handle, attributes, main, argument) };
        let mut start = |id, baton| {
            let enlarged = stack::enlarged(attributes);
            let has_reserve = enlarged.is_some();
            let new = Box::into_raw(Box::new(NewThread { id, baton, main, argument, has_reserve }));
            let attributes = enlarged.as_ref().map_or(attributes, std::ptr::from_ref);
            match clone::permitting(|| create(handle, attributes, adopt, new.cast())) {
                0 => Ok((*handle, real_id(*handle))),
                errno => Err(errno),
            }
        };
        trap::in_kernel(|| (handlers().create)(thread, &mut start)).err().unwrap_or(0)
    }
}

/// Returns the real id of a live thread. glibc reveals it only within the id of the thread's CPU clock.
unsafe fn real_id(handle: pthread_t) -> usize {
    let mut clock = 0;
    // SAFETY: the caller passes a live thread.
    unsafe { libc::pthread_getcpuclockid(handle, &raw mut clock) };
    !(clock >> 3) as usize
}

/// libc's function would pass the real id of the thread.
#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_kill(handle: pthread_t, signal: c_int) -> c_int {
    // SAFETY: see the module's comment.
    unsafe {
        if simulated().is_none() {
            return real!(c"pthread_kill" as fn(pthread_t, c_int) -> c_int)(handle, signal);
        }
        let Some(id) = (handlers().id_of)(handle) else { return 0 };
        -trap::serve(Call::new(libc::SYS_tkill, [id, signal as usize, 0, 0, 0, 0])) as c_int
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_join(handle: pthread_t, value: *mut *mut c_void) -> c_int {
    if let Some(thread) = simulated() {
        trap::in_kernel(|| (handlers().join)(thread, handle));
    }
    forwarding(|| {
        // SAFETY: see the module's comment.
        unsafe { real!(c"pthread_join" as fn(pthread_t, *mut *mut c_void) -> c_int)(handle, value) }
    })
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getaddrinfo(
    name: *const c_char,
    service: *const c_char,
    hints: *const addrinfo,
    list: *mut *mut addrinfo,
) -> c_int {
    // SAFETY: see the module's comment. An all-zero `addrinfo` is valid, and `address` outlives the call.
    unsafe {
        let lookup = real!(
            c"getaddrinfo"
                as fn(*const c_char, *const c_char, *const addrinfo, *mut *mut addrinfo) -> c_int
        );
        if simulated().is_none() {
            return lookup(name, service, hints, list);
        }
        let name = if name.is_null() { c"0.0.0.0" } else { CStr::from_ptr(name) };
        let address = name.to_str().ok().and_then(handlers().resolve);
        let Some(address) = address.and_then(|it| CString::new(it).ok()) else {
            return libc::EAI_NONAME;
        };
        // With a numeric address and one socket type, libc neither reads files nor probes the real interfaces.
        let kind = hints.as_ref().map(|hints| hints.ai_socktype).filter(|kind| *kind != 0);
        let hints = addrinfo {
            ai_flags: libc::AI_NUMERICHOST | libc::AI_NUMERICSERV,
            ai_socktype: kind.unwrap_or(libc::SOCK_STREAM),
            ..std::mem::zeroed()
        };
        lookup(address.as_ptr(), service, &raw const hints, list)
    }
}
