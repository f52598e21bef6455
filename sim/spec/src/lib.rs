//! [`RunSpec`], the description of a run that the etcd harness works from.
#![doc(hidden)]

pub mod limits;
mod spec;

pub use limits::FAULT_WRITES_MAX;
pub use spec::RunSpec;

#[cfg(test)]
mod tests;
