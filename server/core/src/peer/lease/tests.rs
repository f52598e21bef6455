//! Tests that lease requests work against current and older versions, and that no bit flip changes a result.

use std::cell::Cell;
use std::future::ready;

use bytes::Bytes;
use prost::Message as _;

use super::*;

const ASKED: [LeaseQuery; 3] = [
    LeaseQuery { id: 7, renews: true },
    LeaseQuery { id: -1, renews: true },
    LeaseQuery { id: 9, renews: false },
];

/// A fake lessor whose result echoes the query. Only positive lease ids exist.
fn found(LeaseQuery { id, renews }: LeaseQuery) -> Found {
    (id > 0).then(|| LeaseTime { granted: id, left: Duration::from_secs(renews.into()) })
}

fn leader(request: LeaseRequest) -> Result<LeaseResponse, Status> {
    let answers: Vec<_> = questions(&request)?.into_iter().map(found).map(Some).collect();
    answer(&request, &answers)
}

#[tokio::test]
async fn queries_are_batched_unless_the_leader_is_older() {
    for (is_earlier, expected_calls) in [(false, 1), (true, 1 + ASKED.len())] {
        let calls = Cell::new(0);
        let call = |request: LeaseRequest| {
            calls.set(calls.get() + 1);
            let questions = if is_earlier { Bytes::new() } else { request.questions.clone() };
            ready(leader(LeaseRequest { questions, ..request }))
        };
        assert_eq!(ask(&ASKED, call).await.unwrap(), ASKED.map(found).map(Some));
        assert_eq!(calls.get(), expected_calls);
    }
}

#[tokio::test]
async fn no_bit_flip_in_a_request_changes_a_result() {
    for bit in 0..8 * (2 + seal(&ASKED.to_vec()).len()) {
        let call = |request: LeaseRequest| {
            let mut bytes = request.encode_to_vec();
            if let Some(byte) = bytes.get_mut(bit / 8) {
                *byte ^= 1 << (bit % 8);
            }
            ready(LeaseRequest::decode(&bytes[..]).map_err(|_| damaged("call")).and_then(leader))
        };
        if let Ok(answers) = ask(&ASKED, call).await {
            assert_eq!(answers, ASKED.map(found).map(Some), "bit {bit}");
        }
    }
}

#[test]
fn queries_per_request_are_limited() {
    let taken = |id, count| {
        let sealed = seal(&vec![LeaseQuery { id, renews: true }; count]);
        questions(&LeaseRequest { questions: sealed.into(), ..LeaseRequest::default() })
    };
    assert!(taken(i64::MIN, LEASE_QUESTIONS_MAX).is_ok());
    assert_eq!(taken(1, LEASE_QUESTIONS_MAX + 1).unwrap_err().code(), tonic::Code::InvalidArgument);
}

#[tokio::test]
async fn a_reply_that_does_not_come_is_left_out() {
    let clock = crate::platform::real::platform(&std::env::temp_dir()).unwrap().clock;
    let ((_silent, slow), (reply, quick)) = (oneshot::channel(), oneshot::channel());
    reply.send(None).unwrap();
    assert_eq!(replies(&*clock, clock.now(), vec![slow, quick]).await, [None, Some(None)]);
}

#[tokio::test]
async fn a_dropped_query_does_not_cut_its_batch_short() {
    let clock = crate::platform::real::platform(&std::env::temp_dir()).unwrap().clock;
    let ((unsent, dropped), (reply, slow)) = (oneshot::channel(), oneshot::channel());
    drop(unsent);
    let lessor = async {
        clock.sleep(2 * BATCH_LINGER).await;
        reply.send(None).unwrap();
    };
    let (answers, ()) = tokio::join!(replies(&*clock, clock.now(), vec![dropped, slow]), lessor);
    assert_eq!(answers, [None, Some(None)]);
}

#[test]
fn a_batch_waits_for_a_second_round_within_the_request_timeout() {
    for round in [1, 52, 600].map(Duration::from_millis) {
        assert!(linger(round) > round);
    }
    for round in [900, 1800].map(Duration::from_millis) {
        assert!(round + linger(round) < REQUEST_TIMEOUT);
    }
}
