//! Tracks each member's reported status, and turns changes into trace lines and timeline records.

pub(crate) mod history;
#[cfg(any(madsim, test))]
pub(crate) mod messages;
mod polled;
#[cfg_attr(not(madsim), allow(dead_code, reason = "only simulated runs use it"))]
pub(crate) mod replaced;
#[cfg(any(madsim, test))]
pub(crate) mod states;

use std::collections::BTreeMap;

use mettle_platform::hook::{MemberStatus, TracedMessage};
use mettle_reports::timeline::{Progress, RoleChange};
use mettle_world::member::Member;

pub use polled::{is_polled, status_of};
pub use replaced::{NEW_STATE, Replaced};

/// Changes of a member's commit or durable index within this interval are merged into one timeline record (ns).
const STEP_NS: u64 = 50_000_000;

/// The members' ids and reported statuses. Statuses are recorded only in traced runs.
#[derive(Clone, Debug, Default)]
pub struct StatusTracker {
    names: BTreeMap<u64, Member>,
    latest: BTreeMap<Member, MemberStatus>,
    /// Each member's boot number.
    pub(crate) boots: BTreeMap<Member, u32>,
    roles: Vec<RoleChange>,
    progress: Vec<Progress>,
    /// The index of each member's last record in `progress`.
    steps: BTreeMap<Member, usize>,
}

impl StatusTracker {
    /// Registers a member's Raft id.
    pub fn name(&mut self, id: u64, member: Member) {
        self.names.insert(id, member);
    }

    /// Returns the member with this Raft id.
    pub fn member(&self, id: u64) -> Option<Member> {
        self.names.get(&id).copied()
    }

    /// Returns a display name for a Raft id: `m2` for a known member, `none` for 0, and otherwise the id in hex.
    pub fn called(&self, id: u64) -> String {
        match self.names.get(&id) {
            Some(member) => member.to_string(),
            None if id == 0 => "none".to_owned(),
            None => format!("{id:x}"),
        }
    }

    /// Returns the last status that a member reported since it started.
    pub fn of(&self, member: Member) -> Option<&MemberStatus> {
        self.latest.get(&member)
    }

    /// Records that a member is starting, and clears its status.
    pub fn starts(&mut self, member: Member) {
        self.latest.remove(&member);
        *self.boots.entry(member).or_default() += 1;
    }

    /// Takes the role changes recorded so far.
    pub fn take_roles(&mut self) -> Vec<RoleChange> {
        std::mem::take(&mut self.roles)
    }

    /// Takes the changes of commit and durable index recorded so far.
    pub fn take_progress(&mut self) -> Vec<Progress> {
        self.steps.clear();
        std::mem::take(&mut self.progress)
    }

    /// Replaces the member ids in `sentence` with member names. Only tokens of 16 hex digits are replaced, so that
    /// terms and counts are not mistaken for ids in a system whose ids are 1, 2 and 3.
    pub fn named(&self, sentence: &str) -> String {
        let is_separator = |c: char| !c.is_ascii_alphanumeric();
        let name = |piece: &str| {
            let (word, separator) = piece.split_at(piece.trim_end_matches(is_separator).len());
            match u64::from_str_radix(word, 16) {
                Ok(id) if word.len() == 16 && (id == 0 || self.names.contains_key(&id)) => {
                    self.called(id) + separator
                }
                _ => piece.to_owned(),
            }
        };
        sentence.split_inclusive(is_separator).map(name).collect()
    }

    /// Formats a message for the trace: `m1→m3 t7 Append 41@7..+3 commit 40` when sent, `m3←m1 …` when received.
    pub fn message(&self, member: Member, said: &TracedMessage<'_>) -> String {
        let TracedMessage { peer, is_sent, term, words } = said;
        let arrow = if *is_sent { '→' } else { '←' };
        format!("{member}{arrow}{} t{term} {words}", self.called(*peer))
    }

    /// Records a member's current status, and returns a trace line for each change.
    pub fn update(&mut self, now_ns: u64, member: Member, now: MemberStatus) -> Vec<String> {
        let before = self.latest.get(&member).cloned().unwrap_or_default();
        let mut news = Vec::new();
        if (before.role, before.term, before.leader) != (now.role, now.term, now.leader) {
            self.roles.push(RoleChange {
                at_ns: now_ns,
                member: member.into(),
                role: now.role,
                term: now.term,
                leader: self.names.get(&now.leader).map_or(0, |leader| u32::from(*leader)),
                life: self.boots.get(&member).copied(),
            });
            news.push(self.role(&now));
        }
        if now.commit > before.commit {
            news.push(format!("commits {}", range(before.commit, now.commit)));
        }
        if now.applied > before.applied {
            let applied = range(before.applied, now.applied);
            news.push(format!("applies {applied}, revision {}", now.revision));
        }
        if (before.commit, before.durable) != (now.commit, now.durable) {
            self.step(now_ns, member, &now);
        }
        self.latest.insert(member, now);
        news
    }

