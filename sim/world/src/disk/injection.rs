//! Puts faults on a disk, takes them off, and applies them to each operation.

use std::io;

use super::SECTOR;
use super::fault::{DiskEffect, DiskFault, FailedSync, Injected, Landing};
use super::file::{FileClass, FileId};
use super::operation::Operation;
use super::volume::{Volume, eio};
use crate::stream::{FaultId, MILLION, Stream};
use crate::trace::Kind;

/// A disk that has refused nothing for so long has had space meanwhile (ns). A member looks for space each second.
const FULL_ANEW_AFTER_NS: u64 = 2_000_000_000;

impl Volume {
    /// Puts a fault on this disk.
    pub fn inject(&mut self, now_ns: u64, id: FaultId, fault: DiskFault) {
        self.settle(now_ns);
        let member = self.member;
        let line = format_args!("inject {} {member} disk {fault:?}", id.0);
        self.trace.record(now_ns, Some(member), Kind::Fault, line);
        let stream = self.streams.open("disk fault", u64::from(member), u64::from(id.0));
        self.faults.push(Injected { id, fault, stream, spent: false });
        self.effects.entry(id).or_default();
    }

    /// Takes every fault of this id off this disk.
    pub fn heal(&mut self, now_ns: u64, id: FaultId) {
        if !self.faults.iter().any(|fault| fault.id == id) {
            return;
        }
        let member = self.member;
        let line = format_args!("heal {} {member} disk", id.0);
        self.trace.record(now_ns, Some(member), Kind::Fault, line);
        let slowness = self.slowness();
        self.faults.retain(|fault| fault.id != id);
        self.quicken(now_ns, slowness);
        if self.stalled_by().is_none() {
            self.wakes.append(&mut self.waiting);
        }
        self.settle(now_ns);
    }

    /// What came of a fault so far.
    pub fn effect(&self, id: FaultId) -> DiskEffect {
        self.effects.get(&id).copied().unwrap_or_default()
    }

    pub(super) fn stalled_by(&self) -> Option<FaultId> {
        let stall = |fault: &&Injected| fault.fault == DiskFault::Stall;
        self.faults.iter().find(stall).map(|fault| fault.id)
    }

    /// The error that an operation meets, if any.
    pub(super) fn strike(&mut self, class: FileClass, operation: Operation) -> io::Result<()> {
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
            if hit && !fault.spent {
                fault.spent = !sticky;
                let effect = self.effects.entry(fault.id).or_default();
                effect.errors += 1;
                if !matches!(fault.fault, DiskFault::ReadError { .. }) {
                    return Err(io::Error::from_raw_os_error(errno));
                }
                // All pending read errors strike at once: in a row, three would look like a bad sector.
                effect.damaged_reads += u64::from(sticky && matches!(operation, Operation::Read));
                read_fails = true;
            }
        }
        if read_fails { Err(eio()) } else { Ok(()) }
    }

    /// A write was refused for want of space.
    pub(super) fn note_full(&mut self, now_ns: u64) {
        match self.full.last_mut() {
            Some(last) if now_ns < last.end + FULL_ANEW_AFTER_NS => last.end = now_ns,
            _ => self.full.push(now_ns..now_ns),
        }
    }

    /// The moments at which the disk became full (ns). That may be long after the fault began, and more than once.
    pub fn filled(&self) -> Vec<u64> {
        self.full.iter().map(|time| time.start).collect()
    }

    /// By how much all files together may grow.
    pub(super) fn room(&self) -> u64 {
        let used = self.used_bytes();
        let rooms = self.faults.iter().filter_map(|fault| match fault.fault {
            DiskFault::Full { quota_bytes } => Some(quota_bytes.saturating_sub(used)),
            _ => None,
        });
        rooms.min().unwrap_or(u64::MAX)
    }

    /// What a failed sync leaves behind: the habit of the fault that made it fail.
    pub(super) fn failed_sync_habit(&self, class: FileClass) -> FailedSync {
        let habit = |fault: &Injected| match fault.fault {
            DiskFault::SyncError { class: aim, cache, .. } if aim.covers(class) => Some(cache),
            _ => None,
        };
        self.faults.iter().find_map(habit).unwrap_or(FailedSync::Kept)
    }

    /// Whether a sync of this class says yes and does nothing.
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

    /// How long an operation takes that begins now and would take `latency_ns` on a healthy disk. Of several
    /// faults the worst counts: two that slow by hundreds are no fault that hangs for minutes.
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

    /// Where a write lands.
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

    /// Flips a bit of one byte at rest.
    #[cfg(madsim)]
    pub fn rot_at(&mut self, now_ns: u64, id: FaultId, file: FileId, at: u64) {
        let (member, sector) = (self.member, at / SECTOR);
        self.flip(file, sector, at % SECTOR * 8, id);
        let line = format_args!("bit rot {} {member} file {} sector {sector}", id.0, file.0);
        self.trace.record(now_ns, Some(member), Kind::Fault, line);
    }

    /// Flips bits at rest, one in each of up to `count` sectors of the files of a class. Most of them hold
    /// something: files are laid out ahead, and a flip where nothing was written seldom meets anybody.
    pub fn rot(&mut self, now_ns: u64, id: FaultId, class: FileClass, count: u64) {
        self.settle(now_ns);
        let member = self.member;
        let mut stream = self.streams.open("bit rot", u64::from(member), u64::from(id.0));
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
            let line = format_args!("bit rot {} {member} file {} sector {sector}", id.0, file.0);
            self.trace.record(now_ns, Some(member), Kind::Fault, line);
        }
    }

    /// Makes up to `count` written sectors of the files of a class unreadable. A read of such a sector fails with
    /// EIO until the sector is overwritten.
    pub fn break_sectors(&mut self, now_ns: u64, id: FaultId, class: FileClass, count: u64) {
        self.settle(now_ns);
        let member = self.member;
        let mut stream = self.streams.open("bad sector", u64::from(member), u64::from(id.0));
        let mut sectors = self.sectors_of(class);
        // A sector names one fault only, and an earlier fault must still explain its damage.
        sectors.retain(|(file, sector)| {
            self.holds_something(*file, *sector) && !self.files[file].damaged.contains_key(sector)
        });
        self.unreadable.insert(id);
        for _ in 0..count.min(sectors.len() as u64) {
            let pick = stream.below(sectors.len() as u64) as usize;
            let (file, sector) = sectors.swap_remove(pick);
            self.damage(file, sector * SECTOR, SECTOR, id);
            let line = format_args!("bad sector {} {member} file {} sector {sector}", id.0, file.0);
            self.trace.record(now_ns, Some(member), Kind::Fault, line);
        }
    }
}

impl Stream {
    /// A bit of a sector.
    fn next_bit(&mut self) -> u64 {
        self.below(SECTOR * 8)
    }
}
