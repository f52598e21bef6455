//! The durability oracle: checks that a committed entry is durable on a quorum of disks, and stays so.
//!
//! It decodes the disks' bytes and does not rely on what members report about them. A WAL's start index marks the
//! entries that the durable state file covers, so entries up to that index count as held.

use std::collections::{BTreeMap, BTreeSet};

use mettle_excuses::table;
use mettle_scenarios::checks;
use mettle_world::member::Member;

use crate::model::Model;
use crate::violation::{MaybeViolation, report_if};
use crate::wal::LogReader;
use crate::wal::log::LastEntry;
use crate::wal::log::Tail;
use crate::wal::log::{EntryId, Log, WalSource};
use crate::wal::log::{LogEnd, LogState, RecoverableLog};

/// How a fault damages a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Damage {
    /// The disk is damaged or replaced once, entirely or in part. Later writes are reliable.
    Once,
    /// Any write from now on may be lost or corrupted.
    FromNowOn,
}

/// Tracks the durable WAL of every member. The default value tracks none and reports nothing.
#[derive(Debug, Default)]
pub struct Durable {
    reader: Option<LogReader>,
    /// Counts the excuses.
    pub(crate) model: Model,
    logs: BTreeMap<Member, Log>,
    /// WALs as they were before a fault replaced or damaged them. Their entries count as held until the member takes
    /// part in Raft with a new WAL.
    lost: Vec<(Member, Log)>,
    /// Members whose disks are unreliable ([`Damage::FromNowOn`]). They count as holding every entry.
    distrusted: BTreeSet<Member>,
    /// Members whose disks had one-time damage ([`Damage::Once`]).
    damaged: BTreeSet<Member>,
    /// Members that have started a new WAL and have not yet taken part in Raft with it.
    rejoining: BTreeSet<Member>,
    /// Members that do not count toward quorums, because they were removed or are not yet voters.
    absent: BTreeSet<Member>,
    /// Members that never vote. Their copies of an entry do not make it durable.
    pub(crate) replicas: BTreeSet<Member>,
    /// The committed entry at each index, with the quorum size at the time of its commit.
    committed: BTreeMap<u64, (EntryId, usize)>,
    /// Whether a WAL was reread from the start, so that earlier commits must be checked again.
    needs_recheck: bool,
    /// Whether a violation was reported. Later ones would only be its consequences, and are suppressed.
    broken: bool,
    /// The cases of the check `SYNC_BEFORE_DURABLE` that are not yet counted.
    pub(crate) sync_cases: u64,
}

impl Durable {
    /// Creates a tracker for the WALs of `members` members.
    pub fn new(members: u32, reader: LogReader) -> Durable {
        let logs = Member::all(members).map(|member| (member, Log::new(reader))).collect();
        Durable { reader: Some(reader), logs, ..Durable::default() }
    }

