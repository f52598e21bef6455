//! The operator's final checks, which leave one cluster to converge.

use super::{Phase, Stage};
use crate::action::operator::maintenance::conclude;

pub(super) const PHASE: Phase = Phase {
    stage: Stage::Healed,
    run: |progress| Box::pin(async { Ok(conclude(progress.attempt.run).await) }),
};
