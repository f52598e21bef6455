//! Keeps the draws of runs with the same seed apart.

pub(crate) use mettle_observe::salt::of;
