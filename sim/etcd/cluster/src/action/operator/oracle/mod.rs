//! The operator's oracle: predicts what each member does after an action, and whether a change is accepted.
//!
//! It is written from `docs/mettled/operations.md`, `docs/design/recovery.md` and `docs/mettled/topologies.md`, and shares no code with
//! the server. A prediction holds while no fault is active.

#![cfg_attr(not(madsim), allow(dead_code, reason = "only simulated runs use it"))]

mod rows;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use mettle_observe::model::Role;
use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;

pub(crate) use rows::Row;
#[cfg(madsim)]
pub(crate) use rows::{Expected, NEEDS_OPERATOR};

/// A waiting member repeats its reason every 10 s. This allows for a slow round of queries (ns).
pub(crate) const REMINDER_NS: u64 = 15 * SECOND;

/// Returns the time within which a prediction must come true: restarts, silent peers, a rejoin and split votes (ns).
pub(crate) fn limit_ns(election_ns: u64) -> u64 {
    10 * SECOND + 20 * election_ns
}

/// What a machine's data directory holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Directory {
    Intact,
    /// Nothing, and its member has never run.
    New,
    Wiped,
    WalLost,
    StateLost,
    /// An old copy, which a running peer can detect, or a copy that its member detects.
    OldCopy,
    /// A copy of the only voter's latest files, which it detects by their times of creation.
    CopyOfOnlyVoter,
    /// A cluster of its own, because it was wiped and its flags name no peer. It has never held a write.
    Alone,
    /// The same after a write, perhaps with the id of the cluster that lists it.
    WrittenAlone {
        has_same_id: bool,
    },
    /// A cluster of its own from a backup, perhaps with the id of the cluster that lists it.
    RestoredAlone {
        has_same_id: bool,
    },
    /// A cluster of its own that has recorded a contradiction under its cluster id.
    InConflict,
    Removed,
    /// Its learner was forced. It needs no vote, so it takes that for a conflict.
    RemovedOnlyVoter,
    /// It was notified of a removal that the cluster has since lost.
    Readmitted,
    OfAnotherMember,
    OfAnotherRole,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Node {
    pub(crate) role: Role,
    pub(crate) is_voter: bool,
    pub(crate) is_running: bool,
    pub(crate) directory: Directory,
    /// Members with different numbers are forked. The cluster that lists a lone member has 0.
    pub(crate) history: u8,
}

impl Node {
    pub(crate) fn stopped(role: Role, is_voter: bool, directory: Directory) -> Node {
        Node { role, is_voter, is_running: false, directory, history: 0 }
    }

    pub(crate) fn is_data_voter(self) -> bool {
        self.is_voter && self.role == Role::Data
    }

    pub(crate) fn is_alone(self) -> bool {
        use Directory::{Alone, InConflict, RestoredAlone, WrittenAlone};
        matches!(self.directory, Alone | WrittenAlone { .. } | RestoredAlone { .. } | InConflict)
    }
}

/// The machines of one member list, and those removed from it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Situation {
    pub(crate) nodes: BTreeMap<Member, Node>,
    /// The member that has `--force-new-cluster`, and has not applied it.
    pub(crate) forced: Option<Member>,
    /// A member that lacks writes which all running members have.
    pub(crate) behind: Option<Member>,
    /// The members have `--found-with-quorum`.
    pub(crate) founds_with_quorum: bool,
}

impl Situation {
    pub(crate) fn select(&self, is_wanted: impl Fn(Node) -> bool) -> Vec<Member> {
        self.nodes.iter().filter(|(_, it)| is_wanted(**it)).map(|(member, _)| *member).collect()
    }

    pub(crate) fn voters(&self) -> usize {
        self.select(|it| it.is_voter).len()
    }

    pub(crate) fn quorum(&self) -> usize {
        self.voters() / 2 + 1
    }

    /// Counts the running voters of a history.
    fn running(&self, history: u8, is_wanted: impl Fn(Node) -> bool) -> usize {
        self.select(|it| it.is_voter && it.is_running && it.history == history && is_wanted(it))
            .len()
    }

    /// Applies the rule for a new voter's first start.
    fn first_start(&self, history: u8) -> Option<Row> {
        let empty = self.running(history, |it| it.directory == Directory::New);
        let intact = self.running(history, |it| it.directory == Directory::Intact);
        let founders = if self.founds_with_quorum { self.quorum() } else { self.voters() };
        let has_witnesses = intact > 0 && empty + intact + self.quorum() > self.voters() + 1;
        (empty >= founders || has_witnesses).then_some(Row::FirstStart)
    }

    /// Returns whether a history elects a leader, or `None` if that depends on how much of the log is left.
    pub(crate) fn has_leader(&self, history: u8) -> Option<bool> {
        use Directory::{Intact, New, OldCopy, StateLost};
        let with = |kinds: &[Directory]| self.running(history, |it| kinds.contains(&it.directory));
        let new = self.first_start(history).map_or(0, |_| with(&[New]));
        if with(&[Intact, StateLost]) + new < self.quorum()
            && with(&[Intact, StateLost, OldCopy]) < self.voters()
        {
            return Some(false);
        }
        // A lost state needs a source that has applied up to the start of its WAL. Without a leader no source catches
        // up, and a stopped member may be the only one that is far enough.
        let needs_repair = with(&[StateLost]) > 0 && with(&[Intact]) + new < self.quorum();
        let is_stopped_source = |it: &Node| {
            it.is_data_voter() && !it.is_running && it.history == history && it.directory == Intact
        };
        if needs_repair && self.nodes.values().any(is_stopped_source) {
            return None;
        }
        let source = if self.nodes.values().all(|it| it.directory == New) { New } else { Intact };
        let copies = self.running(history, |it| it.role == Role::Data && it.directory == source);
        (copies > 0).then_some(true)
    }

