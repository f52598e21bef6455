//! Forwards lease requests from a follower to the leader, in batches.
//!
//! Batches are pipelined, so no request waits for an earlier response. Callers retry requests that get no response.

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use tokio::sync::mpsc;

use super::LessorRequest;
use crate::limits::RELAYED_MAX;
use crate::node::Handle;
use crate::peer::{LEASE_QUESTIONS_MAX, LeaseQuery};

/// Forwards lease requests until the member stops.
pub(super) async fn run(node: Handle, asked: mpsc::Receiver<LessorRequest>) {
    relay(asked, |asks| forward(&node, asks)).await;
}

/// Runs `call` concurrently on each batch of queued requests. Its future must return the size of the batch.
async fn relay<F: Future<Output = usize>>(
    mut asked: mpsc::Receiver<LessorRequest>,
    call: impl Fn(Vec<LessorRequest>) -> F,
) {
    let (mut calls, mut under_way, mut asks) = (FuturesUnordered::new(), 0, Vec::new());
    loop {
        let has_room = under_way < crate::threshold!(RELAYED_MAX, 64);
        crate::at_limit!("RELAYED_MAX", !has_room);
        tokio::select! {
            biased;
            Some(count) = calls.next() => under_way -= count,
            count = asked.recv_many(&mut asks, crate::threshold!(LEASE_QUESTIONS_MAX, 32)), if has_room => {
                if count == 0 {
                    return;
                }
                asks.retain(|ask| !ask.reply.is_closed());
                if !asks.is_empty() {
                    under_way += asks.len();
                    calls.push(call(std::mem::take(&mut asks)));
                }
            }
        }
    }
}

/// Sends one batch to the leader and delivers the responses. Returns the size of the batch.
async fn forward(node: &Handle, asks: Vec<LessorRequest>) -> usize {
    let questions = asks.iter().map(|ask| LeaseQuery { id: ask.id, renews: ask.renews });
    let questions: Vec<LeaseQuery> = questions.collect();
    let answers = node.shared().peers.ask_lessor(node.status().leader, &questions).await;
    for (ask, answer) in asks.into_iter().zip(answers.unwrap_or_default()) {
        if let Some(time) = answer {
            let _ = ask.reply.send(time);
        }
    }
    questions.len()
}

#[cfg(test)]
#[cfg(not(madsim))]
mod tests {
    use std::cell::Cell;
    use std::pin::pin;

    use futures_util::FutureExt as _;
    use tokio::sync::{Notify, oneshot};

    use super::*;

    #[test]
    fn requests_over_the_limit_wait_for_a_response() {
        let (questions, asked) = mpsc::channel(RELAYED_MAX + 1);
        let ask = |id: usize| {
            let (reply, answer) = oneshot::channel();
            questions.try_send(LessorRequest { id: id as i64, renews: true, reply }).unwrap();
            answer
        };
        let _waiting: Vec<_> = (0..=RELAYED_MAX).map(ask).collect();
        let (sent, answered) = (Cell::new(0), Notify::new());
        let mut relay = pin!(relay(asked, |asks| {
            sent.set(sent.get() + asks.len());
            answered.notified().map(move |()| asks.len())
        }));
        assert!(relay.as_mut().now_or_never().is_none());
        assert_eq!(sent.get(), RELAYED_MAX);
        answered.notify_one();
        assert!(relay.now_or_never().is_none());
        assert_eq!(sent.get(), RELAYED_MAX + 1);
    }
}
