//! Batches linearizable reads into `ReadIndex` rounds, and retries rounds that get no response.
//!
//! This module does no I/O. One round is in flight at a time, and a read joins the round that starts *after* it
//! arrived. Each retry uses a new context, which the random start value makes unique across restarts. A response to any
//! of a round's contexts completes it, since all were sent after its reads arrived. So retrying, with exponential
//! backoff, never invalidates a slow response.

use bytes::Bytes;

use super::event::{NodeError, ReadWaiter};
use crate::consensus::types::{Index, NodeId};
use crate::probe::{RaftEvent, raft_event};
use crate::{planted, probe};

/// The pending linearizable reads: waiting for the next round, in the current round, or waiting for the applier.
pub struct Reads {
    member: NodeId,
    attempt: u64,
    next: Vec<ReadWaiter>,
    round: Option<Round>,
    confirmed: Vec<(Index, Vec<ReadWaiter>)>,
    /// Total number of reads in `next`, `round` and `confirmed`.
    waiting: usize,
    waiting_max: usize,
    retry_ticks: u32,
    /// Who the leader was when the core last dropped a request. Retries wait for the next tick or a new leader.
    held: Option<NodeId>,
}

struct Round {
    /// The contexts of the requests still in flight, oldest first.
    contexts: Vec<Bytes>,
    waiters: Vec<ReadWaiter>,
    /// Ticks until the next retry.
    retry_in_ticks: u32,
    /// The current backoff in ticks; doubles with each request.
    last_retry_ticks: u32,
}

/// Maximum backoff, as a multiple of the initial retry delay.
const BACKOFF_FACTOR_MAX: u32 = 16;

impl Reads {
    /// Creates an empty set. `start` seeds the contexts and must be random. `retry_ticks` is the initial retry delay,
    /// and `waiting_max` the maximum number of pending reads.
    pub fn new(member: NodeId, start: u64, retry_ticks: u32, waiting_max: usize) -> Reads {
        Reads {
            member,
            attempt: start,
            next: vec![],
            round: None,
            confirmed: vec![],
            waiting: 0,
            waiting_max,
            retry_ticks,
            held: None,
        }
    }

    /// Queues a read for the next round, or rejects it if too many are pending.
    pub fn join(&mut self, waiter: ReadWaiter) {
        if self.waiting >= self.waiting_max {
            crate::at_limit!("bound-waiting-reads", true);
            let _ = waiter.send(Err(NodeError::TooManyRequests));
            return;
        }
        self.waiting += 1;
        if planted!("read_joins_earlier_round")
            && let Some(round) = &mut self.round
        {
            round.waiters.push(waiter);
            return;
        }
        self.next.push(waiter);
    }

    /// Returns the context for a `ReadIndex` request if a new round or a retry is due. `leader` is 0 if there is none.
    pub fn start(&mut self, leader: NodeId) -> Option<Bytes> {
        if self.held == Some(leader) {
            return None;
        }
        match &self.round {
            Some(round) if round.retry_in_ticks > 0 => return None,
            None if self.next.is_empty() => return None,
            _ => {}
        }
        let context = self.fresh_context();
        if self.round.is_none() {
            raft_event(|| RaftEvent::BeginsReads);
        }
        raft_event(|| RaftEvent::Seeks(&context[..]));
        let first = self.retry_ticks;
        let round = self.round.get_or_insert_with(|| Round {
            contexts: vec![],
            waiters: std::mem::take(&mut self.next),
            retry_in_ticks: 0,
            last_retry_ticks: first.div_ceil(2),
        });
        let doubled = (round.last_retry_ticks * 2).min(first * BACKOFF_FACTOR_MAX);
        round.retry_in_ticks = doubled;
        round.last_retry_ticks = doubled;
        if planted!("read_retry_drops_response") {
            round.retry_in_ticks = first;
            round.contexts.clear();
        }
        round.contexts.push(context.clone());
        Some(context)
    }

    /// Completes the current round with read index `index`. Contexts of earlier rounds are ignored.
    pub fn confirm(&mut self, context: &Bytes, index: Index) {
        if let Some(round) = self.round.take_if(|round| round.contexts.contains(context)) {
            if round.contexts.last() != Some(context) {
                probe!("read index answered for an earlier attempt");
            }
            self.confirmed.push((index, round.waiters));
            raft_event(|| RaftEvent::Finds(&context[..]));
        }
    }

    /// Handles a request that the core dropped under `leader`. If the round has no other request in flight, it retries
    /// at the next tick or when the leader changes.
    pub fn dropped(&mut self, context: &Bytes, leader: NodeId) {
        let Some(round) = &mut self.round else { return };
        round.contexts.retain(|asked| asked != context);
        if round.contexts.is_empty() {
            self.held = Some(leader);
            if planted!("read_waits_again_after_election") {
                return;
            }
            round.retry_in_ticks = 0;
            round.last_retry_ticks = self.retry_ticks.div_ceil(2);
        }
    }

    /// Requeues the reads whose read index exceeds `commit`, after a change of leader. The index may be that of an entry
    /// that never commits.
    pub(crate) fn retry_above(&mut self, commit: Index) {
        let open = self.confirmed.extract_if(.., |(index, _)| *index > commit);
        self.next.extend(open.flat_map(|(_, waiters)| waiters));
    }

    /// Completes the reads whose read index is at most `applied`.
    pub fn release(&mut self, applied: Index) {
        let applied = if planted!("read_one_entry_early") { applied + 1 } else { applied };
        let done = self.confirmed.extract_if(.., |(index, _)| *index <= applied);
        for waiter in done.flat_map(|(_, waiters)| waiters) {
            self.waiting -= 1;
            let _ = waiter.send(Ok(()));
        }
    }

    /// Advances the retry timer by one tick, and drops the reads whose callers have given up.
    pub fn tick(&mut self) {
        self.held = None;
        self.next.retain(|waiter| !waiter.is_closed());
        self.confirmed.retain_mut(|(_, waiters)| {
            waiters.retain(|waiter| !waiter.is_closed());
            !waiters.is_empty()
        });
        let confirmed: usize = self.confirmed.iter().map(|(_, waiters)| waiters.len()).sum();
        self.waiting = self.next.len() + confirmed;
        let Some(round) = &mut self.round else { return };
        round.waiters.retain(|waiter| !waiter.is_closed());
        self.waiting += round.waiters.len();
        round.retry_in_ticks = round.retry_in_ticks.saturating_sub(1);
        if round.waiters.is_empty() {
            probe!("read round abandoned by all its callers");
            self.round = None;
        } else if round.retry_in_ticks == 0 && !round.contexts.is_empty() {
            probe!("read index asked again");
        }
    }

    fn fresh_context(&mut self) -> Bytes {
        self.attempt = self.attempt.wrapping_add(1);
        let mut context = self.member.to_be_bytes().to_vec();
        context.extend(self.attempt.to_be_bytes());
        context.into()
    }
}

#[cfg(test)]
mod tests;
