//! Modules of earlier releases whose items have moved.

/// Now the `mettle-search` crate.
///
/// ```
/// use mettle_checker::search::{Found, Limits, Model, Outcome, register::Register, search};
/// fn without_calls(model: &impl Model) -> Found {
///     search(model, &[], &Limits::default())
/// }
/// assert_eq!(without_calls(&Register::default()).outcome, Outcome::Linearizable(vec![]));
/// ```
pub mod search {
    pub use mettle_search::{
        Call, Limits, Lookahead, Model, Outcome, SearchResult as Found, Stuck, append, register,
        search, shrink,
    };
}

/// The rest is now in `mettle-page`, which depends on this crate.
pub mod view {
    pub use crate::changes;
    pub use crate::display::row;
}
