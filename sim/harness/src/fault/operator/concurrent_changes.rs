//! Sends the same membership change to two members concurrently. At most one call may succeed, because the cluster
//! processes one change at a time.

use mettle_scenarios::checks;
use tonic::Status;

use super::Operator;
use super::replace::Replacement;
use crate::member::Member;

impl Operator<'_> {
    /// Returns the two members to send a change to. The second is used only if the change is sent twice.
    pub(super) fn asked(&self, place: &Replacement, attempt: usize) -> [Member; 2] {
        [attempt, attempt + 1].map(|attempt| self.helper(place.member, attempt))
    }

    /// Awaits the first call, or both if the change is sent twice. Returns a member and its result, preferring success.
    pub(super) async fn answer<T>(
        &self,
        place: &Replacement,
        [at, other]: [Member; 2],
        first: impl Future<Output = Result<T, Status>>,
        second: impl Future<Output = Result<T, Status>>,
    ) -> (Member, Result<T, Status>) {
        if !place.has_two_operators || other == at {
            return (at, first.await);
        }
        let (first, second) = tokio::join!(first, second);
        if first.is_ok() || second.is_ok() {
            self.run.looked(checks::CHANGE_ONCE);
        }
        if first.is_ok() && second.is_ok() {
            let reason = format!(
                "concurrent calls on {at} and {other} for the same change to {} both succeeded",
                place.member
            );
            self.run.broken(checks::CHANGE_ONCE, reason);
        }
        if second.is_ok() { (other, second) } else { (at, first) }
    }
}
