//! The request of a newcomer: keep on your disk that I am here.

use mettle_api::peer::{IntroduceRequest, peer_client::PeerClient};
use tonic::{Code, Request, Status};

use super::head::{Speaker, introduction};
use super::outbound::channel;
use super::register::Beginning;
use super::standing::{self, ANSWER_WITHIN};
use super::{Inner, Peers};
use crate::consensus::types::NodeId;

impl Peers {
    /// Returns when one peer has this member on its disk, or is an earlier program, which cannot do that.
    ///
    /// # Errors
    /// When the peer does not answer, refuses this member, or has a disk that takes too long.
    pub async fn introduce(&self, to: NodeId) -> Result<(), Status> {
        let Inner { own, platform, .. } = &*self.0;
        let addr = self.address(to).ok_or_else(|| Status::unavailable("no such peer"))?;
        let mut request = Request::new(IntroduceRequest { head: Some(introduction(*own, to)) });
        request.set_timeout(ANSWER_WITHIN);
        let Err(status) = PeerClient::new(channel(platform, addr)).introduce(request).await else {
            return Ok(());
        };
        if status.code() != Code::Unimplemented {
            return Err(status);
        }
        // Any server may answer with that code. Only the peer itself answers this question.
        let asker = Speaker { beginning: Beginning::default(), ..*own };
        let standing = standing::ask(platform, asker, to, addr).await?;
        if standing.takes_introductions || standing.is_removed { Err(status) } else { Ok(()) }
    }
}
