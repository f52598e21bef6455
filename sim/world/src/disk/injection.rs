//! Injects and heals disk faults, and applies active faults to each operation.

use std::io;
use std::task::Waker;

use super::SECTOR;
use super::fault::{DiskEffect, DiskFault, FailedSync, Injected, Landing, Shortened};
use super::file::{FileClass, FileId};
use super::operation::Operation;
use super::volume::{Volume, eio};
use crate::stream::{FaultId, MILLION, Stream};
use crate::trace::Kind;

/// An ENOSPC that comes this long after the previous one starts a new disk-full period (ns). Members retry every
/// second.
const FULL_ANEW_AFTER_NS: u64 = 2_000_000_000;

impl Volume {
    /// Injects `fault` into this disk.
    pub fn inject(&mut self, now_ns: u64, id: FaultId, fault: DiskFault) {
        self.settle(now_ns);
        let member = self.member;
        let line = format_args!("inject {} {member} disk {fault:?}", id.0);
        self.trace.record(now_ns, Some(member), Kind::Fault, line);
        let stream = self.streams.open("disk fault", u64::from(member), u64::from(id.0));
        self.faults.push(Injected {
            id,
            fault,
            stream,
            spent: false,
            waker: None,
            shortened: Shortened::Nothing,
            since_ns: now_ns,
        });
        self.effects.entry(id).or_default();
    }

    /// Removes fault `id` from this disk.
    pub fn heal(&mut self, now_ns: u64, id: FaultId) {
        if !self.faults.iter().any(|fault| fault.id == id) {
            return;
        }
        let member = self.member;
        let line = format_args!("heal {} {member} disk", id.0);
        self.trace.record(now_ns, Some(member), Kind::Fault, line);
        let slowness = self.slowness();
        self.faults.retain(|fault| fault.id != id);
        self.speed_up(now_ns, slowness);
        if self.stalled_by().is_none() {
            self.wakes.append(&mut self.waiting);
        }
        self.settle(now_ns);
    }

    /// Returns whether the one-shot fault `id` has fired. If not, `waker` is woken when it does.
    pub(super) fn poll_spent(&mut self, id: FaultId, waker: &Waker) -> bool {
        self.faults.iter_mut().find(|fault| fault.id == id).is_some_and(|fault| {
            fault.waker = (!fault.spent).then(|| waker.clone());
            fault.spent
        })
    }

    /// Returns the effects of fault `id` so far.
    pub fn effect(&self, id: FaultId) -> DiskEffect {
        self.effects.get(&id).copied().unwrap_or_default()
    }

    /// Records the effect of a fault that acts within the process, but like a disk fault.
    pub fn add_effect(&mut self, id: FaultId, effect: DiskEffect) {
        self.effects.insert(id, self.effect(id).plus(effect));
    }

    pub(super) fn stalled_by(&self) -> Option<FaultId> {
        let stall = |fault: &&Injected| fault.fault == DiskFault::Stall;
        self.faults.iter().find(stall).map(|fault| fault.id)
    }

    /// Returns the error that an active fault injects into `operation`, if any.
    pub(super) fn check_faults(
        &mut self,
        class: FileClass,
        operation: Operation,
    ) -> io::Result<()> {
        if self.faults.is_empty() {
            return Ok(());
        }
        let used = self.used_bytes();
        let mut read_fails = false;
        for fault in &mut self.faults {
            let (hit, sticky, errno) = match (fault.fault, operation) {
                (
                    DiskFault::ReadError { class: aim, sticky },
                    Operation::Read | Operation::Open,
                )
                | (
                    DiskFault::WriteError { class: aim, sticky },
                    Operation::Write { .. } | Operation::ChangeName,
                )
                | (DiskFault::SyncError { class: aim, sticky, .. }, Operation::Sync) => {
                    (aim.covers(class), sticky, libc::EIO)
                }
                (DiskFault::Full { quota_bytes }, Operation::Write { growth }) => {
                    (growth > 0 && used + growth > quota_bytes, true, libc::ENOSPC)
                }
                _ => continue,
            };
            if hit && fault.shortened == Shortened::ThisWrite {
                fault.shortened = Shortened::EarlierWrite;
            } else if hit && !fault.spent {
                fault.spent = !sticky;
                self.wakes.extend(fault.waker.take());
                let effect = self.effects.entry(fault.id).or_default();
                effect.errors += 1;
                if !matches!(fault.fault, DiskFault::ReadError { .. }) {
                    return Err(io::Error::from_raw_os_error(errno));
                }
                // Fire all pending read errors on one read: three consecutive failures would look like a bad sector.
                effect.damaged_reads += u64::from(sticky && matches!(operation, Operation::Read));
                read_fails = true;
            }
        }
        if read_fails { Err(eio()) } else { Ok(()) }
    }

