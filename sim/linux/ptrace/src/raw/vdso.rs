//! The pages that a guest shares with its supervisor: the clock and prepared answers, and the vDSO that reads them.

use std::fs::File;
use std::io;
use std::mem::offset_of;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;

use nix::sys::memfd::{MFdFlags, memfd_create};

use super::PAGE;

const SHARED_LEN: usize = size_of::<Shared>().next_multiple_of(PAGE as usize);
/// The parts of an XSAVE area that a guest can use: x87, SSE, AVX, AVX-512 and APX. They end at `VECTORS_LEN`.
const VECTOR_PARTS: u32 = 0x8_00e7;
const VECTORS_LEN: usize = 2688;

/// The guest's address of the clock, far from where Linux and the common allocators place memory.
pub(crate) const CLOCK: u64 = 0x70_0000_0000;
/// Room for the arguments of an injected call.
pub(crate) const SCRATCH: u64 = CLOCK + offset_of!(Shared, scratch) as u64;
pub(crate) const IMAGE: u64 = CLOCK + SHARED_LEN as u64;
/// The address of `syscall; int3`.
pub(crate) const STUB: u64 = IMAGE + PAGE / 2;
/// The code that looks for an answer, its instruction that stores the answer's bytes, and its exit without an answer.
pub(crate) const LOOK_UP: u64 = STUB + 0x40;
pub(crate) const COPY: u64 = STUB + 0x100;
pub(crate) const MISS: u64 = STUB + 0x140;
/// The code that exchanges the vector registers.
const SWITCH: u64 = STUB + 0x180;
pub(crate) const RESERVED: Range<u64> = CLOCK..IMAGE + PAGE;
/// The call by which the vDSO asks for more reads. Linux does not use this number.
pub(crate) const BUDGET_CALL: i64 = 0x00c1_0c00;

/// The most system calls of one guest that are examined for a shortcut to the vDSO.
pub(crate) const SITES_MAX: usize = 64;
/// The trampoline of a shortcut is this far into its site's aligned GiB, which is in a jump's reach and usually free.
pub(crate) const TRAMPOLINES: u64 = 1 << 20;

/// Returns whether an address is in the vDSO or in a trampoline.
pub(crate) fn is_added_code(address: u64) -> bool {
    let trampolines = TRAMPOLINES..TRAMPOLINES + (SITES_MAX as u64 + 1) * PAGE;
    RESERVED.contains(&address) || trampolines.contains(&(address % (1 << 30)))
}

std::arch::global_asm!(
    include_str!("vdso.s"),
    clock = const CLOCK,
    stub = const STUB - IMAGE,
    look_up = const LOOK_UP - IMAGE,
    copy = const COPY - IMAGE,
    miss = const MISS - IMAGE,
    calls = const offset_of!(Shared, calls),
    count = const offset_of!(Shared, count),
    slots = const offset_of!(Shared, slots),
    scratch = const offset_of!(Shared, scratch),
    slot_size = const size_of::<Slot>(),
    result = const offset_of!(Slot, result),
    uses = const offset_of!(Slot, uses),
    uses_max = const offset_of!(Slot, uses_max),
    start = const offset_of!(Slot, start),
    len = const offset_of!(Slot, len),
    switch = const SWITCH - IMAGE,
    shared_len = const SHARED_LEN,
    resumed = const offset_of!(Shared, resumed),
    incoming = const offset_of!(Shared, incoming),
    outgoing = const offset_of!(Shared, outgoing),
    budget_call = const BUDGET_CALL,
    monotonic = const offset_of!(Clock, monotonic_ns),
    wall = const offset_of!(Clock, wall_ns),
    step = const offset_of!(Clock, step_ns),
    reads = const offset_of!(Clock, reads),
);

// SAFETY: `vdso.s` defines the symbol as one page of constant data.
unsafe extern "C" {
    safe static mettle_ptrace_vdso: [u8; PAGE as usize];
}

/// The time that a guest reads without a system call, through the vDSO or `rdtsc`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(C)]
pub struct Clock {
    /// The time since boot.
    pub monotonic_ns: u64,
    /// The time since 1970.
    pub wall_ns: u64,
    /// What each read first adds to both. It may be zero.
    pub step_ns: u64,
    /// How many more reads the guest may make before it stops.
    pub reads: u64,
}

impl Clock {
    /// Creates a clock with a budget of `reads`.
    pub const fn new(monotonic_ns: u64, wall_ns: u64, step_ns: u64, reads: u64) -> Clock {
        Clock { monotonic_ns, wall_ns, step_ns, reads }
    }
}

/// The result of a call that a guest has yet to make. The first answer that matches, and is not used up, applies.
#[derive(Clone, Copy, Debug)]
pub struct Answer<'a> {
    bounds: [[u64; 2]; 6],
    result: i64,
    bytes: &'a [u8],
    is_repeatable: bool,
}

