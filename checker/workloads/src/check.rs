//! What the check of each model does.

use std::fmt::Debug;
use std::panic::{RefUnwindSafe, UnwindSafe};

use crate::promises::Tolerance;
use crate::{Operation, Verdict};

/// The check of one model.
pub(crate) trait Check: Debug + Send + Sync + UnwindSafe + RefUnwindSafe {
    /// Fails if the operation is not one of the model's.
    fn push(&mut self, operation: &Operation) -> Result<(), String>;

    fn start_with(&mut self, _: &serde_json::Value) -> Result<(), String> {
        Err("only a bank has an initial state".to_owned())
    }

    fn verdict(&self, tolerance: Tolerance<'_>) -> Verdict;

    fn transactions(&self) -> Vec<&mettle_transactions::History> {
        Vec::new()
    }
}
