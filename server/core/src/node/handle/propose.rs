//! Proposes commands, unless a local check such as the space quota already rejects them.

use tokio::sync::oneshot;

use super::Handle;
use crate::apply::alarm_rejection;
use crate::auth::Caller;
use crate::command::{Alarm, Applied, AuthError, Body, Draft, Proposable, ProposalId, Rejected};
use crate::meters::Operation;
use crate::node::event::{NodeError, Proposal};
use crate::node::flow::inbox_budget;
use crate::node::timeout_window::timeout_window;
use crate::{planted, probe};

impl Handle {
    /// Proposes an internal command, without permission checks, and waits until this member has applied it.
    pub async fn propose<R: Proposable>(
        &self,
        request: R,
    ) -> Result<Result<R::Answer, Rejected>, NodeError> {
        let (is_enabled, body) = (self.store().auth().policy().is_enabled, request.into_body());
        // Earlier releases do not know the system caller.
        let caller = if is_enabled { Caller::SYSTEM } else { Caller::default() };
        let mut applied = self.propose_as(caller, &body).await?;
        if matches!(applied, Err(Rejected::Auth(AuthError::UserEmpty))) {
            // Authentication was enabled in between.
            applied = Box::pin(self.propose_as(Caller::SYSTEM, &body)).await?;
        }
        // Proposal ids are unique, so the result always has this request's type.
        Ok(applied.map(|it| R::answer(it).expect("the result must match the proposal's type")))
    }

    /// Proposes a command for `caller`, whose permissions are checked when it is applied.
    pub async fn propose_as(
        &self,
        caller: Caller,
        body: &Body,
    ) -> Result<Result<Applied, Rejected>, NodeError> {
        if self.is_refused_by_alarm(body) {
            // The cluster may have disarmed it long ago, if this member lags or replays its log.
            Box::pin(self.read_index()).await?;
        }
        if body.grows() && !self.has_space() {
            probe!("write refused, no space");
            return Ok(Err(Rejected::NoSpace));
        }
        if body.grows() && self.is_over_quota() {
            let alarm = Alarm { member: self.identity().member_id, is_raised: true };
            tracing::warn!("the store exceeds --quota-backend-bytes: raising the NOSPACE alarm");
            // If this proposal is lost, the next write over the quota raises the alarm.
            let _ = Box::pin(self.submit(Caller::default(), &Body::Alarm(alarm))).await;
            return Ok(Err(Rejected::NoSpace));
        }
        if body.is_write() && !self.store().cluster().corrupt.is_empty() {
            return Ok(Err(Rejected::Corrupt));
        }
        self.submit(caller, body).await
    }

    fn is_refused_by_alarm(&self, body: &Body) -> bool {
        if planted!("stale_alarm_refuses_write") {
            return false;
        }
        // A member with a full disk refuses at once, because it may be unable to catch up.
        self.0.ballast.is_held() && alarm_rejection(&self.store().cluster(), body).is_some()
    }

    async fn submit(
        &self,
        caller: Caller,
        body: &Body,
    ) -> Result<Result<Applied, Rejected>, NodeError> {
        crate::window!("window before proposal");
        let draft = Draft::new(caller.header(ProposalId::default()), body);
        let (reply, answer) = oneshot::channel();
        let timer = self.0.meters.request(Operation::of(body));
        let _pending = self.0.metrics.proposals_pending.enter();
        let answer = match inbox_budget::proposed(&self.0.proposed, Proposal { draft, reply }) {
            Ok(event) => timeout_window!("window during proposal", self.ask(event, answer)),
            Err(error) => Err(error),
        };
        timer.finish(matches!(answer, Ok(Ok(_))));
        crate::window!("window after proposal");
        answer.and_then(|answer| answer).inspect_err(|_| self.0.metrics.proposals_failed.add(1))
    }
}
