//! Computes the disk state after a process kill or a power loss.

use rand_chacha::rand_core::RngCore;
use serde::{Deserialize, Serialize};

use super::SECTOR;
use super::contents::{FileContents, Tear, Unsynced, sectors};
use super::data::Change;
use super::file::{FileClass, FileId};
use super::journal::{Journal, OrderedLoss, Profile};
use super::loss_report::LossReport;
use super::tree::NameChange;
use super::volume::{Flavor, SyncTarget, Volume};
use crate::sabotaged;
use crate::stream::{FaultId, MILLION, Stream};
use crate::trace::Kind;

/// Which unsynced operations survive a power loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Keep {
    /// No unsynced operation survives.
    Nothing,
    /// All unsynced operations survive.
    Everything,
    /// Operations before a random cut point survive, and the one at the cut point survives partially.
    Prefix,
    /// A random subset of sectors survives. Directory changes are journaled in order, so a prefix of them survives.
    Subset,
}

/// Policy for what a power loss does to unsynced data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PowerLoss {
    /// Which unsynced operations survive.
    pub keep: Keep,
    /// Probability that a surviving sector is torn, so that only a prefix is written (parts per million).
    pub tear_ppm: u32,
    /// Probability that an unsynced sector is filled with garbage, whether it survives or not (parts per million).
    pub garbage_ppm: u32,
    /// Which files may have torn or garbage sectors.
    ///
    /// Devices promise atomic sector writes. The WAL does not rely on that, but redb does for its header sector and
    /// fails to open if that sector is corrupted.
    pub damage: FileClass,
    /// The device's write unit in bytes. Garbage covers the whole unit, including bytes that were already synced.
    pub region: u64,
    /// Whether to protect the first write unit of non-WAL files, which holds redb's header.
    pub spares_header: bool,
}

impl PowerLoss {
    /// Returns a policy without torn or garbage sectors.
    pub const fn clean(keep: Keep) -> PowerLoss {
        let damage = FileClass::Any;
        let (region, spares_header) = (1, false);
        PowerLoss { keep, tear_ppm: 0, garbage_ppm: 0, damage, region, spares_header }
    }
}

/// Counters for the effects of one power loss.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PowerLossEffect {
    /// Sectors that were unsynced at the power loss, counted once per write.
    pub unsynced_sectors: u64,
    /// Unsynced sectors that reached the disk intact.
    pub sectors_kept: u64,
    /// Unsynced sectors that were lost completely.
    pub sectors_lost: u64,
    /// Unsynced sectors that were torn.
    pub sectors_torn: u64,
    /// Unsynced sectors that were filled with garbage.
    pub sectors_garbage: u64,
    /// Bytes outside the unsynced writes that garbage also overwrote.
    pub neighbours_damaged: u64,
    /// Creates, renames and removes that were undone.
    pub names_lost: u64,
}

/// Working state while a power loss is applied.
pub(super) struct Loss {
    policy: PowerLoss,
    pub(super) stream: Stream,
    /// For [`Keep::Prefix`]: ordinal of the operation that was in progress.
    cut: u64,
    /// For [`Keep::Subset`]: probability that a sector survives (parts per million).
    survive_ppm: u32,
    tears_from_either_end: bool,
    pub(super) effect: PowerLossEffect,
}

impl Volume {
    /// Kills the process. The page cache survives, and syncs in progress still complete.
    pub fn kill(&mut self, now_ns: u64) {
        self.settle(now_ns);
        self.stop(now_ns);
    }

    /// Fences the process and undoes the operations that it had not reached yet.
    fn stop(&mut self, now_ns: u64) {
        self.collect_all_stores(now_ns);
        self.mirrors.clear();
        self.running = false;
        self.locked = false;
        self.barriers.retain(|barrier| barrier.issued_ns <= now_ns);
        let is_stalled = self.stalled_by().is_some();
        for (file, contents) in &mut self.files {
            // No sync returns on a stalled disk, so a job cannot have progressed past its first sync.
            let syncs =
                self.barriers.iter().filter(|barrier| barrier.target == SyncTarget::File(*file));
            let hung = syncs.map(|barrier| barrier.up_to).min().filter(|_| is_stalled);
            contents.take_back(now_ns, hung.unwrap_or(u64::MAX));
        }
        self.opened.clear();
        self.drop_unnamed();
    }

    /// Simulates a power loss with `policy` and attributes its effects to fault `id`.
    pub fn power_loss(&mut self, now_ns: u64, id: FaultId, policy: PowerLoss) -> PowerLossEffect {
        // Saved plans depend on these choices.
        self.lose_power(now_ns, id, policy, self.incarnation, false)
    }

