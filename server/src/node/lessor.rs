//! The lessor: keeps the time that leases have left, while this member leads, and has the log end those that
//! ran out.
//!
//! A new leader does not know when leases were renewed last. Each gets all of its time anew, or what was noted
//! of it, and an election timeout on top. A renewal counts only after a quorum has confirmed the leader, and the
//! end of a lease names the leader's term: a leader that was replaced can neither renew nor end one.
//!
//! What the log is to do may take long while writes do. Renewals go on meanwhile: they need no write, but for those
//! of leases whose end or whose note is under way, and would outlive the renewal.
//!
//! A renewal is answered from the state. While nothing is applied, as while redb is written anew, nobody can renew, and
//! such a time does not count: every lease ends later by it.
//!
//! # Source
//! etcd `lease/lessor.go`: the extension at promotion, the looks twice a second, the notes every five minutes.

mod ends;
mod questions;
mod relay;
mod times;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use tokio::sync::{mpsc, oneshot};

use super::{Fatal, Handle};
use crate::command::{LeaseExpire, LeaseMark, LeaseNote, Proposable};
use crate::consensus::types::Term;
use crate::mvcc::Lease;
use crate::peer::LeaseTime;
use crate::platform::BoxFuture;
use crate::{planted, probe};
use ends::Ends;

/// Between two looks for leases that ran out.
const LOOK_AFTER: Duration = Duration::from_millis(500);
/// Most ends of leases that are under way at a time.
const ENDED_MAX: usize = 500;
/// Most leases of one note: an entry of some 200 KB.
const NOTED_MAX: usize = 10_000;
/// Most words that are heard together.
const HEARD_MAX: usize = 1024;

/// What the lessor is told.
#[derive(Debug)]
pub enum Word {
    /// A lease was granted just now: its time begins.
    Granted(i64),
    /// Somebody asks about one.
    Asked(Ask),
}

/// A question about a lease. Without a reply this member does not lead.
#[derive(Debug)]
pub struct Ask {
    /// Which lease.
    pub id: i64,
    /// Whether all of its time begins anew.
    pub renews: bool,
    /// Told what the lease has left; nothing when there is none.
    pub reply: oneshot::Sender<Option<LeaseTime>>,
}

/// Works as long as the member.
///
/// # Errors
/// None.
pub(crate) async fn run(
    node: Handle,
    words: mpsc::Receiver<Word>,
    for_the_leader: mpsc::Receiver<Ask>,
) -> Result<(), Fatal> {
    tokio::select! {
        biased;
        () = keep_times(node.clone(), words) => Ok(()),
        () = relay::run(node, for_the_leader) => Ok(()),
    }
}

async fn keep_times(node: Handle, mut words: mpsc::Receiver<Word>) {
    let clock = node.platform().clock.clone();
    let mut lessor = Lessor {
        noted_at: clock.now(),
        node,
        term: 0,
        ends: Ends::default(),
        ending: BTreeMap::new(),
        unsure: BTreeMap::new(),
        proposals: 0,
        proposed: FuturesUnordered::new(),
        confirmed: FuturesUnordered::new(),
        renewed: BTreeSet::new(),
        inherited: 0,
        looked_up: BTreeMap::new(),
        last_round: (clock.now(), false),
        looked: Looked {
            applied: 0,
            is_behind: false,
            moved_at: clock.now(),
            given_until: clock.now(),
        },
    };
    let mut heard = Vec::new();
    let mut look = clock.sleep(LOOK_AFTER);
    loop {
        if lessor.confirmed.is_empty() {
            lessor.renewed.clear();
            lessor.hear(std::mem::take(&mut heard));
        }
        tokio::select! {
            biased;
            Some(done) = lessor.proposed.next() => lessor.learn(done),
            Some((is_confirmed, asks)) = lessor.confirmed.next() => {
                lessor.last_round.1 = is_confirmed;
                if is_confirmed {
                    lessor.answer(asks);
                } else {
                    probe!("lessor is not confirmed as the leader");
                }
            }
            () = &mut look => {
                // Who has asked by now has asked in time.
                while heard.len() < HEARD_MAX && let Ok(word) = words.try_recv() {
                    heard.push(word);
                }
                lessor.look();
                if !lessor.stands_still() {
                    lessor.end_what_ran_out(&heard);
                }
                lessor.note();
                look.as_mut().reset(clock.now() + LOOK_AFTER);
            }
            // Meanwhile more come, and are confirmed together.
            taken = words.recv_many(&mut heard, HEARD_MAX), if lessor.confirmed.is_empty() => {
                if taken == 0 {
                    return;
                }
            }
        }
    }
}

