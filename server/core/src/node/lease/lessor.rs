//! The lessor: tracks lease deadlines on the leader, and proposes to expire the leases that are due.
//!
//! A new leader does not know when leases were last renewed. It gives each lease its full TTL, or the remaining TTL of
//! its last checkpoint (`LeaseNote`), plus one election timeout. A renewal is acknowledged only after a quorum has
//! confirmed the leader, and an expiry carries the leader's term, so a deposed leader can neither renew nor expire.
//!
//! Renewals bypass the log, which can be slow under write load. The exception is a lease with an expiry or a
//! checkpoint that would still take effect after the renewal.
//!
//! Renewals are served from the store. While the applier is stalled, as when redb is defragmented, no lease can be
//! renewed, so all deadlines are extended by the length of the stall.
//!
//! # Source
//! etcd `lease/lessor.go`: the extension on promotion, the scan twice a second, the checkpoints every five minutes.

mod deadlines;
mod forwarding;
mod requests;
mod tracking;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use tokio::sync::{mpsc, oneshot};

use crate::command::{LeaseExpire, LeaseNote, LeaseVersion, Proposable};
use crate::consensus::types::Term;
use crate::mvcc::Lease;
use crate::node::timeout_window::timeout_window;
use crate::node::{Fatal, Handle};
use crate::peer::LeaseTime;
use crate::platform::BoxFuture;
use crate::{planted, probe};
use deadlines::Deadlines;

/// Interval between scans for expired leases.
const SCAN_INTERVAL: Duration = Duration::from_millis(500);
/// Maximum number of expiry proposals in flight.
const EXPIRIES_MAX: usize = 500;
/// Maximum number of leases per checkpoint, which makes an entry of about 200 KB.
const CHECKPOINT_LEASES_MAX: usize = 10_000;
/// Maximum number of lessor messages handled in one batch.
const BATCH_MAX: usize = 1024;

/// A message to the lessor.
#[derive(Debug)]
pub enum LessorMessage {
    /// The lease with this id was just granted, so its TTL starts now.
    Granted(i64),
    /// A keep-alive or time-to-live request.
    Asked(LessorRequest),
}

/// A keep-alive or time-to-live request. It is dropped without a reply if this member is not the leader.
#[derive(Debug)]
pub struct LessorRequest {
    /// The lease id.
    pub id: i64,
    /// Whether to reset the lease to its full TTL.
    pub renews: bool,
    /// Receives the lease's TTL, or `None` if the lease does not exist.
    pub reply: oneshot::Sender<Option<LeaseTime>>,
}

/// Runs the lessor and the forwarding of lease requests until the member stops.
///
/// # Errors
/// None.
pub fn run(
    node: Handle,
    messages: mpsc::Receiver<LessorMessage>,
    for_the_leader: mpsc::Receiver<LessorRequest>,
) -> BoxFuture<'static, Result<(), Fatal>> {
    Box::pin(async move {
        tokio::select! {
            biased;
            () = track_deadlines(node.clone(), messages) => Ok(()),
            () = forwarding::run(node, for_the_leader) => Ok(()),
        }
    })
}

