//! The sequential specification of a store.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::rc::Rc;

use mettle_search::Call;

use super::data::{Key, Value};
use super::versions::{Status, Versions};
use crate::models::Crashes;

/// The specification of a [`Store`](super::Store).
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Spec;

/// An operation with its reply, as [`Spec`] sees it.
#[derive(Clone, Debug)]
pub struct Recorded(pub(super) StoreAction);

#[derive(Clone, Debug)]
pub(super) enum StoreAction {
    Write { id: usize, changes: Vec<(Key, Option<Value>)>, status: Status },
    Get(Key, Option<Value>),
    Scan(Range<Key>, BTreeMap<Key, Value>),
    Flush,
    Crash,
    Nothing,
}

/// The state of [`Spec`]: each content that fits the replies so far.
#[derive(Clone, Debug)]
pub struct Contents(Rc<Vec<Versions>>);

/// A read that [`Spec`] rejects.
#[derive(Clone, Copy, Debug)]
pub struct Mismatch {
    key: Key,
    read: Option<Value>,
    held: Option<Value>,
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [read, held] = [self.read, self.held]
            .map(|it| it.map_or("nothing".to_owned(), |value| format!("{value:?}")));
        write!(f, "it read {read}, but {:?} held {held}", self.key)
    }
}

impl Contents {
    fn new(mut possible: Vec<Versions>) -> Contents {
        possible.iter_mut().for_each(Versions::compact);
        possible.sort_unstable();
        possible.dedup();
        Contents(Rc::new(possible))
    }

    fn changed(&self, change: impl Fn(&mut Versions)) -> Contents {
        let mut possible = self.0.to_vec();
        possible.iter_mut().for_each(change);
        Contents::new(possible)
    }

    fn read(&self, key: Key, read: Option<Value>) -> Result<Contents, Mismatch> {
        if self.0.iter().all(|it| it.get(key) == (read, false)) {
            return Ok(self.clone());
        }
        let (mut possible, mut held) = (Vec::new(), None);
        for versions in self.0.iter() {
            held = versions.clone().read(key, read, &mut possible);
        }
        if possible.is_empty() {
            Err(Mismatch { key, read, held })
        } else {
            Ok(Contents::new(possible))
        }
    }
}

impl mettle_search::Model for Spec {
    type Op = Recorded;
    type State = Contents;
    type Mismatch = Mismatch;

    fn initial(&self) -> Contents {
        Contents::new(vec![Versions::default()])
    }

    fn step(&self, state: &Contents, op: &Recorded) -> Result<Contents, Mismatch> {
        match &op.0 {
            StoreAction::Write { id, changes, status } => {
                Ok(state.changed(|it| it.write(*id, changes, *status)))
            }
            StoreAction::Get(key, value) => state.read(*key, *value),
            StoreAction::Scan(range, entries) => {
                // The values come first, because each identifies its write.
                let next = entries
                    .iter()
                    .try_fold(state.clone(), |next, (key, value)| next.read(*key, Some(*value)))?;
                let known = state.0.iter().flat_map(Versions::keys);
                known
                    .filter(|key| range.contains(key) && !entries.contains_key(key))
                    .try_fold(next, |next, key| next.read(key, None))
            }
            StoreAction::Flush => Ok(state.changed(Versions::flush)),
            StoreAction::Crash => Ok(state.changed(Versions::crash)),
            StoreAction::Nothing => Ok(state.clone()),
        }
    }

    fn digest(&self, state: &Contents) -> u128 {
        state.0.iter().fold(1, |digest, it| it.digest(digest))
    }

    fn heap_bytes(&self, state: &Contents) -> usize {
        state.0.iter().map(Versions::heap_bytes).sum()
    }

    /// The read of a value settles the same doubts wherever it is placed. An absent key may have several explanations.
    fn is_pure(&self, op: &Recorded) -> bool {
        matches!(op.0, StoreAction::Get(_, Some(_)) | StoreAction::Nothing)
    }
}

/// Returns when each value was first returned by a read.
fn first_reads(calls: &[Call<Recorded>]) -> BTreeMap<Value, u64> {
    let mut first = BTreeMap::new();
    for call in calls {
        let Some(returned) = call.returned else { continue };
        let mut add = |value: &Value| {
            let time = first.entry(*value).or_insert(returned);
            *time = returned.min(*time);
        };
        match &call.op.0 {
            StoreAction::Get(_, Some(value)) => add(value),
            StoreAction::Scan(_, entries) => entries.values().for_each(add),
            _ => {}
        }
    }
    first
}

/// Adds the crashes, marks the writes that one can lose, and settles most unknown outcomes. Each that stays open can
/// double the search.
pub(super) fn prepare(calls: &mut Vec<Call<Recorded>>, crashes: &Crashes, needs_flush: bool) {
    let (first_reads, times) = (first_reads(calls), crashes.times());
    let flushes = calls.iter().filter(|it| matches!(it.op.0, StoreAction::Flush));
    let flushes: BTreeSet<(u64, u64)> =
        flushes.filter_map(|it| Some((it.call, it.returned?))).collect();
    for (index, Call { op: Recorded(action), call, returned }) in calls.iter_mut().enumerate() {
        let crash = times.get(times.partition_point(|time| time < call)).copied();
        let is_irrelevant = match action {
            StoreAction::Write { id, changes, status } => {
                *id = index;
                let read = changes.iter().filter_map(|it| first_reads.get(&it.1?).copied()).min();
                let is_unseen = returned.is_none() && read.is_none();
                if returned.is_none() {
                    let ends = read.into_iter().chain(crash.filter(|_| crashes.end_calls()));
                    *returned = ends.min().map(|end| end.max(*call));
                    status.is_in_doubt = is_unseen && returned.is_some();
                }
                let flush = returned.and_then(|end| flushes.range((end, 0)..).next());
                status.is_unflushed =
                    needs_flush && crash.is_some_and(|crash| flush.is_none_or(|it| crash < it.1));
                is_unseen && changes.iter().all(|(_, value)| value.is_some())
            }
            StoreAction::Flush => returned.is_none() || !needs_flush,
            _ => false,
        };
        if is_irrelevant {
            (*action, *returned) = (StoreAction::Nothing, Some(*call));
        }
    }
    if needs_flush {
        calls.extend(times.iter().map(|time| Call {
            op: Recorded(StoreAction::Crash),
            call: time + 1,
            returned: Some(time + 1),
        }));
    }
}
