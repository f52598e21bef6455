//! A member that does not lead passes questions about leases on. Questions that come together travel together.
//!
//! No question waits for the answer to an earlier one. Whoever gets no answer asks again.

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use tokio::sync::mpsc;

use super::Ask;
use crate::node::Handle;
use crate::peer::{LEASE_QUESTIONS_MAX, LeaseQuestion};

/// While so many questions are on their way, the next ones wait.
const UNDER_WAY_MAX: usize = 4096;

/// Works as long as the member.
pub(super) async fn run(node: Handle, mut asked: mpsc::Receiver<Ask>) {
    let (mut calls, mut under_way, mut asks) = (FuturesUnordered::new(), 0, Vec::new());
    loop {
        tokio::select! {
            biased;
            Some(count) = calls.next() => under_way -= count,
            count = asked.recv_many(&mut asks, LEASE_QUESTIONS_MAX), if under_way < UNDER_WAY_MAX => {
                if count == 0 {
                    return;
                }
                asks.retain(|ask| !ask.reply.is_closed());
                if !asks.is_empty() {
                    under_way += asks.len();
                    calls.push(pass_on(&node, std::mem::take(&mut asks)));
                }
            }
        }
    }
}

/// Asks the leader. Returns how many questions these were.
async fn pass_on(node: &Handle, asks: Vec<Ask>) -> usize {
    let questions = asks.iter().map(|ask| LeaseQuestion { id: ask.id, renews: ask.renews });
    let questions: Vec<LeaseQuestion> = questions.collect();
    let answers = node.shared().peers.ask_lessor(node.status().leader, &questions).await;
    for (ask, answer) in asks.into_iter().zip(answers.unwrap_or_default()) {
        if let Some(time) = answer {
            let _ = ask.reply.send(time);
        }
    }
    questions.len()
}
