//! Two operators ask for the same change of members at the same time, at different members: the cluster makes it once,
//! and begins no change before the last one is over.

use mettle_scenarios::checks;
use tonic::Status;

use super::Operator;
use super::replace::Place;
use crate::member::Member;

impl Operator<'_> {
    /// The members that are asked for a change; the second only where there are two operators.
    pub(super) fn asked(&self, place: &Place, attempt: usize) -> [Member; 2] {
        [attempt, attempt + 1].map(|attempt| self.helper(place.member, attempt))
    }

    /// Waits for the answer, or for both; says who answered, and what.
    pub(super) async fn answer<T>(
        &self,
        place: &Place,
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
            let reason = format!("{at} and {other} both made the same change for {}", place.member);
            self.run.broken(checks::CHANGE_ONCE, reason);
        }
        if second.is_ok() { (other, second) } else { (at, first) }
    }
}