    /// Records that a write failed with ENOSPC.
    pub(super) fn note_full(&mut self, now_ns: u64) {
        let last_ns = self.last_full_ns.replace(now_ns);
        if last_ns.is_none_or(|last_ns| now_ns >= last_ns + FULL_ANEW_AFTER_NS) {
            self.full.push(now_ns);
        }
    }

    /// Returns the start time of each disk-full period (ns). One fault can cause several, long after its injection.
    pub fn filled(&self) -> Vec<u64> {
        self.full.clone()
    }

    /// Returns the free space in bytes, or `u64::MAX` if no fault limits it.
    pub fn free_bytes(&self) -> u64 {
        let used = self.used_bytes();
        let limits = self.faults.iter().filter_map(|fault| match fault.fault {
            DiskFault::Full { quota_bytes } => Some(quota_bytes.saturating_sub(used)),
            _ => None,
        });
        limits.min().unwrap_or(u64::MAX)
    }

    /// Returns what a failed sync does to dirty pages, as configured by the active sync fault.
    pub(super) fn failed_sync_behaviour(&self, class: FileClass) -> FailedSync {
        let behaviour = |fault: &Injected| match fault.fault {
            DiskFault::SyncError { class: aim, cache, .. } if aim.covers(class) => Some(cache),
            _ => None,
        };
        self.faults.iter().find_map(behaviour).unwrap_or(FailedSync::Kept)
    }

    /// Returns whether a fault ignores this sync while reporting success, and counts the effect if so.
    pub(super) fn sync_lies(&mut self, class: FileClass) -> bool {
        let lies = |fault: &&Injected| match fault.fault {
            DiskFault::LyingSync { class: aim } => aim.covers(class),
            _ => false,
        };
        let Some(id) = self.faults.iter().find(lies).map(|fault| fault.id) else { return false };
        self.effects.entry(id).or_default().syncs_ignored += 1;
        self.lies.insert(id, self.last_ordinal);
        if class == FileClass::Wal {
            self.lied_up_to = self.last_ordinal;
        }
        true
    }

    /// Applies slow-disk faults to the healthy latency `latency_ns`. Only the worst fault counts: multiplying the
    /// factors of two faults could turn a slowdown into a hang of several minutes.
    pub(super) fn slowed(&mut self, now_ns: u64, latency_ns: u64, operation: Operation) -> u64 {
        let mut total_ns = latency_ns;
        for fault in &self.faults {
            let slowed_ns = match (fault.fault, operation) {
                (DiskFault::Slow { factor }, _)
                | (DiskFault::SlowSync { factor }, Operation::Sync) => {
                    latency_ns.saturating_mul(u64::from(factor))
                }
                (DiskFault::SyncsAtLeast { least_ns }, Operation::Sync) => least_ns,
                _ => continue,
            };
            let more_ns = slowed_ns.saturating_sub(latency_ns);
            if more_ns > 0 {
                let effect = self.effects.entry(fault.id).or_default();
                effect.slowed += 1;
                effect.slowed_ns += more_ns;
                effect.slow_until_ns = effect.slow_until_ns.max(now_ns + slowed_ns);
                total_ns = total_ns.max(slowed_ns);
            }
        }
        total_ns
    }

