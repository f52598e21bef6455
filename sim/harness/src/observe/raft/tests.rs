//! Tests of the Raft safety checks on three members with toy logs.

use mettle_scenarios::checks;

use super::*;
use crate::observe::disk_log::{EntryId, Segment};
use crate::system::DurableLog;

/// Decodes a toy log: one byte for the member's current term, then two bytes per entry for its term and payload.
#[derive(Debug, Default)]
struct Plain {
    own_term: u64,
    entries: Vec<(u64, u32)>,
}

impl DurableLog for Plain {
    fn read(&mut self, _number: u64, bytes: &[u8]) {
        let [own_term, entries @ ..] = bytes else { return };
        self.own_term = u64::from(*own_term);
        let entries = entries.chunks_exact(2);
        self.entries = entries.map(|entry| (u64::from(entry[0]), u32::from(entry[1]))).collect();
    }

    fn segment(&self) -> Option<u64> {
        None
    }

    fn start(&self) -> u64 {
        0
    }

    fn last(&self) -> u64 {
        self.entries.len() as u64
    }

    fn vote(&self) -> (u64, u64) {
        (self.own_term, 0)
    }

    fn digest(&self) -> u32 {
        0
    }

    fn entry(&self, index: u64) -> Option<(u64, u32)> {
        self.entries.get(index.checked_sub(1)? as usize).copied()
    }
}

/// The logs of three members, in the format that `Plain` decodes.
struct Logs([&'static [u8]; 3]);

impl WalSource for Logs {
    fn log_version(&self, _member: Member) -> u64 {
        1
    }

    fn log(&self, member: Member, see: &mut dyn FnMut(&[Segment<'_>])) {
        see(&[(1, 1, self.0[member.index()])]);
    }

    fn readable_log(&self, member: Member, see: &mut dyn FnMut(&[Segment<'_>])) {
        self.log(member, see);
    }
}

const M1: Member = Member::new(1);
const M2: Member = Member::new(2);

fn durable() -> Durable {
    Durable::new(3, || Box::<Plain>::default())
}

fn rules(broken: Vec<MaybeViolation>) -> Vec<&'static str> {
    broken.into_iter().flatten().map(|(rule, _)| rule).collect()
}

/// Elects m1 in term 4 with its own vote and m2's, and returns the checks that fail.
fn elected(logs: &Logs, committed: &[(u64, EntryId)]) -> Vec<&'static str> {
    let (mut durable, mut raft) = (durable(), Raft::default());
    for (index, entry) in committed {
        assert_eq!(durable.committed(logs, *index, *entry), None);
    }
    let vote = Vote { term: 4, candidate: 77 };
    raft.voted(M1, vote, &mut durable, logs);
    raft.voted(M2, vote, &mut durable, logs);
    rules(raft.elected(M1, 4, &durable))
}

#[test]
fn the_log_of_the_elected_is_as_up_to_date_as_those_of_its_voters() {
    let longer = Logs([&[4, 1, 7, 2, 7], &[4, 1, 7], &[4]]);
    assert_eq!(elected(&longer, &[]), Vec::<&str>::new());
    let shorter = Logs([&[4, 1, 7], &[4, 1, 7, 1, 7], &[4]]);
    assert_eq!(elected(&shorter, &[]), [checks::LOG_UP_TO_DATE]);
    let older = Logs([&[4, 1, 7, 1, 7, 1, 7], &[4, 1, 7, 2, 7], &[4]]);
    assert_eq!(elected(&older, &[]), [checks::LOG_UP_TO_DATE], "longer, but of an earlier term");
}

#[test]
fn the_elected_holds_what_is_committed() {
    let entry = EntryId { term: 2, crc: 7 };
    let lacks = Logs([&[4, 1, 7, 3, 7], &[4, 1, 7, 2, 7], &[3, 1, 7, 2, 7]]);
    assert_eq!(elected(&lacks, &[(2, entry)]), [checks::LEADER_COMPLETE]);
    let holds = Logs([&[4, 1, 7, 2, 7], &[4, 1, 7, 2, 7], &[3]]);
    assert_eq!(elected(&holds, &[(2, entry)]), Vec::<&str>::new());
}

#[test]
fn a_follower_acknowledges_what_its_leader_has() {
    let acknowledged = |logs: &Logs, index| {
        let end = LogEnd { term: 4, index };
        let broken = Raft::default().acknowledged(M2, end, M1, &mut durable(), logs);
        broken.map(|(rule, _)| rule)
    };
    let differs = Logs([&[4, 1, 7, 3, 7, 4, 7], &[4, 1, 7, 2, 7, 4, 7], &[]]);
    assert_eq!(acknowledged(&differs, 1), None);
    assert_eq!(
        acknowledged(&differs, 3),
        Some(checks::LOGS_MATCH),
        "entry 3 is equal, entry 2 is not"
    );
    let later = Logs([&[4, 1, 7, 3, 7], &[5, 1, 7, 5, 7], &[]]);
    assert_eq!(acknowledged(&later, 2), None, "the leader of term 5 overwrote entry 2");
    let on_its_way = Logs([&[4, 1, 7], &[4, 1, 7, 4, 7], &[]]);
    assert_eq!(acknowledged(&on_its_way, 2), None, "the leader is still writing entry 2");
}

#[test]
fn an_earlier_terms_entry_commits_through_a_current_one() {
    let committed = |logs: Logs| {
        let mut durable = durable();
        durable.look(&logs);
        let broken = Raft::committed_earlier(LastEntry { term: 2, index: 1 }, 4, &durable);
        broken.map(|(rule, _)| rule)
    };
    assert_eq!(
        committed(Logs([&[4, 2, 7, 4, 7], &[4, 2, 7], &[4, 3, 7]])),
        Some(checks::OWN_TERM_COMMITS)
    );
    assert_eq!(committed(Logs([&[4, 2, 7, 4, 7], &[4, 2, 7, 4, 7], &[4, 3, 7]])), None);
}
