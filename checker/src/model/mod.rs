//! A sequential model of etcd's key space, written from etcd's documentation alone.
//!
//! [`Store`] holds every version of every key, so it can be read at any past revision. It can undo its
//! latest revisions, which lets a search try a write and backtrack. A request that changes one or more
//! keys advances the revision by one; nothing else does. An empty store starts at revision 1.
//!
//! * [`Store::execute`] applies a request and returns the response that etcd must give.
//! * [`differ`] compares that response with the recorded one, field by field.
//! * [`validate`] finds the requests that etcd rejects before they reach the store.
//! * [`View`] reads the store at the current or a past revision.
//!
//! The store does not model compaction. A compaction only forbids reads, and its response does not say
//! when it took effect, so the caller checks it.

mod compare;
mod execute;
mod index;
mod leases;
mod mismatch;
mod read;
mod span;
mod store;
#[cfg(test)]
mod tests;
mod validate;

pub use compare::differ;
pub use execute::Refusal;
pub(crate) use index::KeyIndex;
pub use mismatch::{FieldValue, Mismatch, Scope};
pub use read::{View, holds};
pub use span::Span;
pub use store::{Change, Store, Version};
pub use validate::{Invalid, Validity, validate};