    /// Decides whether a write lands correctly, is lost, or is misdirected.
    pub(super) fn landing(&mut self, class: FileClass) -> Landing {
        for fault in &mut self.faults {
            let (DiskFault::StaleWrite { class: aim, ppm }
            | DiskFault::MisdirectedWrite { class: aim, ppm }) = fault.fault
            else {
                continue;
            };
            if !aim.covers(class) || !fault.stream.chance(ppm) {
                continue;
            }
            let far = 1 + fault.stream.below(u64::from(MILLION));
            return match fault.fault {
                DiskFault::StaleWrite { .. } => Landing::Nowhere(fault.id),
                _ => Landing::Elsewhere(fault.id, far),
            };
        }
        Landing::Right
    }

    /// Simulates bit rot by flipping one bit of the byte at offset `at`.
    #[cfg(madsim)]
    pub fn rot_at(&mut self, now_ns: u64, id: FaultId, file: FileId, at: u64) {
        let (member, sector) = (self.member, at / SECTOR);
        self.flip(file, sector, at % SECTOR * 8, id);
        let line =
            format_args!("bit rot {} {member} file {} sector {sector}", id.0, self.label(file));
        self.trace.record(now_ns, Some(member), Kind::Fault, line);
    }

    /// Simulates bit rot by flipping one bit in each of up to `count` sectors of the files in `class`. Prefers
    /// non-zero sectors, because files are preallocated and a flip in unused space is rarely noticed.
    pub fn rot(&mut self, now_ns: u64, id: FaultId, class: FileClass, count: u64) {
        self.settle(now_ns);
        let member = self.member;
        let mut stream = self.streams.open("bit rot", u64::from(member), u64::from(id.0));
        self.collect_all_stores(now_ns);
        let all = self.sectors_of(class);
        let holds = |(file, sector): &(FileId, u64)| self.holds_something(*file, *sector);
        let written: Vec<(FileId, u64)> = all.iter().copied().filter(holds).collect();
        for _ in 0..count {
            let anywhere = written.is_empty() || stream.chance(MILLION / 8);
            let sectors = if anywhere { &all } else { &written };
            let pick = stream.below(sectors.len() as u64) as usize;
            let bit = stream.next_bit();
            let Some(&(file, sector)) = sectors.get(pick) else { return };
            self.flip(file, sector, bit, id);
            let line =
                format_args!("bit rot {} {member} file {} sector {sector}", id.0, self.label(file));
            self.trace.record(now_ns, Some(member), Kind::Fault, line);
        }
    }

    /// Makes up to `count` written sectors of the files in `class` unreadable. Reading such a sector fails with EIO
    /// until it is overwritten.
    pub fn break_sectors(&mut self, now_ns: u64, id: FaultId, class: FileClass, count: u64) {
        self.settle(now_ns);
        let member = self.member;
        let mut stream = self.streams.open("bad sector", u64::from(member), u64::from(id.0));
        let mut sectors = self.sectors_of(class);
        // Skip corrupted sectors: each sector records one fault, and the earlier fault must stay attributed.
        sectors.retain(|(file, sector)| {
            self.holds_something(*file, *sector) && !self.files[file].damaged.contains_key(sector)
        });
        self.unreadable.insert(id);
        for _ in 0..count.min(sectors.len() as u64) {
            let pick = stream.below(sectors.len() as u64) as usize;
            let (file, sector) = sectors.swap_remove(pick);
            self.damage(file, sector * SECTOR, SECTOR, id);
            let line = format_args!(
                "bad sector {} {member} file {} sector {sector}",
                id.0,
                self.label(file)
            );
            self.trace.record(now_ns, Some(member), Kind::Fault, line);
        }
    }
}

impl Stream {
    /// Draws a random bit position within a sector.
    fn next_bit(&mut self) -> u64 {
        self.below(SECTOR * 8)
    }
}
