//! Reduces a failing plan while it fails in the same way. The caller runs the candidates, as an [`Evaluator`].
//!
//! | module | purpose |
//! |---|---|
//! | `strategy` | decides which reductions to try, in which order |
//! | `search` | applies the reductions after which the run still fails |
//! | `part` | defines the elements that can be removed |
//! | `found` | describes a failing run |

mod found;
mod part;
mod search;
mod strategy;
#[cfg(test)]
mod tests;

pub use found::{FaultActivation, Found, finding, is_failure};
pub use part::{defaults, fault_ids, until, without};
pub use search::{Candidate, Evaluator, Hit, Search, Smallest, Stop};
pub use strategy::{LONG_CONVERGE_NS, shrink};
