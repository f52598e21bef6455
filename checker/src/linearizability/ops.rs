//! Classifies the operations of a history and indexes them by revision.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use crate::anomaly::{LOST_WRITE, PHANTOM_WRITE, WRONG_RESPONSE};
use crate::display;
use crate::history::{
    Blob, History, Record, RecordedFields, Request, Response, Role, is_revocation, role,
};
use crate::lease_timeline::Scope;
use crate::model::Store;
use crate::skipped::Skip;
use crate::verdict::{LINEARIZABILITY, Verdict, Violation};

use super::by_revision::ByRevision;
use super::checked_range::CheckedRange;
use super::follow_support::ambiguity::AmbiguousRevision;

/// The checks that need no search. Once one of them has failed, a long search is abandoned.
pub(crate) trait OtherChecks: std::fmt::Debug {
    fn have_failed(&self, ops: &Ops<'_>) -> bool;
}

/// The operations of a history, grouped by role. Each is identified by its *place*, its index in `records`.
#[derive(Debug)]
pub(crate) struct Ops<'a> {
    pub(crate) records: &'a [Record],
    /// Synthetic records for lease expiries. Their indexes continue after those of `records`.
    ends: &'a [Record],
    /// For each lease, if known: the first and last revision that a put with this lease can have produced.
    pub(crate) lives: BTreeMap<i64, (i64, i64)>,
    /// For each lease that may be revoked or expire: the keys attached to it in the initial store.
    pub(crate) attached: Option<&'a BTreeMap<i64, Vec<Blob>>>,
    /// The lease timelines that an order must fit.
    pub(crate) timelines: Option<Scope<'a>>,
    pub(crate) other_checks: Option<&'a dyn OtherChecks>,
    /// The watch violations that do not end the checks of their watcher.
    pub(crate) accepted: Option<&'a crate::accepted::Accepted<'a>>,
    /// Which response fields the history records.
    pub(crate) recorded: RecordedFields,
    /// The revision of the store before the first operation.
    pub(crate) base: i64,
    /// At index i: the acknowledged write that produced revision `base + 1 + i`, if any.
    pub(crate) mutators: Vec<Option<u32>>,
    /// Linearizable operations that changed nothing, sorted by revision, then by call time.
    pub(crate) observers: ByRevision<u32>,
    /// Serializable reads, sorted by revision, then by call time.
    pub(crate) locals: ByRevision<u32>,
    /// Indeterminate writes, in call order.
    pub(crate) unknown: Vec<u32>,
    /// Compactions that succeeded or may have succeeded.
    pub(crate) compactions: Vec<u32>,
    /// Operations that definitely failed.
    pub(crate) errors: Vec<u32>,
    /// The highest revision in any linearizable response.
    pub(crate) top: i64,
    /// Whether the history continues after these operations (follow mode).
    pub(crate) goes_on: bool,
    /// Revisions of earlier windows that more than one write could have produced.
    pub(crate) ambiguities: Vec<AmbiguousRevision>,
    /// For each fault-free period, by record id: the highest revision observed before it began.
    pub(crate) quiet: BTreeMap<u64, i64>,
    /// A time by which the store had definitely reached revision `top`.
    pub(crate) seen_ns: u64,
    /// The ids of the records that a check accepted without proof.
    pub(crate) skipped: RefCell<BTreeSet<(u64, Skip)>>,
}

/// Returns the keys attached in `store` to each lease that `records` or `ends` may revoke.
pub(crate) fn attached(
    store: &Store,
    records: &[Record],
    ends: &[Record],
) -> BTreeMap<i64, Vec<Blob>> {
    let mut found = BTreeMap::new();
    for record in records.iter().chain(ends) {
        if let Request::LeaseRevoke(lease) = &record.request {
            found.entry(lease.id).or_insert_with(|| store.attached(lease.id));
        }
    }
    found
}

