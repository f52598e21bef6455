//! The sessions of `mettle-client`.

pub(super) mod cache;
pub(super) mod election;
pub(super) mod requests;
pub(super) mod work_queue;
