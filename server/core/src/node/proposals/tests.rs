//! Tests that proposals are resubmitted whenever they may have been lost, and rejected at the limits.

use tokio::sync::oneshot;

use super::*;
use crate::command::{Body, DeleteRangeRequest, Draft, Header, KeyRange};

type Answer = oneshot::Receiver<Result<Result<Applied, Rejected>, NodeError>>;

fn office(term: Term, leader: NodeId) -> Leadership {
    Leadership { term, leader }
}

const FIRST: ProposalId = ProposalId { member: 1, boot: 1, sequence: 1 };

fn join(proposals: &mut Proposals, bytes: usize) -> Answer {
    let (reply, answer) = oneshot::channel();
    let key = vec![0; bytes].into();
    let range = KeyRange { key, range_end: Bytes::new() };
    let body = Body::DeleteRange(DeleteRangeRequest { range, prev_kv: false });
    proposals.join(Proposal { draft: Draft::new(Header::of(ProposalId::default()), &body), reply });
    proposals.check_invariants();
    answer
}

fn taken(proposals: &mut Proposals, office: Leadership) -> Vec<u64> {
    let taken = proposals.take(office).into_iter().map(|(id, _)| id.sequence).collect();
    proposals.check_invariants();
    taken
}

#[test]
fn a_proposal_is_submitted_once_if_not_lost() {
    let mut proposals = Proposals::new(8, FIRST);
    let _first = join(&mut proposals, 10);
    assert_eq!(taken(&mut proposals, office(1, 2)), [1]);
    let _second = join(&mut proposals, 10);
    assert_eq!(taken(&mut proposals, office(1, 2)), [2]);
    assert!(taken(&mut proposals, office(1, 2)).is_empty());
}

#[test]
fn without_a_leader_they_wait_in_order() {
    let mut proposals = Proposals::new(8, FIRST);
    let _answers: Vec<Answer> = (1..=3).map(|_| join(&mut proposals, 1)).collect();
    assert!(taken(&mut proposals, office(1, 0)).is_empty());
    assert_eq!(taken(&mut proposals, office(2, 3)), [1, 2, 3]);
}

#[test]
fn a_new_term_or_leader_resubmits_all_proposals() {
    let mut proposals = Proposals::new(8, FIRST);
    let _answers: Vec<Answer> = (1..=2).map(|_| join(&mut proposals, 1)).collect();
    assert_eq!(taken(&mut proposals, office(1, 2)), [1, 2]);
    assert!(taken(&mut proposals, office(1, 0)).is_empty(), "there is no leader");
    assert!(taken(&mut proposals, office(1, 2)).is_empty(), "same term and leader as before");
    assert_eq!(taken(&mut proposals, office(2, 2)), [1, 2], "a new term may have lost them");
    assert_eq!(taken(&mut proposals, office(3, 1)), [1, 2]);
}

#[test]
fn a_broken_connection_resubmits_proposals_in_flight() {
    let mut proposals = Proposals::new(8, FIRST);
    let _answer = join(&mut proposals, 1);
    assert_eq!(taken(&mut proposals, office(1, 2)), [1]);
    proposals.link_broke(3);
    assert!(taken(&mut proposals, office(1, 2)).is_empty(), "member 3 is not the leader");
    proposals.link_broke(2);
    assert_eq!(taken(&mut proposals, office(1, 2)), [1]);
    proposals.refused(ProposalId { member: 1, boot: 1, sequence: 1 });
    assert_eq!(taken(&mut proposals, office(1, 2)), [1]);
}

#[test]
fn abandoned_proposals_are_dropped_and_others_complete() {
    let mut proposals = Proposals::new(8, FIRST);
    drop(join(&mut proposals, 7));
    let mut answer = join(&mut proposals, 7);
    proposals.tick();
    assert_eq!(taken(&mut proposals, office(1, 2)), [2]);
    let applied = Ok(Applied::Compact(4));
    proposals.answer(ProposalId { member: 1, boot: 1, sequence: 2 }, applied.clone());
    assert_eq!(answer.try_recv(), Ok(Ok(applied)));
    assert_eq!(proposals.bytes, 0);
}

#[test]
fn a_proposal_covered_by_a_snapshot_times_out() {
    let mut proposals = Proposals::new(8, FIRST);
    let mut past = join(&mut proposals, 1);
    let mut to_come = join(&mut proposals, 1);
    proposals.jumped(|id| id.sequence == 1);
    assert_eq!(past.try_recv(), Ok(Err(NodeError::Timeout)));
    assert!(to_come.try_recv().is_err(), "the later proposal must stay pending");
}

#[test]
fn too_many_bytes_are_refused_and_nothing_else() {
    let mut proposals = Proposals::new(8, FIRST);
    let mut fits = join(&mut proposals, PROPOSALS_BYTES_MAX - 100);
    let mut refused = join(&mut proposals, 100);
    assert_eq!(refused.try_recv(), Ok(Err(NodeError::TooManyRequests)));
    assert!(fits.try_recv().is_err(), "the proposal within the limit must stay pending");
    assert_eq!(taken(&mut proposals, office(1, 1)), [1]);
}

#[test]
fn a_proposal_beyond_the_window_is_rejected() {
    let mut proposals = Proposals::new(8, FIRST);
    assert!(proposals.take(office(1, 2)).is_empty());
    let _oldest = join(&mut proposals, 1);
    proposals.next.sequence = WINDOW;
    let mut last = join(&mut proposals, 1);
    assert!(last.try_recv().is_err(), "the last proposal in the window must stay pending");
    let mut beyond = join(&mut proposals, 1);
    assert_eq!(beyond.try_recv(), Ok(Err(NodeError::TooManyRequests)));
}

#[test]
fn a_rejected_proposal_leaves_no_sequence_gap() {
    let mut proposals = Proposals::new(1, FIRST);
    let _first = join(&mut proposals, 1);
    for _ in 0..5 {
        let mut refused = join(&mut proposals, 1);
        assert_eq!(refused.try_recv(), Ok(Err(NodeError::TooManyRequests)));
    }
    assert_eq!(taken(&mut proposals, office(1, 2)), [1]);
    let _second = join(&mut proposals, 1);
    assert_eq!(taken(&mut proposals, office(1, 2)), [2]);
}

#[test]
fn proposals_waiting_for_a_leader_are_limited() {
    let mut proposals = Proposals::new(2, FIRST);
    let _answers: Vec<Answer> = (1..=2).map(|_| join(&mut proposals, 1)).collect();
    let mut refused = join(&mut proposals, 1);
    assert_eq!(refused.try_recv(), Ok(Err(NodeError::TooManyRequests)));
    assert_eq!(taken(&mut proposals, office(1, 1)), [1, 2]);
    let mut answers: Vec<Answer> = (4..=9).map(|_| join(&mut proposals, 1)).collect();
    assert!(
        answers.iter_mut().all(|answer| answer.try_recv().is_err()),
        "the count limit applies only without a leader"
    );
}
