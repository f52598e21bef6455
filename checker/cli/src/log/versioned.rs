//! The register of Jepsen's etcd tests. Its values are `[VERSION VALUE]`: each write increments the version, and the
//! completion of an operation has the version that it wrote or read.
//!
//! # Source
//! `jepsen.etcd.register/VersionedRegister`.

use std::collections::{BTreeMap, BTreeSet};

use mettle_checker::anomaly::{
    GARBAGE_READ, LOST_WRITE, NOT_LINEARIZABLE, REORDERED_WRITES, STALE_READ,
};
use mettle_checker::history::Outcome;
use mettle_search::{Call, Lookahead, Model};

use super::Keyed;
use super::pairs::{Pair, Refusal};
use super::search::{Contradiction, Explained};
use super::unread::Role;
use super::values::{NIL, Values};
use crate::edn::Edn;

/// A read, a write or a compare-and-set.
#[derive(Clone, Debug)]
pub(crate) struct Access {
    /// The version after the operation, if it is known.
    version: Option<u64>,
    /// The value that the register must hold: the result of a read, or the expected value of a compare-and-set.
    needs: Option<Value>,
    writes: Option<Value>,
}

type Value = u64;

/// Returns whether every invocation has the form `[nil VALUE]`, where `nil` stands for the not yet known version.
pub(super) fn fits(pairs: &[Pair<'_>]) -> bool {
    let is_versioned = |pair: &Pair<'_>| match (pair.name(), pair.input.pair()) {
        ("read" | "write", Some((Edn::Nil, _))) => true,
        ("cas", Some((Edn::Nil, both))) => both.pair().is_some(),
        _ => false,
    };
    !pairs.is_empty() && pairs.iter().all(is_versioned)
}

pub(super) fn convert(pairs: &[Pair<'_>], values: &mut Values) -> Result<Keyed<Access>, Refusal> {
    let mut all = Vec::new();
    for pair in pairs {
        let (version, read) = match (pair.outcome(), pair.name(), pair.output.pair()) {
            (Outcome::Fail, ..) | (Outcome::Unknown, "read", _) => continue,
            (Outcome::Unknown, ..) => (None, &Edn::Nil),
            (_, _, Some((Edn::Nil, value))) => (None, value),
            (_, _, Some((Edn::Number(version @ 0..), value))) => (Some(*version as u64), value),
            _ => return Err(pair.refuse("completed without a version", "write [VERSION VALUE]")),
        };
        let argument = pair.input.pair().map_or(&Edn::Nil, |(_, value)| value);
        let (needs, writes) = match (pair.name(), argument.pair()) {
            ("read", _) => (Some(read), None),
            ("cas", Some((from, to))) => (Some(from), Some(to)),
            _ => (None, Some(argument)),
        };
        let [needs, writes] = [needs, writes].map(|value| value.map(|it| values.number(it)));
        all.push(pair.keyed(Access { version, needs, writes }));
    }
    Ok(all)
}

impl Access {
    /// Returns the position in the order, derived from the version: a write precedes the reads of its version.
    fn rank(&self) -> Option<u64> {
        Some(2 * self.version? + u64::from(self.writes.is_none()))
    }
}

impl Role for Access {
    fn reads(&self) -> bool {
        self.needs.is_some() || self.version.is_some()
    }

    fn writes(&self) -> bool {
        self.writes.is_some()
    }
}

/// The versioned register model. Its state is (version, value).
pub(super) struct Versioned;

impl Model for Versioned {
    type Op = Access;
    type State = (u64, Value);
    type Mismatch = &'static str;

    fn initial(&self) -> Self::State {
        (0, NIL)
    }

    fn step(&self, state: &Self::State, op: &Access) -> Result<Self::State, &'static str> {
        let next = op.writes.map_or(*state, |value| (state.0 + 1, value));
        if op.needs.is_some_and(|value| value != state.1) {
            return Err("another value");
        }
        if op.version.is_some_and(|version| version != next.0) {
            Err("another version")
        } else {
            Ok(next)
        }
    }

    fn digest(&self, state: &Self::State) -> u128 {
        u128::from(state.0) << 64 | u128::from(state.1)
    }

    fn is_pure(&self, op: &Access) -> bool {
        op.writes.is_none()
    }

    fn order_hint(&self, op: &Access) -> Option<u64> {
        op.version
    }

    fn effect(&self, op: &Access) -> Option<[u64; 3]> {
        let value = op.writes.filter(|_| op.version.is_none())?;
        Some([u64::from(op.needs.is_some()), op.needs.unwrap_or(0), value])
    }

    fn lookahead(&self, calls: &[Call<Access>]) -> Option<Box<dyn Lookahead<Self::State>>> {
        let ranks: Vec<Option<u64>> = calls.iter().map(|call| call.op.rank()).collect();
        let left = (0..).zip(&ranks).filter_map(|(op, rank)| Some(((*rank)?, op))).collect();
        Some(Box::new(Ranks { ranks, left }))
    }
}

