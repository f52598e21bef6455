//! The options of a check.

use crate::{Assumption, Level};

/// What a history is checked against. The default is `strict-serializable`, without assumptions.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The isolation level that the system promises.
    pub level: Level,
    /// What may be assumed about the versions of a register.
    pub assumptions: Vec<Assumption>,
}

impl Options {
    /// Returns the options for a level, without assumptions.
    pub fn new(level: Level) -> Options {
        Options { level, assumptions: Vec::new() }
    }
}
