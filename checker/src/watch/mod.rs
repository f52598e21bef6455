//! Checks etcd's watch guarantees against the store replayed from the history's writes.
//!
//! Each guarantee has a file with its name, description and check functions; [`WATCH_GUARANTEES`] lists them all.
//! Two passes run over each watcher's responses: `alone` compares the responses with each other, and `along`
//! compares them with the replayed store. Only the first violation of each watcher is reported.

mod alone;
mod along;
mod asked;
mod atomic;
mod bookmarkable;
mod canceled;
mod check;
mod compacted;
mod compactions;
mod created;
mod event;
mod examined;
mod fragment;
mod header;
mod is_create;
mod live;
mod ordered;
mod prev_kv;
mod promise;
mod range;
mod reach;
mod reliable;
mod resumable;
mod unique;
mod walk;

pub(crate) use check::watches;
pub(crate) use event::EVENT;
pub(crate) use examined::examined;
pub(crate) use header::HEADER;
pub(crate) use live::LIVE;
pub(crate) use walk::Watched;

use promise::WatchGuarantee;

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
    live::GUARANTEE,
];