impl<'a> Ops<'a> {
    /// Classifies the operations. Fails if a response has no revision or two writes claim the same revision.
    pub(crate) fn new(
        history: &'a History,
        ends: &'a [Record],
        judged_range: &CheckedRange,
    ) -> Result<Self, Verdict> {
        let records = &history.records[..];
        let mut ops = Ops {
            records,
            ends,
            lives: BTreeMap::new(),
            attached: None,
            timelines: None,
            other_checks: None,
            accepted: None,
            skipped: RefCell::default(),
            recorded: RecordedFields::of(&history.origin),
            base: judged_range.base,
            mutators: Vec::new(),
            observers: ByRevision::default(),
            locals: ByRevision::default(),
            unknown: Vec::new(),
            compactions: Vec::new(),
            errors: Vec::new(),
            top: judged_range.base,
            goes_on: judged_range.until.is_some(),
            ambiguities: judged_range.ambiguities.clone(),
            quiet: judged_range.quiet.clone(),
            seen_ns: judged_range.seen_ns,
        };
        let mut made: Vec<(i64, u32)> = Vec::new();
        let mut observers = Vec::new();
        let mut locals = Vec::new();
        for (place, record) in records.iter().chain(ends).enumerate() {
            let place = place as u32;
            match role(record) {
                Role::Mutator(revision) => made.push((revision, place)),
                Role::Observer(revision) => {
                    observers.push((revision, place));
                    // A revocation produces its header revision only if the lease had keys, so it may also be a write.
                    if is_revocation(record) {
                        ops.unknown.push(place);
                    }
                }
                Role::Local(revision) => locals.push((revision, place)),
                Role::Unknown => ops.unknown.push(place),
                Role::Compaction => ops.compactions.push(place),
                Role::Error => ops.errors.push(place),
                Role::Nothing => {}
                Role::NoRevision => return Err(no_revision(record)),
            }
        }
        let count = records.len();
        let call = |place: &u32| match (*place as usize).checked_sub(count) {
            Some(end) => ends[end].call_ns,
            None => records[*place as usize].call_ns,
        };
        ops.unknown.sort_by_key(call);
        let by_call = |(revision, place): &(i64, u32)| (*revision, call(place));
        observers.sort_by_key(by_call);
        locals.sort_by_key(by_call);
        made.sort_unstable();
        ops.observers = ByRevision::new(observers);
        ops.locals = ByRevision::new(locals);
        ops.claim(&made, judged_range.until)?;
        Ok(ops)
    }

    /// Returns whether the history is illegal whatever the search finds.
    pub(crate) fn is_decided(&self) -> bool {
        self.other_checks.is_some_and(|checks| checks.have_failed(self))
    }

    /// Notes that `record` was not checked in full.
    pub(crate) fn skip(&self, skip: Skip, record: &Record) {
        self.skipped.borrow_mut().insert((record.id, skip));
    }

    /// Returns whether `place` is a lease expiry, which no client requested.
    pub(crate) fn is_expiry(&self, place: u32) -> bool {
        place as usize >= self.records.len()
    }

