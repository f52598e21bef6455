//! The parser that a server supplies for its WAL format.

pub use mettle_platform::DurableLog;

/// Creates the WAL parser for one member.
pub type LogReader = fn() -> Box<dyn DurableLog>;
