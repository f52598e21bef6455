//! Queries or renews a lease's remaining TTL, which only the leader tracks.

use std::pin::pin;
use std::time::Duration;

use tokio::sync::oneshot;

use super::Handle;
use crate::consensus::types::NodeId;
use crate::node::event::NodeError;
use crate::node::lease::lessor::{LessorMessage, LessorRequest};
use crate::peer::LeaseTime;
use crate::platform::timeout;

/// Delay before a lease request to the leader is retried.
const RETRY_DELAY: Duration = Duration::from_millis(50);

impl Handle {
    /// Returns a lease's TTL from the leader, after renewing it if `renews` is set; `None` if the lease does not exist.
    pub async fn lease_time(&self, id: i64, renews: bool) -> Result<Option<LeaseTime>, NodeError> {
        let clock = &self.0.platform.clock;
        let answered = async {
            loop {
                let leader = self.status().leader;
                let time = if leader == self.0.identity.member_id {
                    let (reply, time) = oneshot::channel();
                    let _ = self
                        .0
                        .lessor
                        .send(LessorMessage::Asked(LessorRequest { id, renews, reply }))
                        .await;
                    time.await.ok()
                } else if leader == 0 {
                    None
                } else {
                    self.ask_lessor(leader, id, renews).await
                };
                match time {
                    Some(time) => return time,
                    None => clock.sleep(RETRY_DELAY).await,
                }
            }
        };
        let time = timeout(&**clock, self.request_timeout(), answered).await;
        crate::window!("window after lease lookup");
        time.map_err(|_| NodeError::Timeout)
    }

    /// Forwards the request to `leader`. Returns `None` if the request fails or the leader changes.
    async fn ask_lessor(&self, leader: NodeId, id: i64, renews: bool) -> Option<Option<LeaseTime>> {
        let mut asked = pin!(async {
            let (reply, time) = oneshot::channel();
            let _ = self.0.relay.send(LessorRequest { id, renews, reply }).await;
            time.await
        });
        while self.status().leader == leader {
            tokio::select! {
                biased;
                time = &mut asked => return time.ok(),
                () = self.0.platform.clock.sleep(RETRY_DELAY) => {}
            }
        }
        None
    }
}
