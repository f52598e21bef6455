//! The question of a member that does not lead: what has a lease left?

use std::time::Duration;

use mettle_api::peer::{LeaseRequest, LeaseResponse, peer_client::PeerClient};
use tonic::{Request, Status};

use super::Peers;
use super::head::introduction;
use super::seal::{crc_of_lease, damaged};
use crate::consensus::types::NodeId;
use crate::planted;

/// An answer is waited for so long.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// The time of a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseTime {
    /// For how long it was granted (s).
    pub granted: i64,
    /// What it has left.
    pub left: Duration,
}

impl Peers {
    /// Asks the leader for the time of a lease, which begins anew if `renews`.
    ///
    /// # Errors
    /// When the member does not answer, or does not lead.
    pub async fn ask_lessor(
        &self,
        to: NodeId,
        id: i64,
        renews: bool,
    ) -> Result<Option<LeaseTime>, Status> {
        let link = self.0.links.get(to).ok_or_else(|| Status::not_found("no such member"))?;
        let questions = link.questions(&self.0.platform);
        let mut client = PeerClient::new(questions.clone());
        let head = Some(introduction(self.0.own, to));
        let mut request = Request::new(LeaseRequest { head, id, renews });
        request.set_timeout(ANSWER_WITHIN);
        let answer = client.lease(request).await.inspect_err(|_| questions.renew());
        let answer = answer?.into_inner();
        if answer.crc != crc_of_lease(&answer) {
            return Err(damaged("answer"));
        }
        let LeaseResponse { found, granted, left_ms, crc: _ } = answer;
        let left_ms = if planted!("M55") { granted as u64 * 1000 } else { left_ms };
        Ok(found.then(|| LeaseTime { granted, left: Duration::from_millis(left_ms) }))
    }
}

/// The answer of the lessor.
pub(super) fn answer(time: Option<LeaseTime>) -> LeaseResponse {
    let answer = time.map_or_else(LeaseResponse::default, |LeaseTime { granted, left }| {
        LeaseResponse { found: true, granted, left_ms: left.as_millis() as u64, crc: 0 }
    });
    LeaseResponse { crc: crc_of_lease(&answer), ..answer }
}
