//! Checks linearizability of the whole key space by sorting instead of searching.
//!
//! Every etcd response carries a revision. The revisions determine the order of the operations, so
//! the checker only has to verify that one order.
//!
//! # The theorem
//!
//! * An operation's **slot** is its position in the order. The write that produced revision r has
//!   slot 2r; two writes in one slot are a violation. An **observer** is a linearizable operation that
//!   changed nothing. If it saw revision r, it has slot 2r+1, the **gap** after r.
//! * **Theorem.** If every operation has a slot, the history is linearizable if and only if
//!   1. replaying the writes in slot order reproduces every recorded response, where an operation at
//!      2r+1 reads the state after r, and
//!   2. no operation was called after an operation with a higher slot had returned.
//!
//!   *Sufficient*: order the operations by (slot, call time). Only observers share a slot, and they
//!   commute. If a returned before b was called, then slot(a) <= slot(b) by 2, and if the slots are
//!   equal, call order puts a first. The responses are correct by 1. *Necessary*: in any valid order
//!   the sequential store is at revision r exactly between the writes of r and r+1, and every
//!   response carries its revision. So the writes are in revision order, and every observer is in
//!   its gap.
//!
//! etcd promises that the header carries the revision at which the request was applied. The replay
//! verifies this promise.
//!
//! # Writes with an unknown outcome
//!
//! An **indeterminate write** was called but got no definite response. It produced a revision,
//! changed nothing, or was never applied. Only in the first case does it need a slot. An **unclaimed
//! revision**, or **hole**, is a revision that no acknowledged write produced. An indeterminate write
//! must have produced it; the search **fills** the hole by choosing one.
//!
//! An indeterminate write can fill hole r only if it was called **in time**, that is, before any
//! operation with a slot above 2r returned. A write that is in time for one hole is in time for every
//! later hole.
//!
//! `replay` runs a backtracking search over the holes only. At each hole it opens a `choice_point`
//! with the candidates that `response_evidence` and `watch_evidence` allow. If there is no evidence,
//! `candidates` ranks all writes that were called in time. `feasibility` checks that enough holes
//! remain for the writes that are known to have taken effect. After a contradiction, `conflict_set`
//! finds the choice points that caused it, and the search backjumps to the latest of them. If it
//! backjumps often even though watch events show what each hole changed, `matching` assigns writes to
//! holes by bipartite matching, or proves that there are too few writes.
//!
//! Linearizable responses are hard constraints. Watch events and serializable reads may be wrong: if
//! no order fits them, `order` retries without them. A failed search reports the highest revision that it
//! reached; `blame` then tests whether that names the right response.
//!
//! # Operations without a slot
//!
//! The response to a compaction, or a definite error, does not determine a slot. Such an operation is
//! **unplaced**. `unplaced` checks that it is valid in at least one slot.
//!
//! # Follow mode
//!
//! `follow` checks a history one window of revisions at a time, while the history is being written. It
//! needs to know which other writes could have filled each hole, and which writes remain available for
//! later windows. The code that only `follow` needs is in `follow_support`.

mod acknowledged;
mod against_order;
mod by_revision;
mod checked_range;
pub(crate) mod follow_support;
mod indeterminate;
mod key_fit;
mod key_timeline;
mod lease_order;
mod messages;
mod neighbours;
pub(crate) mod observations;
mod omissions;
pub(crate) mod ops;
mod order;
pub(crate) mod real_time;
mod replay;
mod response_evidence;
mod unplaced;
mod watch_evidence;

pub(crate) use acknowledged::{KnownChanges, known_changes, wrong_keys};
pub(crate) use against_order::against_order;
pub(crate) use checked_range::{Bounds, CheckedRange};
pub(crate) use order::{MismatchedField, Ordered, order};
pub(crate) use replay::Placement;
pub(crate) use watch_evidence::{kind_of, local_answer, place_of, wrong_creation};