/// Lookahead that rejects a write if a remaining operation needs an older version.
struct Ranks {
    ranks: Vec<Option<u64>>,
    left: BTreeSet<(u64, usize)>,
}

impl Lookahead<(u64, Value)> for Ranks {
    fn linearize(&mut self, op: usize) {
        if let Some(rank) = self.ranks[op] {
            self.left.remove(&(rank, op));
        }
    }

    fn take_back(&mut self, op: usize) {
        self.left.extend(self.ranks[op].map(|rank| (rank, op)));
    }

    fn impossible_after(
        &mut self,
        _: &(u64, Value),
        after: &(u64, Value),
        op: usize,
    ) -> Option<usize> {
        let (rank, other) = self.left.iter().find(|(_, other)| *other != op)?;
        (*rank <= 2 * after.0).then_some(*other)
    }
}

impl Explained for Versioned {
    fn starts(&self, _: &[Call<Access>]) -> Vec<Versioned> {
        vec![Versioned]
    }

    fn forget(op: &Access) -> Access {
        Access { version: None, ..*op }
    }

    fn evident(&self, calls: &[Call<Access>]) -> Option<Contradiction> {
        let mut ranked: Vec<(u64, usize)> =
            (0..).zip(calls).filter_map(|(op, call)| Some((call.op.rank()?, op))).collect();
        ranked.sort_unstable();
        let found = |anomaly, ops: &[usize]| Some(Contradiction { anomaly, ops: ops.to_vec() });
        let mut holds: BTreeMap<u64, (Option<Value>, usize)> = BTreeMap::new();
        let mut called_last: Option<usize> = None;
        for same in ranked.chunk_by(|one, next| one.0 == next.0) {
            for &(rank, op) in same {
                let Call { op: access, returned, .. } = &calls[op];
                let value = access.writes.or(access.needs);
                let (known, first) = *holds.entry(rank / 2).or_insert((value, op));
                if first != op && (access.writes.is_some() || known != value) {
                    return found(
                        if access.writes.is_some() { LOST_WRITE } else { NOT_LINEARIZABLE },
                        &[first, op],
                    );
                }
                if let Some(late) =
                    called_last.filter(|late| returned.is_some_and(|at| at < calls[*late].call))
                {
                    let is_read = calls[late].op.writes.is_none();
                    return found(if is_read { STALE_READ } else { REORDERED_WRITES }, &[op, late]);
                }
            }
            called_last =
                same.iter().map(|(_, op)| *op).chain(called_last).max_by_key(|op| calls[*op].call);
        }
        None
    }

    fn anomaly(&self, calls: &[Call<Access>], ops: &[usize]) -> &'static str {
        match ops {
            [read] if calls[*read].op.writes.is_none() => GARBAGE_READ,
            [_, .., last] if calls[*last].op.writes.is_none() => STALE_READ,
            _ => NOT_LINEARIZABLE,
        }
    }
}
