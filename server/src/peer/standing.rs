//! The question of a member with an empty log: is anything there, and who am I to you? And of one that
//! has lost its log: take me in anew, in this life.

use std::net::SocketAddr;
use std::time::Duration;

use mettle_api::peer::{StandingRequest, StandingResponse, peer_client::PeerClient};
use tonic::{Request, Status};

use super::head::{Speaker, introduction};
use super::outbound::channel;
use super::refusal::is_removed;
use super::seal::{crc_of_standing, damaged};
use crate::consensus::types::NodeId;
use crate::identity::{Identity, Life};
use crate::platform::Platform;

/// An answer is waited for so long.
pub(super) const ANSWER_WITHIN: Duration = Duration::from_secs(1);

/// How a peer stands, and what it knows of the member that asks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Standing {
    /// The cluster has removed this member.
    pub is_removed: bool,
    /// The peer's log has no entry.
    pub is_empty: bool,
    /// The life in which the peer knows this member; of incarnation 0 when it does not.
    pub life: Life,
    /// The peer's program keeps newcomers on its disk.
    pub takes_introductions: bool,
}

/// Asks one peer. A speaker with a life asks to be taken in anew; the answer says that life once the log
/// has done so.
///
/// # Errors
/// When it does not answer, or takes the question for another member's.
pub async fn ask(
    platform: &Platform,
    own: Speaker,
    to: NodeId,
    addr: SocketAddr,
) -> Result<Standing, Status> {
    let mut client = PeerClient::new(channel(platform, addr));
    let mut request = Request::new(StandingRequest { head: Some(introduction(own, to)) });
    request.set_timeout(ANSWER_WITHIN);
    let answer = match client.standing(request).await {
        Err(status) if is_removed(&status, Identity { member_id: to, ..own.identity }, own) => {
            return Ok(Standing { is_removed: true, ..Standing::default() });
        }
        answer => answer?.into_inner(),
    };
    let StandingResponse { empty, known_incarnation, known_boot, crc, takes_introductions } =
        answer;
    if crc != crc_of_standing(&answer) {
        return Err(damaged("answer"));
    }
    let life = Life { incarnation: known_incarnation, boot: known_boot };
    Ok(Standing { is_removed: false, is_empty: empty, life, takes_introductions })
}

/// The response of a member that knows the one that asks in this incarnation.
pub(super) fn response(is_empty: bool, known: Life) -> StandingResponse {
    let response = StandingResponse {
        empty: is_empty,
        known_incarnation: known.incarnation,
        known_boot: known.boot,
        crc: 0,
        takes_introductions: true,
    };
    StandingResponse { crc: crc_of_standing(&response), ..response }
}