    pub(crate) fn record(&self, place: u32) -> &'a Record {
        let place = place as usize;
        self.records.get(place).unwrap_or_else(|| &self.ends[place - self.records.len()])
    }

    /// Calls `with(slot, index)` for each acknowledged write (slot 2r) and linearizable read (slot 2r+1).
    pub(crate) fn each_slot(&self, mut with: impl FnMut(i64, u32)) {
        for (revision, place) in self.made() {
            with(2 * revision, place);
        }
        for (revision, place) in self.observers.all() {
            with(2 * revision + 1, *place);
        }
    }

    /// Returns the acknowledged writes, as (revision, record index).
    pub(crate) fn made(&self) -> impl Iterator<Item = (i64, u32)> + Clone {
        let made = self.mutators.iter().enumerate();
        made.filter_map(|(number, place)| Some((self.base + 1 + number as i64, (*place)?)))
    }

    /// Returns each renewal with its header revision, which the store had reached when it returned.
    pub(crate) fn renewals(&self) -> impl Iterator<Item = (i64, &'a Record)> + use<'a> {
        let records = if self.timelines.is_some() { self.records } else { &[] };
        records.iter().filter_map(|record| match &record.response {
            Some(Response::LeaseKeepAlive(response)) => Some((response.header?.revision, record)),
            _ => None,
        })
    }

    /// Returns the revisions that no acknowledged write produced.
    pub(crate) fn holes(&self) -> impl Iterator<Item = i64> {
        let holes = self.mutators.iter().enumerate().filter(|(_, place)| place.is_none());
        holes.map(|(number, _)| self.base + 1 + number as i64)
    }

    /// Returns the index of the acknowledged write that produced `revision`.
    pub(crate) fn mutator(&self, revision: i64) -> Option<u32> {
        let place = usize::try_from(revision.checked_sub(self.base + 1)?).ok()?;
        self.mutators.get(place).copied().flatten()
    }

    fn claim(&mut self, made: &[(i64, u32)], until: Option<i64>) -> Result<(), Verdict> {
        if let Some(pair) = made.windows(2).find(|pair| pair[0].0 == pair[1].0) {
            return Err(self.same_revision(pair[0].1, pair[1].1, pair[0].0));
        }
        let base = self.base;
        let lowest = made.first().filter(|(revision, _)| *revision <= base);
        let below = self.observers.all().first().filter(|(revision, _)| *revision < base);
        if let Some(&(revision, place)) = lowest.or(below) {
            let record = self.record(place);
            let store = if base == 1 { "an empty store starts" } else { "the history starts" };
            let as_what = if lowest.is_some() { "wrote" } else { "read" };
            let reason = format!(
                "{} {as_what} revision {revision}, but {store} at revision {base} and the first \
                 write produces revision {}",
                display::describe(record),
                base + 1
            );
            return Err(broken(WRONG_RESPONSE, reason, vec![record.id], revision));
        }
        let last = |list: &[(i64, u32)]| list.last().map_or(base, |(revision, _)| *revision);
        let shown = last(made).max(last(self.observers.all())).max(self.compacted_top());
        self.top = until.unwrap_or(shown);
        // Reject a revision that is higher than the number of writes can explain, before allocating
        // `mutators` for it.
        let most = made.len() as i64 + self.unknown.len() as i64;
        if self.top.saturating_sub(base) > most {
            return Err(self.phantom_revision(made));
        }
        self.mutators = vec![None; (self.top - base) as usize];
        for (revision, place) in made {
            self.mutators[(*revision - base) as usize - 1] = Some(*place);
        }
        Ok(())
    }

    /// Returns the revision that a successful compaction proves the store had reached: the higher of
    /// the compact revision and the header revision.
    pub(crate) fn shown_by_compaction(&self, place: u32) -> Option<i64> {
        match (&self.record(place).request, &self.record(place).response) {
            (Request::Compact(request), Some(Response::Compact(answer))) => {
                let read = answer.header.map_or(1, |header| header.revision);
                Some(read.max(request.revision))
            }
            _ => None,
        }
    }

    fn compacted_top(&self) -> i64 {
        let shown = self.compactions.iter().filter_map(|place| self.shown_by_compaction(*place));
        shown.max().unwrap_or(self.base)
    }

    fn same_revision(&self, a: u32, b: u32, revision: i64) -> Verdict {
        let (a, b) = (self.record(a), self.record(b));
        let reason = format!(
            "two writes claim revision {revision}: {} and {}, {}",
            display::describe(a),
            display::describe(b),
            display::relative(b, a)
        );
        broken(LOST_WRITE, reason, vec![a.id, b.id], revision)
    }

    /// Returns a phantom write violation at the first revision that exceeds what all writes could have produced.
    fn phantom_revision(&self, made: &[(i64, u32)]) -> Verdict {
        let mut spare = self.unknown.len() as i64;
        let mut next = self.base + 1;
        for (revision, _) in made {
            if revision - next > spare {
                break;
            }
            spare -= revision - next;
            next = revision + 1;
        }
        let hole = next + spare;
        let seen = self.observers.all().iter().find(|(revision, _)| *revision >= hole);
        let claimed = made.iter().find(|(revision, _)| *revision >= hole);
        let witness = [seen, claimed].into_iter().flatten().min();
        let mut evidence = Vec::new();
        let mut by = String::new();
        let compacted = || {
            let all = self.compactions.iter();
            let mut shown =
                all.filter_map(|place| Some((self.shown_by_compaction(*place)?, *place)));
            shown.find(|(revision, _)| *revision >= hole)
        };
        if let Some((revision, place)) = witness.copied().or_else(compacted) {
            let record = self.record(place);
            let shows = if self.compactions.contains(&place) { "shows" } else { "returned" };
            by = format!(" ({} {shows} revision {revision})", display::describe(record));
            evidence.push(record.id);
        }
        let reason = format!(
            "the store reached revision {hole}{by}, but no write can have produced it: the writes called \
             by then, including those of unknown outcome, produce at most {} revisions",
            hole - self.base - 1
        );
        broken(PHANTOM_WRITE, reason, evidence, hole)
    }
}

fn no_revision(record: &Record) -> Verdict {
    let reason = format!(
        "{} returned no header, so its position in the order of writes is unknown",
        display::describe(record)
    );
    Verdict::unknown(LINEARIZABILITY, reason, vec![record.id])
}

pub(crate) fn broken(
    anomaly: &'static str,
    reason: String,
    evidence: Vec<u64>,
    revision: i64,
) -> Verdict {
    let revision = Some(revision);
    Verdict::Broken(
        Violation { checker: LINEARIZABILITY, anomaly: None, reason, evidence, revision }
            .named(anomaly),
    )
}
