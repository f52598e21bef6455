//! Tests that a read completes only through a round that started after it, and is rejected at the limit.

use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;

use super::*;

fn waiter() -> (ReadWaiter, oneshot::Receiver<Result<(), NodeError>>) {
    oneshot::channel()
}

#[test]
fn a_read_waits_for_a_round_that_began_after_it() {
    let mut reads = Reads::new(1, 0, 5, 8);
    let (first, mut first_answer) = waiter();
    reads.join(first);
    let round_1 = reads.start(1).expect("a read waits");
    let (second, mut second_answer) = waiter();
    reads.join(second);
    assert_eq!(reads.start(1), None, "one round at a time");
    reads.confirm(&round_1, 7);
    reads.release(7);
    assert_eq!(first_answer.try_recv(), Ok(Ok(())));
    assert!(second_answer.try_recv().is_err(), "the second read came after round 1 began");
    let round_2 = reads.start(1).expect("the second read waits");
    assert_ne!(round_1, round_2);
}

#[test]
fn a_slow_response_is_valid_after_a_retry() {
    let mut reads = Reads::new(1, 0, 2, 8);
    let (caller, mut answer) = waiter();
    reads.join(caller);
    let first = reads.start(1).expect("a read waits");
    reads.tick();
    assert_eq!(reads.start(1), None, "the retry is not due yet");
    reads.tick();
    let again = reads.start(1).expect("the retry is due");
    assert_ne!(first, again, "a context is used once");
    let (late, mut late_answer) = waiter();
    reads.join(late);
    reads.confirm(&first, 9);
    reads.release(8);
    assert!(answer.try_recv().is_err(), "index 9 is not applied yet");
    reads.release(9);
    assert_eq!(answer.try_recv(), Ok(Ok(())));
    assert!(late_answer.try_recv().is_err(), "the late read arrived after both requests");
    reads.confirm(&again, 9);
    reads.release(9);
    assert!(late_answer.try_recv().is_err(), "the context belongs to a finished round");
}

#[test]
fn a_round_waits_longer_each_time() {
    let mut reads = Reads::new(1, 0, 2, 8);
    let (caller, _answer) = waiter();
    reads.join(caller);
    reads.start(1).expect("a read waits");
    let mut waits = vec![];
    for _ in 0..3 {
        let mut ticks = 0;
        while reads.start(1).is_none() {
            reads.tick();
            ticks += 1;
        }
        waits.push(ticks);
    }
    assert_eq!(waits, [2, 4, 8]);
}

#[test]
fn a_dropped_request_is_retried_after_a_tick() {
    let mut reads = Reads::new(1, 0, 5, 8);
    let (caller, mut answer) = waiter();
    reads.join(caller);
    let dropped = reads.start(1).expect("a read waits");
    reads.dropped(&dropped, 0);
    assert_eq!(reads.start(0), None, "no retry before the next tick");
    let dropped = reads.start(2).expect("a new leader triggers a retry");
    reads.dropped(&dropped, 2);
    assert_eq!(reads.start(2), None, "no retry before the next tick");
    reads.tick();
    let again = reads.start(2).expect("the read still waits");
    reads.confirm(&again, 1);
    reads.release(1);
    assert_eq!(answer.try_recv(), Ok(Ok(())));
}

#[test]
fn callers_that_left_are_forgotten_while_nothing_is_applied() {
    let mut reads = Reads::new(1, 0, 5, 8);
    for _ in 0..3 {
        let (caller, answer) = waiter();
        reads.join(caller);
        let context = reads.start(1).expect("a read waits");
        reads.confirm(&context, 7);
        drop(answer);
    }
    assert_eq!(reads.confirmed.len(), 3);
    reads.tick();
    assert!(reads.confirmed.is_empty());
}

#[test]
fn callers_that_left_start_no_round() {
    let mut reads = Reads::new(1, 0, 1, 8);
    let (caller, answer) = waiter();
    reads.join(caller);
    reads.start(1).expect("a read waits");
    drop(answer);
    reads.tick();
    assert_eq!(reads.start(1), None);
}

#[test]
fn a_read_is_refused_while_too_many_wait() {
    let mut reads = Reads::new(1, 0, 5, 3);
    let join = |reads: &mut Reads| {
        let (caller, answer) = waiter();
        reads.join(caller);
        answer
    };
    let (refused, waits) = (Ok(Err(NodeError::TooManyRequests)), Err(TryRecvError::Empty));
    let mut confirmed = join(&mut reads);
    let context = reads.start(1).expect("a read waits");
    reads.confirm(&context, 7);
    let _in_round = join(&mut reads);
    reads.start(1).expect("a read waits");
    let next = join(&mut reads);
    assert_eq!(join(&mut reads).try_recv(), refused);
    reads.tick();
    assert_eq!(join(&mut reads).try_recv(), refused, "all three reads are still pending");
    reads.release(7);
    assert_eq!(confirmed.try_recv(), Ok(Ok(())));
    let mut later = join(&mut reads);
    assert_eq!(later.try_recv(), waits, "a completed read frees a slot");
    assert_eq!(join(&mut reads).try_recv(), refused);
    drop(next);
    reads.tick();
    assert_eq!(join(&mut reads).try_recv(), waits, "an abandoned read frees a slot");
}

#[test]
fn a_read_above_the_commit_index_is_retried_under_the_next_leader() {
    let mut reads = Reads::new(1, 0, 5, 8);
    let (caller, mut answer) = waiter();
    reads.join(caller);
    let first = reads.start(1).expect("a read waits");
    reads.confirm(&first, 9);
    reads.retry_above(9);
    assert_eq!(reads.start(2), None, "entry 9 is committed, so the index stays valid");
    reads.retry_above(6);
    let again = reads.start(2).expect("the read is retried");
    reads.confirm(&again, 7);
    reads.release(7);
    assert_eq!(answer.try_recv(), Ok(Ok(())));
}