    /// Like [`Volume::power_loss`], but a tear may also leave the start of a sector old and its end new. The draws do
    /// not depend on earlier crashes by other faults, so a shrinker can remove those.
    pub fn independent_power_loss(
        &mut self,
        now_ns: u64,
        id: FaultId,
        policy: PowerLoss,
    ) -> PowerLossEffect {
        let earlier = self.power_losses.iter().filter(|(fault, _)| *fault == id).count();
        self.lose_power(now_ns, id, policy, earlier as u64, true)
    }

    fn lose_power(
        &mut self,
        now_ns: u64,
        id: FaultId,
        policy: PowerLoss,
        ordinal: u64,
        tears_from_either_end: bool,
    ) -> PowerLossEffect {
        let before = (self.flavor != Flavor::Server).then(|| self.names.clone());
        let has_lied = self
            .unsynced_names
            .first()
            .is_some_and(|op| self.lies.values().any(|lie| op.ordinal <= *lie));
        let effect = self.lose_unsynced(now_ns, id, policy, ordinal, tears_from_either_end);
        if let Some(before) = before {
            self.last_loss = LossReport::new(&before, &self.names, &self.files, has_lied);
            self.relabel(FileId::ROOT);
        }
        self.files.values_mut().for_each(FileContents::drop_cache);
        self.power_losses.push((id, effect));
        let line = format_args!("power loss {} {} {policy:?} {effect:?}", id.0, self.member);
        self.trace.record(now_ns, Some(self.member), Kind::Fault, line);
        for change in self.last_loss.lines() {
            self.trace.record(now_ns, Some(self.member), Kind::Fault, format_args!("{change}"));
        }
        effect
    }

    /// Decides the durable bytes and names after a power loss.
    pub(super) fn lose_unsynced(
        &mut self,
        now_ns: u64,
        id: FaultId,
        policy: PowerLoss,
        ordinal: u64,
        tears_from_either_end: bool,
    ) -> PowerLossEffect {
        self.settle(now_ns);
        self.stop(now_ns);
        self.barriers.clear();
        let entity = u64::from(self.member) << 32 | u64::from(id.0);
        let mut stream = self.streams.at(now_ns).open("power loss", entity, ordinal);
        let journal = (self.profile == Profile::Journalled).then(|| self.replay_journal(now_ns));
        let cut = self.draw_cut(&mut stream);
        let journal = journal.map(|journal| journal.with_drawn_commit(policy.keep, cut));
        let survive_ppm = [100_000, 500_000, 900_000][stream.below(3) as usize];
        let effect = PowerLossEffect::default();
        let mut loss = Loss { policy, stream, cut, survive_ppm, tears_from_either_end, effect };
        for contents in self.files.values_mut() {
            let unsynced = std::mem::take(&mut contents.unsynced);
            if let Some(journal) = journal {
                OrderedLoss::apply(&mut loss, contents, &unsynced, journal);
            } else {
                for op in &unsynced {
                    // After a lost shift, the offsets of later operations mean other bytes.
                    if !loss.apply_to(contents, op) && matches!(op.change, Change::Shift { .. }) {
                        break;
                    }
                }
            }
            contents.diverged |= !unsynced.is_empty();
            contents.lost_since_ns = unsynced.front().map(|op| op.issued_ns);
        }
        self.lose_names(&mut loss, journal);
        loss.effect
    }

    /// Draws the cut point: the ordinal of a random unsynced operation, or `u64::MAX` to keep them all.
    fn draw_cut(&self, stream: &mut Stream) -> u64 {
        let contents = self.files.values().flat_map(|contents| &contents.unsynced);
        let mut ordinals: Vec<u64> = contents
            .map(|op| op.ordinal)
            .chain(self.unsynced_names.iter().map(|op| op.ordinal))
            .collect();
        ordinals.sort_unstable();
        let pick = stream.below(ordinals.len() as u64 + 1) as usize;
        ordinals.get(pick).copied().unwrap_or(u64::MAX)
    }

    fn lose_names(&mut self, loss: &mut Loss, journal: Option<Journal>) {
        self.changes += 1;
        let ops = std::mem::take(&mut self.unsynced_names);
        let drawn = loss.stream.below(ops.len() as u64 + 1) as usize;
        let kept = match loss.policy.keep {
            Keep::Nothing => 0,
            Keep::Everything => ops.len(),
            Keep::Prefix => ops.partition_point(|op| op.ordinal < loss.cut),
            Keep::Subset => drawn,
        };
        let kept = journal.map_or(kept, |it| ops.partition_point(|op| op.ordinal < it.committed));
        let is_unordered = self.profile == Profile::Unordered
            && matches!(loss.policy.keep, Keep::Prefix | Keep::Subset);
        let mut lost: Vec<&NameChange> = Vec::new();
        for (at, change) in ops.iter().map(|op| &op.change).enumerate() {
            let survives = if is_unordered {
                loss.stream.below(2) == 0 && !lost.iter().any(|it| change.depends_on(it))
            } else {
                at < kept
            };
            if survives {
                self.durable_names.apply(change);
            } else {
                lost.push(change);
            }
        }
        loss.effect.names_lost = lost.len() as u64;
        self.durable_names.prune();
        self.names = self.durable_names.clone();
        self.drop_unnamed();
    }
}