struct Lessor {
    node: Handle,
    /// The term for which `ends` holds; 0 while another member leads.
    term: Term,
    ends: Ends,
    /// Leases whose end is under way, each with the number of that proposal.
    ending: BTreeMap<i64, u64>,
    /// Leases whose end or whose note was proposed, and nobody knows yet, or ever, what became of that. Each with the
    /// number of the last such proposal.
    unsure: BTreeMap<i64, u64>,
    noted_at: Instant,
    /// How many proposals were made.
    proposals: u64,
    proposed: FuturesUnordered<BoxFuture<'static, Done>>,
    /// Questions that wait until a quorum has confirmed the leader, and whether it did.
    confirmed: FuturesUnordered<BoxFuture<'static, (bool, Vec<Ask>)>>,
    /// Leases in `confirmed`, and perhaps some that were.
    renewed: BTreeSet<i64>,
    /// Only for the planted bug X4: leases up to this entry are older than the office.
    inherited: u64,
    /// Only for the planted bug X6: leases as they were before their renewals began to wait.
    looked_up: BTreeMap<i64, Lease>,
    /// Only for the planted bug M69: when the last round began, and whether a quorum has answered.
    last_round: (Instant, bool),
    looked: Looked,
}

/// The last look at the applier.
struct Looked {
    applied: u64,
    /// More was committed.
    is_behind: bool,
    /// The last look that saw more applied than the one before, or nothing to apply.
    moved_at: Instant,
    /// Up to here leases have got back the time in which nobody could renew them.
    given_until: Instant,
}

/// What became of a proposal about some leases.
struct Done {
    number: u64,
    ids: Vec<i64>,
    /// False when there was no answer: it may still happen.
    is_known: bool,
    /// Renewals that waited for it.
    asks: Vec<Ask>,
}

impl Lessor {
    /// One that could not be ended is due at the next look.
    fn end_what_ran_out(&mut self, heard: &[Word]) {
        let (now, term, store) = (self.node.platform().clock.now(), self.term, self.node.store());
        if planted!("X9") && store.installed() > 0 {
            return;
        }
        let due = self.ends.due(now);
        let asks = heard.iter().filter_map(|word| match word {
            Word::Asked(ask) if ask.renews => Some(ask.id),
            Word::Asked(_) | Word::Granted(_) => None,
        });
        let asked: BTreeSet<i64> = asks.collect();
        let is_asked = |id: &i64| asked.contains(id) || self.renewed.contains(id);
        let due = due.filter(|(id, _)| !self.ending.contains_key(id) && !is_asked(id));
        // The id may have been granted again meanwhile.
        let as_known = |id: i64, known: u64| store.lease(id).filter(|lease| lease.granted == known);
        let seen = due.filter_map(|(id, end)| Some((id, as_known(id, end.granted)?.mark())));
        let seen: Vec<_> = seen.take(ENDED_MAX.saturating_sub(self.ending.len())).collect();
        let last = seen.last().copied().filter(|_| planted!("X10"));
        for (id, seen) in seen {
            probe!("lease ran out");
            let (named, seen) = last.unwrap_or((id, seen));
            self.propose(LeaseExpire { id: named, seen, term }, vec![id], Vec::new());
            self.ending.insert(id, self.proposals);
        }
    }

    /// Has the log note what long leases have left. Without a note the next leader begins anew, which is safe.
    fn note(&mut self) {
        let now = self.node.platform().clock.now();
        let note_after = self.node.config().limits.note_after;
        if self.term == 0 || now < self.noted_at + note_after {
            return;
        }
        self.noted_at = now;
        let (term, store) = (self.term, self.node.store());
        let left = self
            .ends
            .all()
            .map(|(id, end)| (id, end.granted, end.at.saturating_duration_since(now)));
        let long = left.filter(|(.., left)| *left > note_after);
        let long = long.filter(|(_, known, _)| !planted!("X4") || *known > self.inherited);
        let noted = |(id, known, left): (i64, u64, Duration)| {
            let lease = store.lease(id).filter(|lease| lease.granted == known)?;
            // Rounded up: what the next leader gives on top may be less than a second.
            Some((id, lease.mark(), left.as_nanos().div_ceil(1_000_000_000) as i64))
        };
        let remaining: Vec<(i64, LeaseMark, i64)> = long.filter_map(noted).collect();
        for remaining in remaining.chunks(NOTED_MAX).map(<[_]>::to_vec) {
            let ids = remaining.iter().map(|(id, ..)| *id).collect();
            self.propose(LeaseNote { remaining, term }, ids, Vec::new());
        }
    }

    /// Has the log do something about leases, while the lessor goes on. Renewals may wait for it.
    fn propose<R: Proposable + Send + 'static>(&mut self, what: R, ids: Vec<i64>, asks: Vec<Ask>) {
        self.proposals += 1;
        let (node, number) = (self.node.clone(), self.proposals);
        if asks.is_empty() {
            self.unsure.extend(ids.iter().map(|id| (*id, number)));
        }
        self.proposed.push(Box::pin(async move {
            let is_known = node.propose(what).await.is_ok();
            Done { number, ids, is_known, asks }
        }));
    }

    /// Each proposal names the mark that a lease had. So what was proposed before one that was answered has happened,
    /// or never will.
    fn learn(&mut self, Done { number, ids, is_known, asks }: Done) {
        let asks_again = is_known || !planted!("X7");
        for id in &ids {
            if asks_again && self.ending.get(id) == Some(&number) {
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
