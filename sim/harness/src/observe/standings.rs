//! Where each member says that it stands, and what is new since the last time.

use std::collections::BTreeMap;

use mettle_reports::timeline::{Progress, RoleChange};
use mettle_server::probe::{Said, Standing};

use crate::member::Member;

/// Steps of a member's log that are closer together are one (ns).
const STEP_NS: u64 = 50_000_000;

/// What members said of themselves. Only runs that somebody looks at have any of it.
#[derive(Clone, Debug, Default)]
pub struct Standings {
    names: BTreeMap<u64, Member>,
    latest: BTreeMap<Member, Standing>,
    /// How often each member has started.
    lives: BTreeMap<Member, u32>,
    roles: Vec<RoleChange>,
    progress: Vec<Progress>,
    /// The place of each member's last step in `progress`.
    steps: BTreeMap<Member, usize>,
}

impl Standings {
    /// Learns the id under which a member is known in the cluster.
    pub fn name(&mut self, id: u64, member: Member) {
        self.names.insert(id, member);
    }

    /// The member that has an id.
    pub fn member(&self, id: u64) -> Option<Member> {
        self.names.get(&id).copied()
    }

    /// A member by its id: `m2`, or the id itself.
    pub fn called(&self, id: u64) -> String {
        match self.names.get(&id) {
            Some(member) => member.to_string(),
            None if id == 0 => "nobody".to_owned(),
            None => format!("{id:x}"),
        }
    }

    /// Where a member stood last.
    pub fn of(&self, member: Member) -> Option<&Standing> {
        self.latest.get(&member)
    }

    /// A member starts: it is nothing yet.
    pub fn starts(&mut self, member: Member) {
        self.latest.remove(&member);
        *self.lives.entry(member).or_default() += 1;
    }

    /// Takes the changes of roles so far.
    pub fn take_roles(&mut self) -> Vec<RoleChange> {
        std::mem::take(&mut self.roles)
    }

    /// Takes the steps of the members' logs so far.
    pub fn take_progress(&mut self) -> Vec<Progress> {
        self.steps.clear();
        std::mem::take(&mut self.progress)
    }

    /// A sentence with the members' names in place of their ids. An id is a word of 16 hex digits, so a system whose
    /// ids are 1, 2 and 3 keeps its terms and counts.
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

    /// A message in words: `m1→m3 t7 Append 41@7..+3 commit 40`, or `m3←m1 …` where it arrives.
    pub fn message(&self, member: Member, said: &Said<'_>) -> String {
        let Said { peer, is_sent, term, words } = said;
        let arrow = if *is_sent { '→' } else { '←' };
        format!("{member}{arrow}{} t{term} {words}", self.called(*peer))
    }

    /// A member stands here now; answers what is new, in words.
    pub fn stands(&mut self, now_ns: u64, member: Member, now: Standing) -> Vec<String> {
        let before = self.latest.get(&member).cloned().unwrap_or_default();
        let mut news = Vec::new();
        if (before.role, before.term, before.leader) != (now.role, now.term, now.leader) {
            self.roles.push(RoleChange {
                at_ns: now_ns,
                member: member.into(),
                role: now.role,
                term: now.term,
                leader: self.names.get(&now.leader).map_or(0, |leader| u32::from(*leader)),
                life: self.lives.get(&member).copied(),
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

    /// A member's log has come further, or was cut.
    fn step(&mut self, at_ns: u64, member: Member, now: &Standing) {
        let Standing { commit, durable, .. } = *now;
        let last = self.steps.get(&member).map(|place| &mut self.progress[*place]);
        if let Some(last) = last.filter(|last| at_ns - last.at_ns < STEP_NS) {
            (last.commit, last.durable) = (commit, durable);
            return;
        }
        self.steps.insert(member, self.progress.len());
        self.progress.push(Progress { at_ns, member: member.into(), commit, durable });
    }

    /// `follower in term 7 of m1`.
    fn role(&self, now: &Standing) -> String {
        let Standing { role, term, leader, .. } = now;
        match (*role, *leader) {
            ("follower", 0) => format!("{role} in term {term}, knows no leader"),
            ("follower", leader) => format!("{role} in term {term} of {}", self.called(leader)),
            _ => format!("{role} in term {term}"),
        }
    }
}

/// The entries after one up to another: `42`, `42..44`.
fn range(before: u64, last: u64) -> String {
    if last == before + 1 { last.to_string() } else { format!("{}..{last}", before + 1) }
}

#[cfg(test)]
mod tests {
    use super::*;

    const M1: Member = Member::new(1);
    const M2: Member = Member::new(2);

    fn named() -> Standings {
        let mut standings = Standings::default();
        standings.name(0xa1, M1);
        standings.name(0xa2, M2);
        standings
    }

    #[test]
    fn what_changed_is_said_once() {
        let mut standings = named();
        let follows = Standing { role: "follower", term: 7, leader: 0xa1, ..Standing::default() };
        assert_eq!(standings.stands(5, M2, follows.clone()), ["follower in term 7 of m1"]);
        assert!(standings.stands(6, M2, follows.clone()).is_empty());
        let further = Standing { commit: 44, applied: 1, revision: 2, ..follows.clone() };
        let news = ["commits 1..44", "applies 1, revision 2"];
        assert_eq!(standings.stands(7, M2, further), news);
        let leads = Standing { role: "leader", term: 8, leader: 0xa2, ..follows };
        assert_eq!(standings.stands(9, M2, leads), ["leader in term 8"]);
        let roles = standings.take_roles();
        assert_eq!(
            roles.iter().map(|role| (role.at_ns, role.leader)).collect::<Vec<_>>(),
            [(5, 1), (9, 2)]
        );
        standings.starts(M2);
        assert_eq!(standings.of(M2), None);
    }

    #[test]
    fn a_role_names_the_start_that_it_belongs_to() {
        let mut standings = named();
        let follows = Standing { role: "follower", term: 7, ..Standing::default() };
        standings.starts(M2);
        standings.stands(1, M2, follows.clone());
        // The second life ends before it says anything.
        standings.starts(M2);
        standings.starts(M2);
        standings.stands(2, M2, follows.clone());
        standings.stands(3, M1, follows);
        let lives: Vec<_> = standings.take_roles().iter().map(|role| role.life).collect();
        assert_eq!(lives, [Some(1), Some(3), None]);
    }

    #[test]
    fn steps_that_are_close_together_are_one() {
        let mut standings = named();
        for (at_ns, commit) in [(0, 1), (STEP_NS - 1, 2), (STEP_NS, 3), (STEP_NS + 5, 4)] {
            standings.stands(at_ns, M1, Standing { commit, durable: 9, ..Standing::default() });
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
        let mut small = Standings::default();
        small.name(1, Member::new(1));
        assert_eq!(small.named("m1 leads term 1 for 1000 ms"), "m1 leads term 1 for 1000 ms");
    }

    #[test]
    fn a_message_reads_from_the_member_that_tells_of_it() {
        let said = |is_sent| Said { peer: 0xa1, is_sent, term: 7, words: &"TimeoutNow" };
        assert_eq!(named().message(M2, &said(true)), "m2→m1 t7 TimeoutNow");
        assert_eq!(named().message(M2, &said(false)), "m2←m1 t7 TimeoutNow");
        assert_eq!((named().called(0), named().called(0xbb)), ("nobody".into(), "bb".into()));
    }
}