impl Loss {
    /// Decides which parts of one unsynced operation reach the disk. Returns false if a metadata change is lost.
    fn apply_to(&mut self, contents: &mut FileContents, op: &Unsynced) -> bool {
        let Change::Write { offset, bytes } = &op.change else {
            let drawn = self.stream.chance(self.survive_ppm);
            let is_kept = self.survives(op, drawn);
            if is_kept {
                contents.durable.apply(&op.change);
            }
            return is_kept;
        };
        let count = (offset + bytes.len() as u64).div_ceil(SECTOR) - offset / SECTOR;
        let under_way = self.stream.below(count + 1);
        for (number, part) in sectors(*offset, bytes.len() as u64).enumerate() {
            let new = &bytes[(part.start - offset) as usize..(part.end - offset) as usize];
            let kept = self.keeps(op, (number as u64) < under_way);
            self.sector(contents, part.start as usize, new, kept);
        }
        true
    }

    /// Draws whether a part of a write survives. If the write was in progress, `is_reached` decides.
    pub(super) fn keeps(&mut self, op: &Unsynced, is_reached: bool) -> bool {
        if self.policy.keep == Keep::Prefix && op.ordinal == self.cut {
            return is_reached;
        }
        let drawn = self.stream.chance(self.survive_ppm);
        self.survives(op, drawn)
    }

    fn survives(&self, op: &Unsynced, drawn: bool) -> bool {
        match self.policy.keep {
            Keep::Nothing => false,
            Keep::Everything => true,
            Keep::Prefix => op.ordinal < self.cut,
            Keep::Subset => drawn,
        }
    }

    /// Applies the power loss to one sector: writes it intact, tears it, fills it with garbage or drops it.
    pub(super) fn sector(
        &mut self,
        contents: &mut FileContents,
        at: usize,
        new: &[u8],
        kept: bool,
    ) {
        self.effect.unsynced_sectors += 1;
        let region = self.policy.region.max(1) as usize;
        let spared = self.policy.spares_header && contents.class != FileClass::Wal && at < region;
        let damage = self.policy.damage.covers(contents.class)
            && self.policy.keep != Keep::Everything
            && !spared
            && !sabotaged!("no sector is torn");
        let garbage = self.stream.chance(self.policy.garbage_ppm);
        let torn = self.stream.chance(self.policy.tear_ppm);
        let place = self.stream.below(u64::from(MILLION)) as usize;
        let len = contents.durable.len() as usize;
        if damage && garbage && at <= len {
            let own = at..at + new.len();
            let start = at / region * region;
            let end = own.end.max(own.end.next_multiple_of(region).min(len));
            let mut bytes = vec![0; end - start];
            self.stream.fill_bytes(&mut bytes);
            contents.durable.write(start as u64, &bytes);
            contents.tears.extend(
                sectors(start as u64, bytes.len() as u64)
                    .map(|it| (it.start / SECTOR, Tear::Garbage)),
            );
            self.effect.sectors_garbage += 1;
            self.effect.neighbours_damaged += (bytes.len() - new.len()) as u64;
        } else if damage && torn && kept {
            let (start, end) = new.split_at(place % new.len());
            if self.tears_from_either_end && place >= MILLION as usize / 2 {
                contents.durable.write((at + start.len()) as u64, end);
            } else {
                contents.durable.write(at as u64, start);
            }
            contents.tears.entry(at as u64 / SECTOR).or_insert(Tear::Partial);
            self.effect.sectors_torn += 1;
        } else if kept {
            contents.durable.write(at as u64, new);
            if new.len() as u64 == SECTOR {
                contents.tears.remove(&(at as u64 / SECTOR));
            }
            self.effect.sectors_kept += 1;
        } else {
            self.effect.sectors_lost += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::super::tests::Fixture;
    use super::*;

    #[test]
    fn only_an_unordered_disk_keeps_a_later_name_without_an_earlier_one() {
        let outcomes = |profile| -> BTreeSet<[bool; 2]> {
            let survivors = |seed| {
                let mut fixture = Fixture::new(seed);
                fixture.disk.set_profile(profile);
                let names = ["earlier", "later"];
                for name in names {
                    fixture.open(name);
                }
                fixture.lose_power(PowerLoss::clean(Keep::Subset));
                names.map(|it| fixture.disk.entry(it).is_some())
            };
            (0..40).map(survivors).collect()
        };
        assert!(!outcomes(Profile::Posix).contains(&[false, true]));
        assert_eq!(outcomes(Profile::Unordered).len(), 4);
    }
}
