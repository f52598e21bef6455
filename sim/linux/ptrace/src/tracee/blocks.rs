//! Records which basic blocks run, with a breakpoint in each that fires once.
//!
//! The rest of the tracer sees neither the breakpoints nor their traps, so a run is the same with and without them. A
//! process keeps no list of its own: an `int3` at the start of a block is such a breakpoint, unless the tracer has
//! written it for another reason.

use std::collections::BTreeSet;
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use nix::sys::ptrace;

use super::{INT3, Registers, Tracee, live};
use crate::error::Result;

/// Breakpoints that lie in the same part of a file, of this size, are written at once.
const BATCH_BYTES: u32 = 64 << 10;

/// The basic blocks of one file, which all processes that map it share.
pub struct Blocks {
    /// Where each begins in the file, in ascending order.
    offsets: Vec<u32>,
    first_bytes: Vec<u8>,
    hits: Mutex<Hits>,
    has_listened: AtomicBool,
}

struct Hits {
    /// Whether each block is known to run, and so needs no breakpoint.
    is_known: Vec<bool>,
    /// The blocks that have first run in this simulation, each with the time (ns).
    new: Vec<(u32, u64)>,
}

impl Blocks {
    /// No block may begin with `int3`.
    pub fn new(offsets: Vec<u32>, first_bytes: Vec<u8>) -> Blocks {
        let hits = Hits { is_known: vec![false; offsets.len()], new: Vec::new() }.into();
        Blocks { offsets, first_bytes, hits, has_listened: false.into() }
    }

    fn hits(&self) -> MutexGuard<'_, Hits> {
        self.hits.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn count(&self) -> u32 {
        self.offsets.len() as u32
    }

    /// Returns the index and the time (ns) of each block that has run, and was not known to.
    pub fn new_hits(&self) -> Vec<(u32, u64)> {
        self.hits().new.clone()
    }

    /// Returns whether a process that maps the file has listened on a socket.
    pub fn has_listened(&self) -> bool {
        self.has_listened.load(Relaxed)
    }

    /// Takes note of blocks that other runs have reached, and removes their breakpoints from all processes.
    pub fn learn(self: &Arc<Self>, mut indexes: Vec<u32>) {
        indexes.retain(|index| *index < self.count());
        indexes.sort_unstable();
        let mut hits = self.hits();
        for index in &indexes {
            hits.is_known[*index as usize] = true;
        }
        hits.new.retain(|(index, _)| indexes.binary_search(index).is_err());
        drop(hits);
        for slot in live::all().iter().filter(|_| !indexes.is_empty()) {
            let (tracee, state) = (Tracee::borrowed(slot), slot.breakpoints());
            for mapped in state.mapped.iter().filter(|it| Arc::ptr_eq(&it.blocks, self)) {
                let is_own = |index: &u32| !state.foreign.contains(&mapped.address(*index));
                let indexes = indexes.iter().copied().filter(|it| mapped.indexes.contains(it));
                let indexes: Vec<u32> = indexes.filter(is_own).collect();
                // A breakpoint that stays costs only a trap.
                let _ = tracee.rewrite(mapped, &indexes, false);
            }
        }
    }
}

/// The blocks in one mapping of a file.
#[derive(Clone)]
struct Mapped {
    blocks: Arc<Blocks>,
    indexes: Range<u32>,
    addresses: Range<u64>,
    /// The address of the file's offset 0.
    base: u64,
}

impl Mapped {
    fn address(&self, index: u32) -> u64 {
        self.base.wrapping_add(self.blocks.offsets[index as usize].into())
    }

    fn index(&self, address: u64) -> Option<usize> {
        let offset = self.addresses.contains(&address).then(|| address.wrapping_sub(self.base))?;
        self.blocks.offsets.binary_search(&(offset as u32)).ok()
    }
}

/// What tells the breakpoints of one process apart.
#[derive(Clone, Default)]
pub(crate) struct BlockBreakpoints {
    mapped: Vec<Mapped>,
    /// The addresses at which the tracer has written that byte for another reason.
    foreign: BTreeSet<u64>,
}

impl BlockBreakpoints {
    fn block_at(&self, address: u64) -> Option<(&Blocks, usize)> {
        self.mapped.iter().find_map(|it| Some((&*it.blocks, it.index(address)?)))
    }

    /// Returns the byte that an `int3` at this address stands for.
    fn original(&self, address: u64) -> u8 {
        let block = self.block_at(address).filter(|_| !self.foreign.contains(&address));
        block.map_or(INT3, |(blocks, index)| blocks.first_bytes[index])
    }

