//! Checks lease guarantees: when a lease must exist, and when it may or must end.
//!
//! A grant returns a revision but does not create one. A revocation deletes all attached keys in one revision, or
//! changes nothing if there are none. Both are ordered with the other writes (`linearizability/`). Renewals, TTL
//! queries and lease lists are served by a single member outside that order, so this module checks them against
//! real time.
//!
//! **Expiry** is a revocation that no client requested. The server must not expire a lease before the granted TTL
//! has elapsed since the last acknowledged renewal. A leader change only extends the deadline. So the earliest
//! legal expiry is
//!
//! ```text
//! max over the acknowledged grant and renewals of (call time + returned TTL) - tolerance
//! ```
//!
//! The call time is a safe lower bound, because the server starts counting later. An expiry is modeled as an
//! indeterminate write called at that time, which may account for a revision that no response claims. If the history
//! is linearizable only with an earlier expiry, the lease expired early. A lease with an acknowledged revocation did
//! not expire.
//!
//! In `--follow` mode, `follow/lease_ledger` retains the lease records that later records may contradict. For a lease that
//! has ended it retains only the id and the end.
//!
//! Each grant of an id starts a new **incarnation**. The rules here need no order of writes, and apply where a record
//! can belong to only one incarnation; [`lease_timeline`](crate::lease_timeline) checks the rest. A response has
//! **settled** once every operation called before it returned has been read; only settled responses are evidence.

mod check;
mod collect;
mod describe;
mod expiries;
mod lifecycle;
mod liveness;
mod prior_state;
mod renewal_header;
mod responses;
mod violation;

pub(crate) use check::leases;
pub(crate) use collect::{Leases, revision};
pub(crate) use describe::at;
pub(crate) use expiries::Ends;
pub(crate) use lifecycle::{Expiry, Lease, granted};
pub(crate) use prior_state::{Before, LeaseEnd};
pub(crate) use renewal_header::renewed_at_revocation;
pub(crate) use responses::NOT_FOUND;

pub(crate) use crate::verdict::LEASE;
