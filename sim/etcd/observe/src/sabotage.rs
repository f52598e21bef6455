//! The sabotages of the observer. See [`mettle_world::sabotage`].

/// Every sabotage of this crate. `sabotaged!` rejects any other name at compile time.
pub const NAMES: &[&str] = &["no fact is heard", "no last look at the disks", "no copy is opened"];