    /// Records that a fault is about to damage a member's disk. Its current contents still count as durable, since the
    /// server is not responsible for their loss.
    pub(crate) fn damage(&mut self, media: &dyn WalSource, member: Member, damage: Damage) {
        self.look(media);
        self.rejoining.remove(&member);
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

    /// Returns the highest index committed so far, or 0.
    pub(crate) fn last_committed(&self) -> u64 {
        self.committed.last_key_value().map_or(0, |(index, _)| *index)
    }

    /// Returns whether a member is a voter, has taken part in Raft with its current WAL, and holds entry `index` in it.
    pub(crate) fn has_caught_up(
        &mut self,
        media: &dyn WalSource,
        member: Member,
        index: u64,
    ) -> bool {
        let Some(&(entry, _)) = self.committed.get(&index) else { return false };
        !self.rejoining.contains(&member)
            && !self.absent.contains(&member)
            && self.followed(media, member).is_some_and(|log| log.holds(index, entry))
    }

    /// Records that a member's disk is fully repaired. From now on only its actual contents count.
    pub(crate) fn repaired(&mut self, member: Member) {
        self.distrusted.remove(&member);
        self.damaged.remove(&member);
        self.lost.retain(|(of, _)| *of != member);
    }

    /// Records that a member has started a new WAL.
    pub(crate) fn begins_new_log(&mut self, member: Member) {
        self.rejoining.insert(member);
    }

    /// Records that a member takes part in Raft. If its WAL is new, peers now rely on it, so the lost WAL stops
    /// counting and every committed entry must be on a quorum without it.
    pub(crate) fn takes_part(&mut self, media: &dyn WalSource, member: Member) -> MaybeViolation {
        if !self.rejoining.remove(&member) || self.broken {
            return None;
        }
        self.lost.retain(|(of, _)| *of != member);
        self.look(media);
        self.needs_recheck = true;
        let broken = self.recheck();
        self.broken |= broken.is_some();
        broken
    }

    /// Records whether a member counts toward quorums: false just before its removal, true once it is a voter.
    #[cfg(any(madsim, test))]
    pub(crate) fn has_vote(&mut self, member: Member, has_vote: bool) {
        if has_vote {
            self.absent.remove(&member);
        } else {
            self.absent.insert(member);
            // A smaller cluster needs fewer copies of its old entries too.
            let most = self.quorum();
            self.committed.values_mut().for_each(|(_, quorum)| *quorum = most.min(*quorum));
        }
    }

    pub(crate) fn set_voters(&mut self, voters: &[Member]) {
        self.absent = self.voters().filter(|member| !voters.contains(member)).collect();
    }

    /// Forgets the previous epoch's entries.
    #[cfg(madsim)]
    pub(crate) fn begin_epoch(&mut self, voters: &[Member]) {
        (self.committed, self.lost, self.rejoining, self.broken) = Default::default();
        self.set_voters(voters);
    }

    /// Returns the quorum size of the current voters.
    fn quorum(&self) -> usize {
        self.voters().filter(|member| !self.absent.contains(member)).count() / 2 + 1
    }

    fn voters(&self) -> impl Iterator<Item = Member> {
        self.logs.keys().copied().filter(|member| !self.replicas.contains(member))
    }

    /// Returns whether a disk that loses or corrupts writes excuses that a member broke `rule`.
    pub(crate) fn excuses_unreliable(&self, member: Member, rule: &str) -> bool {
        self.model.excuses_now(
            &table::UNRELIABLE_DISK,
            self.distrusted.iter().copied(),
            member,
            rule,
        )
    }

    /// Returns whether damage of any kind excuses that a member broke `rule`.
    pub(crate) fn excuses_damage(&self, member: Member, rule: &str) -> bool {
        let damaged = self.distrusted.union(&self.damaged).copied();
        self.model.excuses_now(&table::DAMAGED_FILES, damaged, member, rule)
    }

    /// Returns whether a member holds an entry, or held it before a fault destroyed it.
    fn holds(&self, member: Member, index: u64, entry: EntryId) -> bool {
        let lost = self.lost.iter().filter(|(of, _)| *of == member).map(|(_, log)| log);
        self.logs.get(&member).into_iter().chain(lost).any(|log| log.holds(index, entry))
    }

    /// Reads the newly durable bytes of all WALs.
    pub(crate) fn look(&mut self, media: &dyn WalSource) {
        for (member, log) in &mut self.logs {
            self.needs_recheck |= log.follow(media, *member);
        }
    }

    /// Checks that an entry that a member reports as committed is durable on a quorum.
    pub(crate) fn committed(
        &mut self,
        media: &dyn WalSource,
        index: u64,
        entry: EntryId,
    ) -> MaybeViolation {
        if self.broken || self.committed.contains_key(&index) {
            return None;
        }
        let quorum = self.quorum();
        self.committed.insert(index, (entry, quorum));
        self.look(media);
        let broken = self.lacks(index, entry, quorum).or_else(|| self.recheck());
        let broken = broken.or_else(|| self.premature());
        self.broken |= broken.is_some();
        broken
    }

    /// Checks that no WAL record marks data as durable that a power loss could still have torn.
    fn premature(&mut self) -> MaybeViolation {
        let written = self.logs.values().filter(|log| log.scan.last() > 0).count();
        self.sync_cases += written as u64;
        self.logs.iter().find_map(|(member, log)| {
            let record = log.scan.premature()?;
            let reason =
                format!("record {record} in the WAL of {member} marks data from the same write as already durable");
            Some((checks::SYNC_BEFORE_DURABLE, reason))
        })
    }

    /// Checks that every entry ever committed is still durable on a quorum.
    pub(crate) fn at_the_end(&mut self, media: &dyn WalSource) -> MaybeViolation {
        if self.broken {
            return None;
        }
        self.logs.values_mut().for_each(Log::doubt);
        self.look(media);
        self.needs_recheck = true;
        self.recheck()
    }

    /// Returns a member's WAL after reading its newly durable bytes.
    fn followed(&mut self, media: &dyn WalSource, member: Member) -> Option<&Log> {
        let log = self.logs.get_mut(&member)?;
        self.needs_recheck |= log.follow(media, member);
        Some(log)
    }

    /// Returns the durable hard state and index range of a member's WAL, without a digest.
    pub(crate) fn log_of(&mut self, media: &dyn WalSource, member: Member) -> Option<LogState> {
        self.followed(media, member).map(Log::end)
    }

    /// Returns the end of a member's WAL, unless its disk is unreliable.
    pub(crate) fn tail(&mut self, media: &dyn WalSource, member: Member) -> Option<Tail> {
        let tail = self.followed(media, member)?.tail();
        tail.filter(|_| !self.excuses_unreliable(member, checks::IDLE_SEALED))
    }

    /// Returns the last entry of a member's WAL, unless the WAL is empty or a fault has damaged the disk.
    pub(crate) fn last_entry(
        &mut self,
        media: &dyn WalSource,
        member: Member,
    ) -> Option<LastEntry> {
        let last = self.followed(media, member)?.last_entry();
        last.filter(|_| !self.excuses_damage(member, checks::LOG_UP_TO_DATE))
    }

    /// Returns the term that is durable on a member's disk, or `None` if it is unknown or the disk is damaged.
    #[cfg(madsim)]
    pub(crate) fn term_of(&mut self, media: &dyn WalSource, member: Member) -> Option<u64> {
        let log = self.log_of(media, member).filter(|_| !self.is_damaged(member))?;
        if log.last == 0 {
            return Some(log.term);
        }
        // Recovery also reads a term from the state file. That term is at most the last WAL entry's term, so the result
        // is unknown if the WAL has no entry.
        self.last_entry(media, member).map(|last| last.term.max(log.term))
    }

    /// Returns the commit index that is durable in a member's WAL, unless it has none or a fault has damaged the disk.
    pub(crate) fn commit_of(&mut self, media: &dyn WalSource, member: Member) -> Option<u64> {
        let scan = &self.followed(media, member)?.scan;
        let commit = scan.commit()?.max(scan.start());
        (!self.excuses_damage(member, checks::CONFIG_DURABLE)).then_some(commit)
    }

    /// Returns whether a fault has damaged or replaced a member's WAL.
    pub(crate) fn is_damaged(&self, member: Member) -> bool {
        self.distrusted.contains(&member) || self.damaged.contains(&member)
    }

    /// Returns the index of the last committed entry from before `term`, if the member lacks it.
    pub(crate) fn lacks_of_earlier_terms(&self, member: Member, term: u64) -> Option<u64> {
        let mut latest = self.committed.iter().rev();
        let (index, (entry, _)) = latest.find(|(_, (entry, _))| entry.term < term)?;
        let lacks = self.logs.contains_key(&member) && !self.holds(member, *index, *entry);
        (lacks && !self.excuses_unreliable(member, checks::LEADER_COMPLETE)).then_some(*index)
    }

    /// Returns the number of WALs that have an entry of `term` or later, and the quorum size. A WAL whose last entry is
    /// unknown is counted.
    pub(crate) fn sealed_in(&self, term: u64) -> (usize, usize) {
        let is_sealed = |member: Member, log: &Log| {
            log.last_entry().is_none_or(|last| last.term >= term)
                || self.excuses_damage(member, checks::OWN_TERM_COMMITS)
        };
        let sealed = self.voters().filter(|it| is_sealed(*it, &self.logs[it])).count();
        (sealed, self.quorum())
    }

    /// Compares a follower's WAL with its leader's, from after index `from` up to the acknowledged index. Returns the
    /// index up to which they are known to match. Damaged disks are not compared.
    ///
    /// # Errors
    /// Returns the index of the first entry that differs.
    pub(crate) fn compare(
        &mut self,
        media: &dyn WalSource,
        members: [Member; 2],
        end: LogEnd,
        from: u64,
    ) -> Result<u64, u64> {
        let [follower, leader] = members;
        self.followed(media, follower);
        // The leader's WAL was read when it voted for itself and has only grown since, so reread it only if it is too
        // short.
        if self.logs.get(&leader).is_some_and(|log| log.scan.last() < end.index) {
            self.followed(media, leader);
        }
        let (Some(own), Some(leaders)) = (self.logs.get(&follower), self.logs.get(&leader)) else {
            return Ok(from);
        };
        if members.iter().any(|member| self.excuses_damage(*member, checks::LOGS_MATCH)) {
            return Ok(from);
        }
        // The leader of a later term may have truncated either log.
        if own.scan.vote().0 != end.term || leaders.scan.vote().0 != end.term {
            return Ok(from);
        }
        let first = from.max(own.scan.start()).max(leaders.scan.start()) + 1;
        // The leader may send entries before they are on its own disk.
        let last = end.index.min(own.scan.last()).min(leaders.scan.last());
        let differs = |index: &u64| own.scan.entry(*index) != leaders.scan.entry(*index);
        (first..=last).find(differs).map_or(Ok(last.max(from)), Err)
    }

    /// Returns what a member would recover from its WAL now, including bytes that are only in the page cache.
    pub(crate) fn readable(&self, media: &dyn WalSource, member: Member) -> Option<RecoverableLog> {
        self.logs.get(&member)?;
        let (mut log, mut is_damaged) = (Log::new(self.reader?), false);
        media.readable_log(member, &mut |segments| {
            log.look(segments);
            let last = segments.last();
            is_damaged = last.is_some_and(|(number, _, bytes)| log.scan.is_damaged(*number, bytes));
        });
        Some(RecoverableLog {
            log: LogState { digest: log.scan.digest(), ..log.end() },
            is_damaged,
        })
    }

    /// Checks that an entry that a member applied is durable on its own disk.
    pub(crate) fn applied(
        &mut self,
        media: &dyn WalSource,
        member: Member,
        index: u64,
    ) -> MaybeViolation {
        let (entry, _) = *self.committed.get(&index)?;
        if self.broken || !self.logs.contains_key(&member) {
            return None;
        }
        if !self.holds(member, index, entry) {
            self.followed(media, member);
        }
        self.broken = !self.holds(member, index, entry)
            && !self.excuses_unreliable(member, checks::APPLIED_DURABLE);
        report_if(self.broken, checks::APPLIED_DURABLE, || {
            format!("{member} applied entry {index} before it was durable on its own disk")
        })
    }

    /// Checks all committed entries again if a WAL was reread from the start.
    fn recheck(&mut self) -> MaybeViolation {
        if !std::mem::take(&mut self.needs_recheck) {
            return None;
        }
        let behind = self.covered_by_a_quorum() + 1;
        let mut committed = self.committed.range(behind..);
        committed.find_map(|(index, (entry, quorum))| self.lacks(*index, *entry, *quorum))
    }

    /// Returns the highest index that the durable state files of a quorum cover, according to their WALs.
    fn covered_by_a_quorum(&self) -> u64 {
        let mut starts: Vec<u64> = self.voters().map(|it| self.logs[&it].scan.start()).collect();
        starts.sort_unstable_by(|one, other| other.cmp(one));
        starts.get(starts.len() / 2).copied().unwrap_or(0)
    }

    fn lacks(&self, index: u64, entry: EntryId, quorum: usize) -> MaybeViolation {
        let holds = |member: &Member| self.holds(*member, index, entry);
        if self.logs.is_empty() || self.voters().filter(holds).take(quorum).count() == quorum {
            return None;
        }
        let counts =
            |it: &Member| holds(it) || self.excuses_unreliable(*it, checks::COMMITTED_DURABLE);
        let holders: Vec<Member> = self.voters().filter(counts).collect();
        if holders.len() >= quorum {
            return None;
        }
        let on = match holders[..] {
            [] => "on no disk".to_owned(),
            [only] => format!("only on the disk of {only}"),
            _ => {
                let names: Vec<String> = holders.iter().map(ToString::to_string).collect();
                format!("only on the disks of {}", names.join(", "))
            }
        };
        let reason = format!(
            "entry {index} of term {} is committed, but is durable {on}; a quorum is {quorum}",
            entry.term
        );
        Some((checks::COMMITTED_DURABLE, reason))
    }
}

#[cfg(test)]
mod tests;
