//! The sequential model of one lease id.
//!
//! Expiries, and requests of unknown outcome, are applied only just before an event that needs them. No order is lost,
//! because each has an earliest time but no latest one.

use super::event::{Event, LeaseEventKind, Promise};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Lease {
    #[default]
    Absent,
    /// Unless `is_exact`, the server may have granted a longer TTL.
    Live { promise: Promise, is_exact: bool },
    /// The next event must be the acknowledged revocation that made this revision.
    Revoking { revision: i64, by_ns: u64 },
}

/// The grants and revocations that may take effect once, at any time after their call. Both are in call order.
#[derive(Clone, Debug, Default)]
pub(super) struct Optional {
    pub(super) grants: Vec<Event>,
    pub(super) revocations: Vec<Event>,
}

impl Optional {
    pub(super) fn add(&mut self, event: Event) {
        let list = match event.kind {
            LeaseEventKind::Grant(_) => &mut self.grants,
            LeaseEventKind::Revoke => &mut self.revocations,
            _ => return,
        };
        list.insert(list.partition_point(|it| it.from_ns <= event.from_ns), event);
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct State {
    pub(super) lease: Lease,
    pub(super) has_keys: bool,
    /// The records of the optional grants that took effect.
    grants: Vec<Option<u64>>,
    /// How many optional revocations took effect.
    revocations: usize,
    /// The record that last showed or changed the state.
    pub(super) since: Option<u64>,
}

impl State {
    /// Returns a lease whose grant was not recorded.
    pub(super) fn inherited(has_keys: bool) -> Self {
        let lease = Lease::Live { promise: Promise { ttl: 0, until_ns: 0 }, is_exact: false };
        State { lease, has_keys, ..State::default() }
    }

    /// Returns how many optional requests took effect.
    pub(super) fn cost(&self) -> usize {
        self.grants.len() + self.revocations
    }

    /// Returns whether everything that can follow `other` can follow `self`.
    pub(super) fn covers(&self, other: &State) -> bool {
        (self.lease, self.has_keys) == (other.lease, other.has_keys)
            && self.revocations <= other.revocations
            && self.grants.iter().all(|grant| other.grants.contains(grant))
    }

    /// Returns whether `event` is valid in this state, and leaves it unchanged.
    pub(super) fn satisfies(&self, event: &Event) -> bool {
        match (event.kind, self.lease) {
            (LeaseEventKind::Present, Lease::Live { .. })
            | (LeaseEventKind::Absent, Lease::Absent) => true,
            (LeaseEventKind::Renew(new), Lease::Live { promise, is_exact: true }) => {
                new.ttl == promise.ttl && new.until_ns <= promise.until_ns
            }
            _ => false,
        }
    }

    /// Calls `next` with each state that can result if `event` happens by `now_ns`.
    pub(super) fn step(
        &self,
        event: &Event,
        now_ns: u64,
        optional: &Optional,
        mut next: impl FnMut(State),
    ) {
        let with = |lease, state: &State| State {
            lease,
            since: event.record.or(state.since),
            ..state.clone()
        };
        if let Lease::Revoking { revision, by_ns } = self.lease {
            if event.kind == LeaseEventKind::Revoke
                && event.revision() == revision
                && event.from_ns <= by_ns
            {
                next(with(Lease::Absent, self));
            }
            return;
        }
        let ended = self.ended(now_ns, optional).filter(|_| !self.has_keys);
        match (event.kind, &ended) {
            (LeaseEventKind::Detach, _) => return next(State { has_keys: false, ..self.clone() }),
            (LeaseEventKind::Absent, Some(ended)) => return next(with(Lease::Absent, ended)),
            (LeaseEventKind::Grant(promise), Some(ended)) => {
                return next(with(Lease::Live { promise, is_exact: promise.ttl > 0 }, ended));
            }
            (LeaseEventKind::Absent | LeaseEventKind::Grant(_), None) => return,
            _ => {}
        }
        let granted = ended.iter().flat_map(|ended| ended.granted(now_ns, optional));
        for state in std::iter::once(self.clone()).chain(granted) {
            let Lease::Live { promise, is_exact } = state.lease else { continue };
            match event.kind {
                LeaseEventKind::Present => next(state),
                LeaseEventKind::Attach => next(State { has_keys: true, ..state }),
                LeaseEventKind::Revoke => next(with(Lease::Absent, &state)),
                LeaseEventKind::Renew(new)
                    if new.ttl == promise.ttl || !is_exact && new.ttl > promise.ttl =>
                {
                    let promise = Promise { until_ns: new.until_ns.max(promise.until_ns), ..new };
                    next(with(Lease::Live { promise, is_exact: true }, &state));
                }
                LeaseEventKind::End => {
                    let state = State { has_keys: false, ..state };
                    state.ended(now_ns, optional).into_iter().for_each(&mut next);
                    next(with(
                        Lease::Revoking { revision: event.revision(), by_ns: now_ns },
                        &state,
                    ));
                }
                _ => {}
            }
        }
    }

    /// Ends the lease by expiry if it is due, and otherwise by an optional revocation.
    fn ended(&self, now_ns: u64, optional: &Optional) -> Option<State> {
        let mut revocations = self.revocations;
        if matches!(self.lease, Lease::Live { promise, .. } if promise.until_ns > now_ns) {
            optional.revocations.get(revocations).filter(|it| it.from_ns <= now_ns)?;
            revocations += 1;
        }
        Some(State { lease: Lease::Absent, revocations, ..self.clone() })
    }

    /// Applies each unused optional grant. Those with one TTL that may already expire are interchangeable.
    fn granted(&self, now_ns: u64, optional: &Optional) -> impl Iterator<Item = State> {
        let mut overdue = Vec::new();
        let called = optional.grants.iter().take_while(move |grant| grant.from_ns <= now_ns);
        called.filter(|grant| !self.grants.contains(&grant.record)).filter_map(move |grant| {
            let LeaseEventKind::Grant(promise) = grant.kind else { return None };
            if overdue.contains(&promise.ttl) && promise.until_ns <= now_ns {
                return None;
            }
            overdue.extend((promise.until_ns <= now_ns).then_some(promise.ttl));
            let mut state = self.clone();
            (state.lease, state.since) = (Lease::Live { promise, is_exact: false }, grant.record);
            state.grants.push(grant.record);
            Some(state)
        })
    }
}