    /// Records a change of a member's commit or durable index.
    fn step(&mut self, at_ns: u64, member: Member, now: &MemberStatus) {
        let MemberStatus { commit, durable, .. } = *now;
        let last = self.steps.get(&member).map(|place| &mut self.progress[*place]);
        if let Some(last) = last.filter(|last| at_ns - last.at_ns < STEP_NS) {
            (last.commit, last.durable) = (commit, durable);
            return;
        }
        self.steps.insert(member, self.progress.len());
        self.progress.push(Progress { at_ns, member: member.into(), commit, durable });
    }

    /// Formats a member's role, such as `follower in term 7 of m1`.
    fn role(&self, now: &MemberStatus) -> String {
        let MemberStatus { role, term, leader, .. } = now;
        match (*role, *leader) {
            ("follower", 0) => format!("{role} in term {term}, knows no leader"),
            ("follower", leader) => format!("{role} in term {term} of {}", self.called(leader)),
            _ => format!("{role} in term {term}"),
        }
    }
}

/// Formats the indexes after `before` up to `last`, such as `42` or `42..44`.
fn range(before: u64, last: u64) -> String {
    if last == before + 1 { last.to_string() } else { format!("{}..{last}", before + 1) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{M1, M2};

    fn named() -> StatusTracker {
        let mut standings = StatusTracker::default();
        standings.name(0xa1, M1);
        standings.name(0xa2, M2);
        standings
    }

    #[test]
    fn each_change_is_reported_once() {
        let mut standings = named();
        let follows =
            MemberStatus { role: "follower", term: 7, leader: 0xa1, ..MemberStatus::default() };
        assert_eq!(standings.update(5, M2, follows.clone()), ["follower in term 7 of m1"]);
        assert!(standings.update(6, M2, follows.clone()).is_empty());
        let further = MemberStatus { commit: 44, applied: 1, revision: 2, ..follows.clone() };
        let news = ["commits 1..44", "applies 1, revision 2"];
        assert_eq!(standings.update(7, M2, further), news);
        let leads = MemberStatus { role: "leader", term: 8, leader: 0xa2, ..follows };
        assert_eq!(standings.update(9, M2, leads), ["leader in term 8"]);
        let roles = standings.take_roles();
        assert_eq!(
            roles.iter().map(|role| (role.at_ns, role.leader)).collect::<Vec<_>>(),
            [(5, 1), (9, 2)]
        );
        standings.starts(M2);
        assert_eq!(standings.of(M2), None);
    }

    #[test]
    fn a_role_change_names_its_incarnation() {
        let mut standings = named();
        let follows = MemberStatus { role: "follower", term: 7, ..MemberStatus::default() };
        standings.starts(M2);
        standings.update(1, M2, follows.clone());
        // The second incarnation exits before it reports a status.
        standings.starts(M2);
        standings.starts(M2);
        standings.update(2, M2, follows.clone());
        standings.update(3, M1, follows);
        let boots: Vec<_> = standings.take_roles().iter().map(|role| role.life).collect();
        assert_eq!(boots, [Some(1), Some(3), None]);
    }

    #[test]
    fn steps_that_are_close_together_are_one() {
        let mut standings = named();
        for (at_ns, commit) in [(0, 1), (STEP_NS - 1, 2), (STEP_NS, 3), (STEP_NS + 5, 4)] {
            let status = MemberStatus { commit, durable: 9, ..MemberStatus::default() };
            standings.update(at_ns, M1, status);
        }
        let progress = standings.take_progress();
        let steps: Vec<(u64, u64)> =
            progress.iter().map(|step| (step.at_ns, step.commit)).collect();
        assert_eq!(steps, [(0, 2), (STEP_NS, 4)]);
    }

    #[test]
    fn a_sentence_has_names_for_ids() {
        let voted = format!("m1 voted for {:016x}, and for {:016x}", 0xa1, 0xa2);
        assert_eq!(named().named(&voted), "m1 voted for m1, and for m2");
        let mut small = StatusTracker::default();
        small.name(1, Member::new(1));
        assert_eq!(small.named("m1 leads term 1 for 1000 ms"), "m1 leads term 1 for 1000 ms");
    }

    #[test]
    fn a_message_starts_with_the_reporting_member() {
        let said = |is_sent| TracedMessage { peer: 0xa1, is_sent, term: 7, words: &"TimeoutNow" };
        assert_eq!(named().message(M2, &said(true)), "m2→m1 t7 TimeoutNow");
        assert_eq!(named().message(M2, &said(false)), "m2←m1 t7 TimeoutNow");
        assert_eq!((named().called(0), named().called(0xbb)), ("none".into(), "bb".into()));
    }
}
