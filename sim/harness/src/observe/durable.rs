//! The oracle of durability: a committed entry is on the durable bytes of a quorum, then and ever
//! after, whatever the members say.
//!
//! A log's start mark says up to which entry the durable state covers it: entries below the mark count
//! as held.

use std::collections::{BTreeMap, BTreeSet};

use mettle_scenarios::checks;
use mettle_scenarios::checks::Cases;

use super::disk_log::{EntryId, Log, Media};
#[cfg(madsim)]
use super::idle::Tail;
use super::promises::{LogEnd, LogState, Survived};
use super::raft::LastEntry;
use crate::member::Member;
use crate::system::LogReader;

/// How a fault damages a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Damage {
    /// Now, as a whole or in part.
    Once,
    /// Whatever is written from now on may not be there.
    FromNowOn,
}

/// A broken rule, in words.
pub(super) type Broken = Option<(&'static str, String)>;

/// Follows the logs of all members; by default of nobody, and so finds nothing.
#[derive(Debug, Default)]
pub struct Durable {
    reader: Option<LogReader>,
    logs: BTreeMap<Member, Log>,
    /// What was on disks before faults replaced or damaged them: that counts as held until the member takes part
    /// with a new log.
    lost: Vec<(Member, Log)>,
    /// Members whose disks a fault has made to lie: they count as holding everything.
    distrusted: BTreeSet<Member>,
    /// Members whose disks faults have damaged once.
    damaged: BTreeSet<Member>,
    /// Members that begin a new log, and have not taken part since.
    beginners: BTreeSet<Member>,
    /// Members that an operator has taken out of the cluster, or that do not vote yet.
    absent: BTreeSet<Member>,
    /// What is committed at each index, and how many disks were a quorum then.
    committed: BTreeMap<u64, (EntryId, usize)>,
    /// A log was read anew: it may have lost what was committed long ago.
    doubtful: bool,
    /// Found broken once; what follows from it says no more.
    broken: bool,
    /// How often a log was asked what it calls durable.
    pub(super) cases: Cases,
}

impl Durable {
    /// Follows the logs of `members` members.
    pub fn new(members: u32, reader: LogReader) -> Durable {
        let logs = Member::all(members).map(|member| (member, Log::new(reader))).collect();
        Durable { reader: Some(reader), logs, ..Durable::default() }
    }

    /// A fault is about to damage a member's disk: what the disk holds now was durable, and the
    /// server is not to blame when it is gone.
    pub(super) fn damage(&mut self, media: &dyn Media, member: Member, damage: Damage) {
        self.look(media);
        self.beginners.remove(&member);
        match damage {
            Damage::Once => {
                self.damaged.insert(member);
                let new = self.reader.map(Log::new);
                let log = new.and_then(|new| self.logs.insert(member, new));
                self.lost.extend(log.map(|log| (member, log)));
            }
            Damage::FromNowOn => {
                self.distrusted.insert(member);
            }
        }
    }

    /// The highest committed index so far; 0 for none.
    pub(super) fn last_committed(&self) -> u64 {
        self.committed.last_key_value().map_or(0, |(index, _)| *index)
    }

    /// Whether a member votes, has taken part with its present log, and holds a committed entry durably in that log.
    pub(super) fn has_caught_up(&mut self, media: &dyn Media, member: Member, index: u64) -> bool {
        let Some(&(entry, _)) = self.committed.get(&index) else { return false };
        !self.beginners.contains(&member)
            && !self.absent.contains(&member)
            && self.followed(media, member).is_some_and(|log| log.holds(index, entry))
    }

    /// All damage to a member's disk is repaired: the disk counts for exactly what it holds again.
    pub(super) fn repaired(&mut self, member: Member) {
        self.distrusted.remove(&member);
        self.damaged.remove(&member);
        self.lost.retain(|(of, _)| *of != member);
    }

    /// A member begins a new log.
    pub(super) fn begins_new_log(&mut self, member: Member) {
        self.beginners.insert(member);
    }

    /// A member takes part. If it does so with a new log, others count on what that one holds: the lost one counts no
    /// more, and what was committed has to be on a quorum of disks without it.
    pub(super) fn takes_part(&mut self, media: &dyn Media, member: Member) -> Broken {
        if !self.beginners.remove(&member) || self.broken {
            return None;
        }
        self.lost.retain(|(of, _)| *of != member);
        self.look(media);
        self.doubtful = true;
        let broken = self.recall();
        self.broken |= broken.is_some();
        broken
    }

    /// An operator is about to take a member out of the cluster, or has seen that a member votes.
    #[cfg(any(madsim, test))]
    pub(super) fn has_vote(&mut self, member: Member, has_vote: bool) {
        if has_vote {
            self.absent.remove(&member);
        } else {
            self.absent.insert(member);
        }
    }

    /// How many disks are a quorum of those that vote.
    fn quorum(&self) -> usize {
        self.logs.keys().filter(|member| !self.absent.contains(member)).count() / 2 + 1
    }

    /// Whether what a member's disk says is all that the member wrote.
    pub(super) fn trusts(&self, member: Member) -> bool {
        !self.distrusted.contains(&member)
    }

    /// Whether a member holds an entry, or held it before a fault took it.
    fn holds(&self, member: Member, index: u64, entry: EntryId) -> bool {
        let lost = self.lost.iter().filter(|(of, _)| *of == member).map(|(_, log)| log);
        self.distrusted.contains(&member)
            || self.logs.get(&member).into_iter().chain(lost).any(|log| log.holds(index, entry))
    }

    /// Reads what is new on all disks.
    pub(super) fn look(&mut self, media: &dyn Media) {
        for (member, log) in &mut self.logs {
            self.doubtful |= log.follow(media, *member);
        }
    }

    /// A member holds an entry to be committed.
    pub(super) fn committed(&mut self, media: &dyn Media, index: u64, entry: EntryId) -> Broken {
        if self.broken || self.committed.contains_key(&index) {
            return None;
        }
        let quorum = self.quorum();
        self.committed.insert(index, (entry, quorum));
        self.look(media);
        let broken = self.lacks(index, entry, quorum).or_else(|| self.recall());
        let broken = broken.or_else(|| self.premature());
        self.broken |= broken.is_some();
        broken
    }

    /// Whether a log calls a record durable that a power loss could still have torn.
    fn premature(&mut self) -> Broken {
        self.cases.add(
            checks::SYNC_BEFORE_DURABLE,
            self.logs.values().filter(|log| log.scan.last() > 0).count() as u64,
        );
        self.logs.iter().find_map(|(member, log)| {
            let record = log.scan.premature()?;
            let reason =
                format!("record {record} in the log of {member} calls its own write durable");
            Some((checks::SYNC_BEFORE_DURABLE, reason))
        })
    }

    /// Looks at all that was ever committed.
    pub(super) fn at_the_end(&mut self, media: &dyn Media) -> Broken {
        if self.broken {
            return None;
        }
        self.logs.values_mut().for_each(Log::doubt);
        self.look(media);
        self.doubtful = true;
        self.recall()
    }

    /// A member's log, with what is new on its disk.
    fn followed(&mut self, media: &dyn Media, member: Member) -> Option<&Log> {
        let log = self.logs.get_mut(&member)?;
        self.doubtful |= log.follow(media, member);
        Some(log)
    }

    /// What a member's log says durably, without a digest.
    pub(super) fn log_of(&mut self, media: &dyn Media, member: Member) -> Option<LogState> {
        self.followed(media, member).map(Log::end)
    }

    /// Where a member's log ends, unless a fault may have kept something from it.
    #[cfg(madsim)]
    pub(super) fn tail(&mut self, media: &dyn Media, member: Member) -> Option<Tail> {
        let trusts = self.trusts(member);
        self.followed(media, member)?.tail().filter(|_| trusts)
    }

    /// The last entry of a member's log, if the log has one and no fault has damaged the disk.
    pub(super) fn last_entry(&mut self, media: &dyn Media, member: Member) -> Option<LastEntry> {
        let is_damaged = self.is_damaged(member);
        self.followed(media, member)?.last_entry().filter(|_| !is_damaged)
    }

    /// Up to where a member's log durably calls entries committed, if the log tells and no fault has damaged the disk.
    pub(super) fn commit_of(&mut self, media: &dyn Media, member: Member) -> Option<u64> {
        let is_damaged = self.is_damaged(member);
        let scan = &self.followed(media, member)?.scan;
        scan.commit().map(|commit| commit.max(scan.start())).filter(|_| !is_damaged)
    }

    /// Whether a fault has damaged a member's log or replaced it.
    pub(super) fn is_damaged(&self, member: Member) -> bool {
        self.distrusted.contains(&member) || self.damaged.contains(&member)
    }

    /// The last committed entry of terms before `term`, if a member lacks it.
    pub(super) fn lacks_of_earlier_terms(&self, member: Member, term: u64) -> Option<u64> {
        let mut latest = self.committed.iter().rev();
        let (index, (entry, _)) = latest.find(|(_, (entry, _))| entry.term < term)?;
        (self.logs.contains_key(&member) && !self.holds(member, *index, *entry)).then_some(*index)
    }

    /// How many logs have an entry of a term or a later one, and how many are a quorum. A log whose last
    /// entry is not known counts.
    pub(super) fn sealed_in(&self, term: u64) -> (usize, usize) {
        let is_sealed = |member: Member, log: &Log| {
            self.is_damaged(member) || log.last_entry().is_none_or(|last| last.term >= term)
        };
        let sealed = self.logs.iter().filter(|(member, log)| is_sealed(**member, log)).count();
        (sealed, self.quorum())
    }

    /// Compares the logs of a follower and its leader after the entry `from`, up to an entry that the
    /// follower acknowledged. Returns up to where they are equal. Damaged disks say nothing.
    ///
    /// # Errors
    /// The first entry that differs.
    pub(super) fn compare(
        &mut self,
        media: &dyn Media,
        members: [Member; 2],
        end: LogEnd,
        from: u64,
    ) -> Result<u64, u64> {
        let [follower, leader] = members;
        for member in members {
            // The leader's log was read when it voted for itself, and only grows since.
            if let Some(log) = self.logs.get_mut(&member)
                && (member == follower || log.scan.last() < end.index)
            {
                self.doubtful |= log.follow(media, member);
            }
        }
        let (Some(own), Some(leaders)) = (self.logs.get(&follower), self.logs.get(&leader)) else {
            return Ok(from);
        };
        if members.iter().any(|member| self.is_damaged(*member)) {
            return Ok(from);
        }
        // A later leader may have cut either log.
        if own.scan.vote().0 != end.term || leaders.scan.vote().0 != end.term {
            return Ok(from);
        }
        let first = from.max(own.scan.start()).max(leaders.scan.start()) + 1;
        // What the leader sends may not be on its own disk yet.
        let last = end.index.min(own.scan.last()).min(leaders.scan.last());
        let differs = |index: &u64| own.scan.entry(*index) != leaders.scan.entry(*index);
        (first..=last).find(differs).map_or(Ok(last.max(from)), Err)
    }

    /// What the logs of all members said at the last look, without digests.
    pub(super) fn logs(&self) -> Vec<(Member, LogState)> {
        self.logs.iter().map(|(member, log)| (*member, log.end())).collect()
    }

    /// What a member would read from its log.
    pub(super) fn readable(&self, media: &dyn Media, member: Member) -> Option<Survived> {
        self.logs.get(&member)?;
        let (mut log, mut is_damaged) = (Log::new(self.reader?), false);
        media.readable_log(member, &mut |segments| {
            log.look(segments);
            let last = segments.last();
            is_damaged = last.is_some_and(|(number, _, bytes)| log.scan.is_damaged(*number, bytes));
        });
        Some(Survived { log: LogState { digest: log.scan.digest(), ..log.end() }, is_damaged })
    }

    /// A member applied an entry.
    pub(super) fn applied(&mut self, media: &dyn Media, member: Member, index: u64) -> Broken {
        let (entry, _) = *self.committed.get(&index)?;
        if self.broken || !self.logs.contains_key(&member) {
            return None;
        }
        if !self.holds(member, index, entry) {
            self.followed(media, member);
        }
        if self.holds(member, index, entry) {
            return None;
        }
        self.broken = true;
        let reason = format!("{member} applied entry {index}, which its disk could still lose");
        Some((checks::APPLIED_DURABLE, reason))
    }

    /// After a log was read anew: is everything committed still where it was?
    fn recall(&mut self) -> Broken {
        if !std::mem::take(&mut self.doubtful) {
            return None;
        }
        let behind = self.covered_by_a_quorum() + 1;
        let mut committed = self.committed.range(behind..);
        committed.find_map(|(index, (entry, quorum))| self.lacks(*index, *entry, *quorum))
    }

    /// Up to which entry the logs of a quorum say that the durable state covers it.
    fn covered_by_a_quorum(&self) -> u64 {
        let mut starts: Vec<u64> = self.logs.values().map(|log| log.scan.start()).collect();
        starts.sort_unstable_by(|one, other| other.cmp(one));
        starts.get(self.logs.len() / 2).copied().unwrap_or(0)
    }

    fn lacks(&self, index: u64, entry: EntryId, quorum: usize) -> Broken {
        let members = || self.logs.keys().copied();
        let holders = || members().filter(|member| self.holds(*member, index, entry));
        if self.logs.is_empty() || holders().take(quorum).count() == quorum {
            return None;
        }
        let holders: Vec<Member> = holders().collect();
        let on = match holders[..] {
            [] => "nobody's disk".to_owned(),
            [only] => format!("the disk of {only} alone"),
            _ => {
                let numbers: Vec<u32> = holders.iter().copied().map(u32::from).collect();
                format!("the disks of {numbers:?} alone")
            }
        };
        let reason = format!(
            "entry {index} of term {} is committed, and durable on {on}; a quorum is {quorum}",
            entry.term
        );
        Some((checks::COMMITTED_DURABLE, reason))
    }
}

// They write logs on a real disk, which is not there in the simulated world.
#[cfg(test)]
#[cfg(not(madsim))]
mod tests;