async fn track_deadlines(node: Handle, mut messages: mpsc::Receiver<LessorMessage>) {
    let clock = node.platform().clock.clone();
    let mut lessor = Lessor {
        noted_at: clock.now(),
        node,
        term: 0,
        deadlines: Deadlines::default(),
        ending: BTreeMap::new(),
        unsure: BTreeMap::new(),
        proposals: 0,
        proposed: FuturesUnordered::new(),
        confirmed: FuturesUnordered::new(),
        renewed: BTreeSet::new(),
        inherited: 0,
        looked_up: BTreeMap::new(),
        last_round: (clock.now(), false),
        progress: ApplierProgress {
            applied: 0,
            is_behind: false,
            moved_at: clock.now(),
            given_until: clock.now(),
        },
    };
    let mut heard = Vec::new();
    let mut scan = clock.sleep(SCAN_INTERVAL);
    loop {
        if lessor.confirmed.is_empty() {
            lessor.renewed.clear();
            lessor.handle_messages(std::mem::take(&mut heard));
        }
        tokio::select! {
            biased;
            Some(done) = lessor.proposed.next() => lessor.on_outcome(done),
            Some((is_confirmed, asks)) = lessor.confirmed.next() => {
                lessor.last_round.1 = is_confirmed;
                if is_confirmed {
                    lessor.answer(asks);
                } else {
                    probe!("lessor is not confirmed as the leader");
                }
            }
            () = &mut scan => {
                // Drain the queue first: a renewal that has already arrived must prevent the expiry.
                while heard.len() < crate::threshold!(BATCH_MAX, 32) && let Ok(message) = messages.try_recv() {
                    heard.push(message);
                }
                lessor.scan();
                if !lessor.is_stalled() {
                    lessor.expire_due(&heard);
                }
                lessor.checkpoint();
                scan.as_mut().reset(clock.now() + SCAN_INTERVAL);
            }
            // Requests that arrive during a `ReadIndex` round are batched into the next one.
            taken = messages.recv_many(&mut heard, crate::threshold!(BATCH_MAX, 32)), if lessor.confirmed.is_empty() => {
                if taken == 0 {
                    return;
                }
            }
        }
    }
}

struct Lessor {
    node: Handle,
    /// The term for which `deadlines` is valid; 0 if this member is not the leader.
    term: Term,
    deadlines: Deadlines,
    /// Leases with an expiry in flight, each with that proposal's number.
    ending: BTreeMap<i64, u64>,
    /// Leases with a proposed expiry or checkpoint whose outcome is unknown, each with the number of the last such
    /// proposal.
    unsure: BTreeMap<i64, u64>,
    noted_at: Instant,
    /// Number of proposals made so far.
    proposals: u64,
    proposed: FuturesUnordered<BoxFuture<'static, Done>>,
    /// Requests waiting for a `ReadIndex` round. Each future yields whether a quorum confirmed the leader.
    confirmed: FuturesUnordered<BoxFuture<'static, (bool, Vec<LessorRequest>)>>,
    /// Leases with a renewal in `confirmed`. May also contain some whose renewal has completed.
    renewed: BTreeSet<i64>,
    /// Only for planted bug X4: the applied index when this member became the leader.
    inherited: u64,
    /// Only for planted bug X6: each lease as it was before its renewal started to wait for the log.
    looked_up: BTreeMap<i64, Lease>,
    /// Only for planted bug M69: when the last `ReadIndex` round started, and whether it succeeded.
    last_round: (Instant, bool),
    progress: ApplierProgress,
}

/// The applier's progress at the last scan.
struct ApplierProgress {
    applied: u64,
    /// Whether the commit index was ahead of the applied index.
    is_behind: bool,
    /// Time of the last scan at which the applier had progressed or was idle.
    moved_at: Instant,
    /// The time up to which deadlines have already been extended for applier stalls.
    given_until: Instant,
}

/// The outcome of an expiry or checkpoint proposal.
struct Done {
    number: u64,
    ids: Vec<i64>,
    /// `false` if the proposal failed without a result, so it may still be applied.
    is_known: bool,
    /// Renewals that were waiting for the proposal.
    asks: Vec<LessorRequest>,
}

