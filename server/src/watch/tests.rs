//! Stories of watchers, and random ones against what each watcher must be told.

mod figures;
mod invariants;
mod previous;
mod property;
mod script;
mod shared;
