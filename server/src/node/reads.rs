//! The rounds of ReadIndex: who waits for which, and when a round asks again.
//!
//! Plain bookkeeping without I/O. A read joins the round that starts *after* it arrived; one round is
//! under way at a time. A round that gets no answer asks again, each time with a context never used
//! before, by this process or (the random start) by one before it. An answer to any of its
//! contexts is good, since all of them were asked after its reads arrived; asking again, each time after a
//! longer wait, therefore never makes a slow answer worthless.

use bytes::Bytes;

use super::event::{NodeError, ReadWaiter};
use crate::consensus::types::{Index, NodeId};
use crate::probe::{Talk, talk};
use crate::{planted, probe};

/// Reads waiting for a round, in a round, or for the applier.
pub struct Reads {
    member: NodeId,
    attempt: u64,
    next: Vec<ReadWaiter>,
    round: Option<Round>,
    confirmed: Vec<(Index, Vec<ReadWaiter>)>,
    /// How many reads wait, in all three places.
    waiting: usize,
    waiting_max: usize,
    retry_ticks: u32,
    /// Who led when the core dropped a context: nobody is asked under the same leader before the next tick.
    held: Option<NodeId>,
}

struct Round {
    /// Contexts asked with and not dropped, the latest last.
    contexts: Vec<Bytes>,
    waiters: Vec<ReadWaiter>,
    /// Ticks until the round asks again.
    retry_in_ticks: u32,
    /// Ticks that the round waited the last time; doubles with each question.
    last_retry_ticks: u32,
}

/// A round asks again at the latest after this many times its first wait.
const RETRY_GROWS_MAX: u32 = 16;

impl Reads {
    /// `start` must be random; a round without an answer first asks again after `retry_ticks`. At most `waiting_max`
    /// reads wait.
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

    /// A caller arrives, and is refused when too many wait.
    pub fn join(&mut self, waiter: ReadWaiter) {
        if self.waiting >= self.waiting_max {
            let _ = waiter.send(Err(NodeError::TooManyRequests));
            return;
        }
        self.waiting += 1;
        match &mut self.round {
            Some(round) if planted!("M11") => round.waiters.push(waiter),
            _ => self.next.push(waiter),
        }
    }

    /// The context to ask the core with, when a round starts or asks again under this leader (0: nobody leads).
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
            talk(|| Talk::BeginsReads);
        }
        talk(|| Talk::Seeks(&context[..]));
        let first = self.retry_ticks;
        let round = self.round.get_or_insert_with(|| Round {
            contexts: vec![],
            waiters: std::mem::take(&mut self.next),
            retry_in_ticks: 0,
            last_retry_ticks: first.div_ceil(2),
        });
        let doubled = (round.last_retry_ticks * 2).min(first * RETRY_GROWS_MAX);
        round.retry_in_ticks = doubled;
        round.last_retry_ticks = doubled;
        if planted!("S10") {
            round.retry_in_ticks = first;
            round.contexts.clear();
        }
        round.contexts.push(context.clone());
        Some(context)
    }

    /// The core confirmed a context; other contexts than the current round's are of rounds long ended.
    pub fn confirm(&mut self, context: &Bytes, index: Index) {
        if let Some(round) = self.round.take_if(|round| round.contexts.contains(context)) {
            if round.contexts.last() != Some(context) {
                probe!("read index answered for an earlier attempt");
            }
            self.confirmed.push((index, round.waiters));
            talk(|| Talk::Finds(&context[..]));
        }
    }

    /// The core will not answer this context, which it dropped under this leader; a round with no other one asks
    /// again when another leads, or after a tick.
    pub fn dropped(&mut self, context: &Bytes, leader: NodeId) {
        let Some(round) = &mut self.round else { return };
        round.contexts.retain(|asked| asked != context);
        if round.contexts.is_empty() {
            self.held = Some(leader);
            if !planted!("M64") {
                round.retry_in_ticks = 0;
                round.last_retry_ticks = self.retry_ticks.div_ceil(2);
            }
        }
    }

    /// Everything up to `applied` is applied: those who waited for it are answered.
    pub fn release(&mut self, applied: Index) {
        let applied = applied + u64::from(planted!("M12"));
        let done = self.confirmed.extract_if(.., |(index, _)| *index <= applied);
        for waiter in done.flat_map(|(_, waiters)| waiters) {
            self.waiting -= 1;
            let _ = waiter.send(Ok(()));
        }
    }

    /// A tick passed. Callers that stopped waiting need no further round.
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
            probe!("read round left by all its callers");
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