impl Answer<'_> {
    /// Answers a call whose number and first five arguments are within `bounds`, and stores `bytes` at its second.
    pub fn new(
        bounds: [[u64; 2]; 6],
        result: i64,
        bytes: &[u8],
        is_repeatable: bool,
    ) -> Answer<'_> {
        Answer { bounds, result, bytes, is_repeatable }
    }
}

#[repr(C)]
struct Slot {
    bounds: [[u64; 2]; 6],
    result: i64,
    uses: u32,
    uses_max: u32,
    /// The offset of its bytes in the page.
    start: u32,
    len: u32,
}

#[repr(C)]
struct Shared {
    clock: Clock,
    /// How many more calls may take an answer.
    calls: u64,
    /// The number of slots in use.
    count: usize,
    slots: [Slot; 16],
    bytes: [u8; 1536],
    /// The vDSO's own, since a thread's may be full. It ends at `scratch`.
    stack: [u64; 16],
    scratch: [u8; 256],
    /// The `rax`, `rdx` and `rip` with which a thread continues after a switch.
    resumed: [u64; 3],
    incoming: Vectors,
    outgoing: Vectors,
}

#[repr(C, align(64))]
struct Vectors([u8; VECTORS_LEN]);

/// The supervisor's mapping of a guest's writable pages.
pub(crate) struct SharedPage(*mut Shared);

// SAFETY: The value owns its mapping, which is valid on any thread.
unsafe impl Send for SharedPage {}

impl SharedPage {
    /// Also returns the file with all pages, for the guest to map.
    pub(crate) fn new() -> io::Result<(SharedPage, File)> {
        let file = File::from(memfd_create(c"mettle-vdso", MFdFlags::MFD_CLOEXEC)?);
        file.write_all_at(&mettle_ptrace_vdso, IMAGE - CLOCK)?;
        let (access, fd) = (libc::PROT_READ | libc::PROT_WRITE, file.as_raw_fd());
        // SAFETY: The kernel chooses an unused address.
        let page = unsafe {
            libc::mmap(std::ptr::null_mut(), SHARED_LEN, access, libc::MAP_SHARED, fd, 0)
        };
        if page == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        Ok((SharedPage(page.cast()), file))
    }

    fn shared(&self) -> &Shared {
        // SAFETY: The page is mapped, any bytes are valid, and the guest is stopped during each method of this type.
        unsafe { &*self.0 }
    }

    fn shared_mut(&mut self) -> &mut Shared {
        // SAFETY: As in `shared`.
        unsafe { &mut *self.0 }
    }

    pub(crate) fn clock(&self) -> Clock {
        self.shared().clock
    }

    pub(crate) fn set_clock(&mut self, clock: Clock) {
        self.shared_mut().clock = clock;
    }

    /// Makes a thread first save the real vector registers, and load `vectors`. That is cheaper than through ptrace.
    pub(crate) fn begin_switch(&mut self, r: &mut libc::user_regs_struct, vectors: &[u8]) {
        let (shared, len) = (self.shared_mut(), vectors.len().min(VECTORS_LEN));
        shared.incoming.0[..len].copy_from_slice(&vectors[..len]);
        shared.resumed = [r.rax, r.rdx, r.rip];
        (r.rax, r.rdx, r.rip) = (VECTOR_PARTS.into(), 0, SWITCH);
    }

    /// Fetches the vector registers that the switch has saved.
    pub(crate) fn end_switch(&self, vectors: &mut [u8]) {
        let len = vectors.len().min(VECTORS_LEN);
        vectors[..len].copy_from_slice(&self.shared().outgoing.0[..len]);
    }

    pub(crate) fn set_answers<'a>(
        &mut self,
        answers: impl Iterator<Item = Answer<'a>>,
        calls: u64,
    ) {
        let (shared, mut filled) = (self.shared_mut(), 0);
        (shared.calls, shared.count) = (calls, 0);
        for (slot, Answer { bounds, result, bytes, is_repeatable }) in
            shared.slots.iter_mut().zip(answers)
        {
            let Some(room) = shared.bytes.get_mut(filled..filled + bytes.len()) else { break };
            room.copy_from_slice(bytes);
            let (start, len) = ((offset_of!(Shared, bytes) + filled) as u32, bytes.len() as u32);
            let uses_max = if is_repeatable { u32::MAX } else { 1 };
            *slot = Slot { bounds, result, uses: 0, uses_max, start, len };
            filled += bytes.len();
            shared.count += 1;
        }
    }

    pub(crate) fn answer_uses(&self, index: usize) -> u64 {
        let Shared { slots, count, .. } = self.shared();
        slots.get(index).filter(|_| index < *count).map_or(0, |it| it.uses.into())
    }
}

impl Drop for SharedPage {
    fn drop(&mut self) {
        // SAFETY: No reference points into the page.
        unsafe { libc::munmap(self.0.cast(), SHARED_LEN) };
    }
}