    /// Predicts a force of an intact member. Peers that lost their leader must have had the time to notice.
    fn predict_force(&self, member: Member, history: u8) -> Option<Row> {
        let mut others = self.clone();
        others.nodes.get_mut(&member)?.is_running = false;
        let intact = others.running(history, |it| it.directory == Directory::Intact);
        if intact >= self.quorum() || others.has_leader(history)? {
            return Some(Row::ForcedBesideQuorum);
        }
        let has_witness =
            self.behind == Some(member) && !others.select(|it| it.is_running).is_empty();
        Some(if has_witness { Row::ForcedBesideWrites } else { Row::Forced })
    }

    /// Returns whether all other members can tell a voter that they are no quorum without it.
    fn is_beyond_repair(&self, member: Member) -> bool {
        let responds = |it: Node| it.is_running && it.directory == Directory::Intact;
        self.nodes[&member].is_voter
            && self.voters() <= self.quorum()
            && self.select(|it| !responds(it)) == [member]
    }

    /// Returns the row that applies to a running member, unless the manual leaves the result open.
    pub(crate) fn predict(&self, member: Member) -> Option<Row> {
        use Directory as D;
        let node = *self.nodes.get(&member).filter(|it| it.is_running)?;
        // A member that refuses the flag is in no quorum.
        if let Some(forced) = self.forced.filter(|forced| *forced != member)
            && self.predict(forced).is_some_and(|row| row != Row::Forced)
        {
            let mut rest = Situation { forced: None, ..self.clone() };
            rest.nodes.get_mut(&forced)?.is_running = false;
            return rest.predict(member);
        }
        let history = if node.is_alone() { 0 } else { node.history };
        let intact = self.running(history, |it| it.directory == D::Intact);
        if self.forced == Some(member) {
            return match node.directory {
                D::WalLost => Some(Row::ForcedWithoutWal),
                D::Intact => self.predict_force(member, history),
                D::Removed => self.has_leader(history)?.then_some(Row::ForcedBesideQuorum),
                _ => None,
            };
        }
        let is_forked = self.nodes.values().any(|it| it.history != history && !it.is_alone());
        let (with_leader, without) = match node.directory {
            D::Intact if is_forked => (Row::Forked, Row::ForkedWaits),
            D::Intact if node.is_voter && self.voters() == 1 => return Some(Row::OnlyVoter),
            D::Intact => (Row::Intact, Row::NoQuorum),
            D::New if node.is_voter => {
                (self.first_start(history).unwrap_or(Row::NoWitnesses), Row::NoWitnesses)
            }
            D::New => (Row::FirstStart, Row::NoWitnesses),
            D::Wiped => (Row::Wiped, Row::WipedWaits),
            D::WalLost if self.is_beyond_repair(member) => return Some(Row::WalLostForGood),
            D::WalLost => (Row::WalLost, Row::WalLostWaits),
            D::StateLost => (Row::StateLost, Row::StateLostWaits),
            D::OldCopy if intact >= self.quorum() => (Row::OldCopy, Row::OldCopyWaits),
            D::OldCopy => (Row::OldCopyResumes, Row::OldCopyWaits),
            D::CopyOfOnlyVoter => return Some(Row::CopiedOnlyVoter),
            D::Alone | D::WrittenAlone { .. } if self.select(|it| it.is_running) == [member] => {
                return Some(Row::Unreached);
            }
            D::Alone => (Row::Superseded, Row::SupersededWaits),
            D::WrittenAlone { has_same_id: true } => return Some(Row::Contradicted),
            D::WrittenAlone { has_same_id: false } => return Some(Row::IgnoresOtherId),
            D::InConflict => return Some(Row::InConflict),
            // The members that a restore replaced count only with a leader.
            D::RestoredAlone { has_same_id: true } => (Row::Rival, Row::RestoredAlone),
            D::RestoredAlone { has_same_id: false } => return Some(Row::RestoredAlone),
            D::Removed => return (intact > 0).then_some(Row::Removed),
            D::RemovedOnlyVoter => return (intact > 0).then_some(Row::Contradicted),
            D::Readmitted => (Row::Readmitted, Row::Removed),
            D::OfAnotherMember => return Some(Row::WrongMachine),
            D::OfAnotherRole => return Some(Row::WrongRole),
        };
        Some(if self.has_leader(history)? { with_leader } else { without })
    }

    /// Predicts `member add` in a cluster that has a leader.
    pub(crate) fn predict_add(&self, is_strict: bool) -> Row {
        let keeps_quorum = 2 * self.running(0, |_| true) > self.voters() + 1;
        if !is_strict || self.voters() == 1 || keeps_quorum {
            Row::Add
        } else {
            Row::AddCostsQuorum
        }
    }

    /// Predicts `member remove` in a cluster that has a leader.
    pub(crate) fn predict_remove(&self, member: Member, is_strict: bool) -> Row {
        let mut after = self.clone();
        after.nodes.remove(&member);
        if after.running(0, Node::is_data_voter) == 0 {
            Row::RemoveLastCopy
        } else if is_strict && after.running(0, |_| true) < after.quorum() {
            Row::RemoveCostsQuorum
        } else {
            Row::Remove
        }
    }
}
