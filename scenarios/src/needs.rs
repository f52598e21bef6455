//! What an action needs from the cluster at the moment it is due. If a need is unmet, the action is skipped with that
//! reason. No other combination of features, faults and checks is excluded at run time.

pub use crate::kinds::Need;

use crate::fault::Kind;

/// Returns the needs of a kind of action.
pub fn of(kind: &Kind) -> Vec<Need> {
    kind.needs.to_vec()
}
