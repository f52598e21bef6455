//! Support for follow mode (`follow`): finds the writes that could have produced each unclaimed
//! revision, and the writes that remain available for later windows.
//!
//! [`ambiguity`] tracks revisions with several possible writers. [`writers`] finds these writers once
//! an order is known. [`reservations`] holds the possible writers of earlier windows, and [`claims`]
//! tracks which of them a replay uses. None of this is used when a whole history is checked at once.

pub(crate) mod ambiguity;
mod claims;
pub(super) mod reservations;
pub(super) mod writers;

use ambiguity::Attribution;

/// The writes that could have produced each unclaimed revision.
#[derive(Debug, Default)]
pub(crate) struct PossibleWriters {
    /// The first *guessed* revision: one that a write with a different effect could also have produced.
    pub(crate) guessed: Option<i64>,
    /// One entry per unclaimed revision. A guessed revision lists only the chosen write.
    pub(crate) attributions: Vec<Attribution>,
}
