//! The `PeerStatus` RPC, with which a member with an empty log asks whether a peer has data and already knows it.
//!
//! A member that has lost its log also uses this RPC to request to rejoin under a new incarnation.

use std::net::SocketAddr;
use std::time::Duration;

use mettle_api::peer::{StandingRequest, StandingResponse, peer_client::PeerClient};
use tonic::{Request, Status};

use super::checksum::{crc_of_standing, damaged};
use super::header::{PeerHello, header};
use super::outbound::channel;
use super::rejection::is_removed;
use crate::consensus::types::NodeId;
use crate::identity::{BootId, Identity};
use crate::platform::Platform;

pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// A peer's status, and what the peer knows about the requesting member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PeerStatus {
    /// The cluster has removed this member.
    pub is_removed: bool,
    /// The peer's log is empty.
    pub is_empty: bool,
    /// The incarnation and boot count that the peer knows for this member; incarnation 0 if it knows none.
    pub life: BootId,
    /// The peer's version supports the `Introduce` RPC, which records new members on disk.
    pub takes_introductions: bool,
}

/// Fetches a peer's status. A non-zero incarnation in `own` is also a request to rejoin; the response echoes that
/// incarnation once the rejoin has been applied from the log.
///
/// # Errors
/// Fails if the peer does not respond or a different member is at `addr`.
pub(super) async fn ask(
    platform: &Platform,
    own: PeerHello,
    to: NodeId,
    addr: SocketAddr,
) -> Result<PeerStatus, Status> {
    let mut client = PeerClient::new(channel(platform, addr));
    let mut request = Request::new(StandingRequest { head: Some(header(own, to)) });
    request.set_timeout(REQUEST_TIMEOUT);
    let answer = match client.standing(request).await {
        Err(status) if is_removed(&status, Identity { member_id: to, ..own.identity }, own) => {
            return Ok(PeerStatus { is_removed: true, ..PeerStatus::default() });
        }
        answer => answer?.into_inner(),
    };
    let StandingResponse { empty, known_incarnation, known_boot, crc, takes_introductions } =
        answer;
    if crc != crc_of_standing(&answer) {
        return Err(damaged("answer"));
    }
    let life = BootId { incarnation: known_incarnation, boot: known_boot };
    Ok(PeerStatus { is_removed: false, is_empty: empty, life, takes_introductions })
}

/// Builds the response. `known` is the incarnation that this member knows for the requester.
pub(super) fn response(is_empty: bool, known: BootId) -> StandingResponse {
    let response = StandingResponse {
        empty: is_empty,
        known_incarnation: known.incarnation,
        known_boot: known.boot,
        crc: 0,
        takes_introductions: true,
    };
    StandingResponse { crc: crc_of_standing(&response), ..response }
}
