//! Checks etcd's watch guarantees against the store replayed from the history's writes.
//!
//! Each guarantee has a file with its name, description and check functions; [`WATCH_GUARANTEES`] lists them all. Two
//! passes run over each watcher's responses: `self_consistency` compares the responses with each other, and
//! `against_store` compares them with the replayed store. Only the first violation of each watcher is reported.

mod acknowledged;
mod against_store;
mod atomic;
mod bookmarkable;
mod canceled;
mod check;
mod compacted;
mod compactions;
mod context;
mod coverage;
mod created;
mod event;
mod fragment;
mod guarantee;
mod header;
mod hooks;
mod is_create;
mod liveness;
mod ordered;
mod prev_kv;
mod range;
mod reliable;
mod resumable;
mod revision_times;
mod self_consistency;
mod unique;

pub(crate) use check::{watches, watches_without_order};
pub(crate) use context::Watched;
pub(crate) use coverage::examined;
pub(crate) use event::EVENT;
pub(crate) use header::HEADER;
pub(crate) use liveness::LIVE;

use guarantee::WatchGuarantee;

/// All watch guarantees, in report order. Checks registered for the same hook also run in this order.
pub(crate) const WATCH_GUARANTEES: [WatchGuarantee; 16] = [
    created::GUARANTEE,
    ordered::GUARANTEE,
    unique::GUARANTEE,
    atomic::GUARANTEE,
    range::GUARANTEE,
    bookmarkable::GUARANTEE,
    reliable::GUARANTEE,
    resumable::GUARANTEE,
    event::GUARANTEE,
    is_create::GUARANTEE,
    prev_kv::GUARANTEE,
    compacted::GUARANTEE,
    header::GUARANTEE,
    fragment::GUARANTEE,
    canceled::GUARANTEE,
    liveness::GUARANTEE,
];
