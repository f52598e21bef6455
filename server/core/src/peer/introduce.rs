//! The `Introduce` RPC, with which a new member asks a peer to record it on disk.

use std::net::SocketAddr;

use mettle_api::peer::{IntroduceRequest, peer_client::PeerClient};
use tonic::{Code, Status};

use super::handshake::BootState;
use super::header::{PeerHello, header};
use super::outbound::channel;
use super::status::{self, REQUEST_TIMEOUT};
use super::{Inner, Peers, ask_in_turn};
use crate::consensus::types::NodeId;

impl Peers {
    /// Returns once peer `to` has durably recorded this member, or turns out to run a version without this RPC.
    ///
    /// # Errors
    /// Fails if the peer does not respond, rejects this member, or times out writing to its disk.
    pub async fn introduce(&self, to: NodeId) -> Result<(), Status> {
        let addrs = self.addresses(to);
        if addrs.is_empty() {
            return Err(Status::unavailable("no such peer"));
        }
        ask_in_turn(addrs, |addr| self.introduce_at(to, addr)).await
    }

    async fn introduce_at(&self, to: NodeId, addr: SocketAddr) -> Result<(), Status> {
        let Inner { own, platform, .. } = &*self.0;
        let mut request =
            self.voucher_for(to).attach(IntroduceRequest { head: Some(header(*own, to)) });
        request.set_timeout(REQUEST_TIMEOUT);
        let Err(status) = PeerClient::new(channel(platform, addr)).introduce(request).await else {
            return Ok(());
        };
        if status.code() != Code::Unimplemented {
            return Err(status);
        }
        // Any server could return `Unimplemented`. Confirm with a status request, which only the peer can serve.
        let asker = PeerHello { beginning: BootState::default(), ..*own };
        let standing = status::ask(platform, asker, to, addr).await?;
        if standing.takes_introductions || standing.is_removed { Err(status) } else { Ok(()) }
    }
}