    /// Restores the original bytes in a copy of the memory at `address`.
    pub(super) fn hide(&self, address: u64, bytes: &mut [u8]) {
        let end = address.saturating_add(bytes.len() as u64);
        if self.mapped.iter().any(|it| address < it.addresses.end && it.addresses.start < end) {
            for (at, byte) in (address..).zip(bytes).filter(|(_, byte)| **byte == INT3) {
                *byte = self.original(at);
            }
        }
    }

    /// Notes that the tracer replaces the byte `old` by `new`, and returns what `old` stands for.
    pub(super) fn swap(&mut self, address: u64, old: u8, new: u8) -> u8 {
        let old = if old == INT3 { self.original(address) } else { old };
        if new == INT3 {
            self.foreign.insert(address);
        } else {
            self.foreign.remove(&address);
        }
        old
    }
}

impl Tracee {
    /// Sets a breakpoint at each unknown block in a mapping that begins at `offset` in its file.
    pub(crate) fn watch_blocks(
        &self,
        blocks: Arc<Blocks>,
        addresses: Range<u64>,
        offset: u64,
    ) -> Result<()> {
        let index =
            |offset: u64| blocks.offsets.partition_point(|it| u64::from(*it) < offset) as u32;
        let indexes = index(offset)..index(offset + (addresses.end - addresses.start));
        let hits = blocks.hits();
        let unknown: Vec<u32> = indexes.clone().filter(|it| !hits.is_known[*it as usize]).collect();
        drop(hits);
        let mapped =
            Mapped { blocks, indexes, base: addresses.start.wrapping_sub(offset), addresses };
        self.slot.breakpoints().mapped.push(mapped.clone());
        self.rewrite(&mapped, &unknown, true)
    }

    pub(crate) fn unwatch_blocks(&self, addresses: Range<u64>) {
        let is_gone = |it: &Mapped| {
            addresses.start <= it.addresses.start && it.addresses.end <= addresses.end
        };
        self.slot.breakpoints().mapped.retain(|it| !is_gone(it));
    }

    /// Sets or removes the breakpoints of some blocks. A byte that something else has changed stays as it is.
    fn rewrite(&self, mapped: &Mapped, indexes: &[u32], is_set: bool) -> Result<()> {
        let Blocks { offsets, first_bytes, .. } = &*mapped.blocks;
        // Unlike `process_vm_writev`, this also writes to read-only pages.
        let memory = File::options().read(true).write(true).open(self.proc_path("mem"))?;
        let batch_of = |index: &u32| offsets[*index as usize] / BATCH_BYTES;
        let mut code = Vec::new();
        for batch in indexes.chunk_by(|one, other| batch_of(one) == batch_of(other)) {
            let start = mapped.address(batch[0]);
            code.resize((mapped.address(batch[batch.len() - 1]) - start) as usize + 1, 0);
            memory.read_exact_at(&mut code, start)?;
            for &index in batch {
                let original = first_bytes[index as usize];
                let (old, new) = if is_set { (original, INT3) } else { (INT3, original) };
                let byte = &mut code[(mapped.address(index) - start) as usize];
                if *byte == old {
                    *byte = new;
                }
            }
            memory.write_all_at(&code, start)?;
        }
        Ok(())
    }

    /// Records that the block at this address runs, if there is one.
    pub(crate) fn record_block(&self, address: u64) {
        if let Some((blocks, index)) = self.slot.breakpoints().block_at(address) {
            let mut hits = blocks.hits();
            if !std::mem::replace(&mut hits.is_known[index], true) {
                hits.new.push((index as u32, self.now_ns));
            }
        }
    }

    pub(crate) fn record_listening(&self) {
        for mapped in &self.slot.breakpoints().mapped {
            mapped.blocks.has_listened.store(true, Relaxed);
        }
    }

    /// After the trap of an `int3`, returns whether that was a block's. The process is then ready to run the block.
    pub(super) fn pass_block(&self) -> Result<bool> {
        if self.slot.breakpoints().mapped.is_empty() {
            return Ok(false);
        }
        let (pid, rip) = (self.pid()?, std::mem::offset_of!(Registers, rip) as ptrace::AddressType);
        let address = ptrace::read_user(pid, rip)? as u64 - 1;
        let original = self.slot.breakpoints().original(address);
        if original != INT3 {
            self.swap_code(address, original)?;
            ptrace::write_user(pid, rip, address as i64)?;
            self.record_block(address);
        }
        Ok(original != INT3)
    }
}
