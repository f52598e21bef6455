//! The one `syscall` instruction that the filter always passes, and the real calls that the simulator makes.

use std::ffi::c_long;
use std::sync::atomic::Ordering;

use super::Call;
#[cfg(target_arch = "x86_64")]
use super::park::Parking;

#[cfg(target_arch = "x86_64")]
std::arch::global_asm!(
    ".globl mettle_gate, mettle_gate_return",
    ".hidden mettle_gate, mettle_gate_return",
    "mettle_gate:",
    "mov rax, rdi",
    "mov r11, rsi",
    "mov rdi, [r11]",
    "mov rsi, [r11 + 8]",
    "mov rdx, [r11 + 16]",
    "mov r10, [r11 + 24]",
    "mov r8, [r11 + 32]",
    "mov r9, [r11 + 40]",
    "syscall",
    "mettle_gate_return:",
    "ret",
);

#[cfg(target_arch = "aarch64")]
std::arch::global_asm!(
    ".globl mettle_gate, mettle_gate_return",
    ".hidden mettle_gate, mettle_gate_return",
    "mettle_gate:",
    "mov x8, x0",
    "mov x9, x1",
    "ldp x0, x1, [x9]",
    "ldp x2, x3, [x9, #16]",
    "ldp x4, x5, [x9, #32]",
    "svc #0",
    "mettle_gate_return:",
    "ret",
);

unsafe extern "C" {
    /// Makes a system call. It clobbers only registers that the C ABI lets a function clobber.
    fn mettle_gate(number: c_long, args: &[usize; 6]) -> isize;
    fn mettle_gate_return();
}

/// Returns the instruction pointer that seccomp reports for a call through the gate.
pub(super) fn address() -> u64 {
    mettle_gate_return as *const () as u64
}

/// Lets the real kernel serve a call.
pub(crate) fn forward(call: Call) -> isize {
    // SAFETY: only a trapped system call yields a `Call`, and its caller vouches for the arguments.
    unsafe { mettle_gate(call.number, &call.args.map(super::Arg::size)) }
}

/// The right of one thread to run.
#[derive(Debug)]
pub(crate) struct Baton(Parking);

/// Where no simulation is copied, a thread only has to wait.
#[cfg(not(target_arch = "x86_64"))]
#[derive(Debug)]
struct Parking {
    order: std::sync::atomic::AtomicU32,
}

#[cfg(not(target_arch = "x86_64"))]
impl Parking {
    const fn new() -> Parking {
        Parking { order: std::sync::atomic::AtomicU32::new(0) }
    }

    fn park(&self) {
        futex(self, libc::FUTEX_WAIT, 0);
    }
}

const RUN: u32 = 1;
const DIE: u32 = 2;

impl Baton {
    pub(crate) const fn new() -> Baton {
        Baton(Parking::new())
    }

    /// Lets the thread run.
    pub(crate) fn pass(&self) {
        self.set(RUN);
    }

    /// Makes the waiting thread exit.
    pub(crate) fn kill(&self) {
        self.set(DIE);
    }

    fn set(&self, order: u32) {
        self.0.order.store(order, Ordering::Release);
        futex(&self.0, libc::FUTEX_WAKE, 1);
    }

    /// Blocks until [`Baton::pass`]. After [`Baton::kill`], it does not return.
    pub(crate) fn wait(&self) {
        loop {
            match self.0.order.swap(0, Ordering::Acquire) {
                RUN => return,
                DIE => die(),
                _ => self.0.park(),
            }
        }
    }

    /// Returns whether a thread waits for it, and will until it is passed.
    #[cfg(target_arch = "x86_64")]
    pub(crate) fn is_parked(&self) -> bool {
        self.0.is_parked()
    }

    /// In a fork of the process, starts a thread in place of the one that was waiting.
    #[cfg(target_arch = "x86_64")]
    pub(crate) fn revive(&'static self, is_simulated: bool) -> std::io::Result<()> {
        self.0.revive(is_simulated)
    }
}

fn futex(parking: &Parking, operation: i32, value: usize) {
    let (address, operation) =
        (parking.order.as_ptr() as usize, operation | libc::FUTEX_PRIVATE_FLAG);
    // SAFETY: the address is that of a live atomic, and there is no timeout.
    unsafe { mettle_gate(libc::SYS_futex, &[address, operation as usize, value, 0, 0, 0]) };
}