impl Lessor {
    /// Proposes to expire the leases that are due. A failed expiry is retried at the next scan.
    fn expire_due(&mut self, heard: &[LessorMessage]) {
        let (now, term, store) = (self.node.platform().clock.now(), self.term, self.node.store());
        if planted!("no_expiry_after_snapshot") && store.installed() > 0 {
            return;
        }
        let due = self.deadlines.due(now);
        let asks = heard.iter().filter_map(|message| match message {
            LessorMessage::Asked(ask) if ask.renews => Some(ask.id),
            LessorMessage::Asked(_) | LessorMessage::Granted(_) => None,
        });
        let asked: BTreeSet<i64> = asks.collect();
        let is_asked = |id: &i64| asked.contains(id) || self.renewed.contains(id);
        let due = due.filter(|(id, _)| !self.ending.contains_key(id) && !is_asked(id));
        // The id may have been reused by a new grant.
        let as_known = |id: i64, known: u64| store.lease(id).filter(|lease| lease.granted == known);
        let seen = due.filter_map(|(id, end)| Some((id, as_known(id, end.granted)?.mark())));
        let seen: Vec<_> = seen.take(EXPIRIES_MAX.saturating_sub(self.ending.len())).collect();
        for &(id, mark) in &seen {
            probe!("lease expired");
            let expired = (id, mark);
            let expired = if planted!("expiry_batch_names_last_lease") {
                seen[seen.len() - 1]
            } else {
                expired
            };
            let expire = LeaseExpire { id: expired.0, seen: expired.1, term };
            self.propose(expire, vec![id], Vec::new());
            self.ending.insert(id, self.proposals);
        }
    }

    /// Checkpoints the remaining TTL of long leases. Otherwise the next leader uses the full TTL, which is safe.
    fn checkpoint(&mut self) {
        let now = self.node.platform().clock.now();
        let note_after = self.node.config().limits.note_after;
        if self.term == 0 || now < self.noted_at + note_after {
            return;
        }
        self.noted_at = now;
        let (term, store) = (self.term, self.node.store());
        let mut remaining: Vec<(i64, LeaseVersion, i64)> = Vec::new();
        for (id, end) in self.deadlines.all() {
            if planted!("inherited_lease_not_checkpointed") && end.granted <= self.inherited {
                continue;
            }
            let left = end.at.saturating_duration_since(now);
            if left > note_after
                && let Some(lease) = store.lease(id).filter(|lease| lease.granted == end.granted)
            {
                // Round up: the next leader's extension may be less than a second.
                remaining.push((id, lease.mark(), left.as_nanos().div_ceil(1_000_000_000) as i64));
            }
        }
        for remaining in
            remaining.chunks(crate::threshold!(CHECKPOINT_LEASES_MAX, 1)).map(<[_]>::to_vec)
        {
            let ids = remaining.iter().map(|(id, ..)| *id).collect();
            self.propose(LeaseNote { remaining, term }, ids, Vec::new());
        }
    }

    /// Proposes a command about the leases `ids` in the background. The renewals in `asks` wait for its outcome.
    fn propose<R: Proposable + Send + 'static>(
        &mut self,
        what: R,
        ids: Vec<i64>,
        asks: Vec<LessorRequest>,
    ) {
        self.proposals += 1;
        let (node, number) = (self.node.clone(), self.proposals);
        if asks.is_empty() {
            self.unsure.extend(ids.iter().map(|id| (*id, number)));
        }
        self.proposed.push(Box::pin(async move {
            crate::window!("window before lease change");
            let result = timeout_window!("window during lease change", node.propose(what));
            let is_known = result.is_ok();
            Done { number, ids, is_known, asks }
        }));
    }

    /// Handles a proposal's outcome. Each proposal is conditional on the lease's version (`LeaseVersion`), so once one is
    /// applied, every earlier one either has been applied or will have no effect.
    fn on_outcome(&mut self, Done { number, ids, is_known, asks }: Done) {
        // Planted bug: a lease whose expiry failed stays in `ending`, so the expiry is never retried.
        if planted!("failed_expiry_not_retried") && !is_known {
            return;
        }
        if planted!("timed_out_expiry_forgotten") && !is_known {
            self.unsure.retain(|id, last| !ids.contains(id) || *last > number);
        }
        for id in &ids {
            if self.ending.get(id) == Some(&number) {
                self.ending.remove(id);
            }
            if is_known && self.unsure.get(id).is_some_and(|last| *last <= number) {
                self.unsure.remove(id);
            }
        }
        if is_known && !asks.is_empty() {
            self.confirm(asks);
        }
    }
}