/// Ends the calling thread at once, without unwinding or destructors.
pub(crate) fn die() -> ! {
    loop {
        // SAFETY: glibc reuses a stack only after it has run the thread's own exit path, or joined it. A killed
        // thread skips that path, and its joiner is killed with it. So references into its stack and its thread-local
        // storage stay valid, as if the thread were blocked for ever.
        unsafe { mettle_gate(libc::SYS_exit, &[0; 6]) };
    }
}

/// Ends the process at once, without the exit handlers, which would wait for locks that simulated threads hold.
pub fn exit_now(code: u8) -> ! {
    loop {
        // SAFETY: no code of this process runs afterwards.
        unsafe { mettle_gate(libc::SYS_exit_group, &[code.into(), 0, 0, 0, 0, 0]) };
    }
}

/// Has the process killed after this many seconds.
pub(crate) fn kill_process_after(seconds: u32) {
    // SAFETY: the call takes no pointer.
    unsafe { libc::alarm(seconds) };
}

/// Writes without the lock of the standard library, which a blocked thread may hold.
pub(crate) fn write_to_stderr(bytes: &[u8]) {
    // SAFETY: the call reads only the slice.
    unsafe { mettle_gate(libc::SYS_write, &[2, bytes.as_ptr() as _, bytes.len() as _, 0, 0, 0]) };
}

/// Returns the kernel's id of the calling thread.
pub(crate) fn real_thread_id() -> usize {
    // SAFETY: the call has no arguments and no effect.
    unsafe { mettle_gate(libc::SYS_gettid, &[0; 6]) as usize }
}

/// Yields the CPU, and returns whether the thread with this kernel id still exists.
pub(crate) fn is_alive(thread_id: usize) -> bool {
    // SAFETY: none of the calls takes a pointer, and signal 0 only tests for existence.
    unsafe {
        mettle_gate(libc::SYS_sched_yield, &[0; 6]);
        let process = mettle_gate(libc::SYS_getpid, &[0; 6]) as usize;
        mettle_gate(libc::SYS_tgkill, &[process, thread_id, 0, 0, 0, 0]) == 0
    }
}

/// Turns off address randomization for the programs that the calling thread starts, if the kernel permits that. Some
/// hash tables take their seed from addresses.
pub fn fix_addresses() {
    // SAFETY: the call takes no pointer, and affects only later `exec` calls.
    unsafe { libc::personality(libc::ADDR_NO_RANDOMIZE as libc::c_ulong) };
}

/// Keeps the allocator from making calls that the filter traps.
pub(super) fn prepare() {
    // SAFETY: `mallopt` takes no pointer.
    unsafe {
        // To add or trim an arena, `malloc` reads files under /sys and /proc while it holds its locks.
        libc::mallopt(libc::M_ARENA_MAX, 1);
        libc::mallopt(libc::M_TRIM_THRESHOLD, i32::MAX);
        // That stops `malloc` from raising this threshold by itself.
        libc::mallopt(libc::M_MMAP_THRESHOLD, 32 << 20);
    }
}

/// Maps zeroed memory outside the heap, for the rest of the process. Only the pages that are used cost anything.
pub(crate) fn reserve(len: usize) -> std::io::Result<&'static mut [u8]> {
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE;
    // SAFETY: a new mapping has no other owner, and is never unmapped.
    unsafe {
        match libc::mmap(
            std::ptr::null_mut(),
            len,
            libc::PROT_READ | libc::PROT_WRITE,
            flags,
            -1,
            0,
        ) {
            libc::MAP_FAILED => Err(std::io::Error::last_os_error()),
            start => Ok(std::slice::from_raw_parts_mut(start.cast(), len)),
        }
    }
}

/// Returns whether a real descriptor is an end of a non-blocking socket pair.
pub(crate) fn is_nonblocking_pair(fd: i32) -> bool {
    // Only the peer of a pair has an address that consists of the family alone.
    let (mut family, mut len) = (0u16, 2);
    // SAFETY: the kernel writes at most `len` bytes, and neither call changes the descriptor.
    unsafe {
        libc::getpeername(fd, (&raw mut family).cast(), &raw mut len) == 0
            && (i32::from(family), len) == (libc::AF_UNIX, 2)
            && libc::fcntl(fd, libc::F_GETFL) & libc::O_NONBLOCK != 0
    }
}
