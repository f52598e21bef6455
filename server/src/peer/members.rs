//! The `Members` RPC, with which a joining member fetches the cluster id and member list.

use std::net::SocketAddr;
use std::time::Duration;

use mettle_api::peer::{MembersRequest, MembersResponse, peer_client::PeerClient};
use serde::{Deserialize, Serialize};
use tonic::{Request, Status};

use super::checksum::{damaged, open, seal};
use super::header::{PEER_FORMAT_VERSION, check_version};
use super::outbound::channel;
use crate::command::MemberRecord;
use crate::platform::Platform;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// A cluster and its members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Roster {
    /// The cluster id.
    pub cluster_id: u64,
    /// The members, ordered by id.
    pub members: Vec<MemberRecord>,
}

/// Fetches the cluster id and member list from the member at `addr`.
///
/// # Errors
/// Fails if the member does not respond or has not finished starting.
pub async fn ask(platform: &Platform, addr: SocketAddr) -> Result<Roster, Status> {
    open(&call(platform, addr).await?.roster).map_err(|_| damaged("answer"))
}

/// Returns whether the member at `addr` can apply auth commands.
///
/// # Errors
/// As [`ask`].
pub async fn supports_auth(platform: &Platform, addr: SocketAddr) -> Result<bool, Status> {
    Ok(call(platform, addr).await?.supports_auth)
}

async fn call(platform: &Platform, addr: SocketAddr) -> Result<MembersResponse, Status> {
    let mut client = PeerClient::new(channel(platform, addr));
    let mut request = Request::new(MembersRequest { format_version: PEER_FORMAT_VERSION });
    request.set_timeout(REQUEST_TIMEOUT);
    Ok(client.members(request).await?.into_inner())
}

/// Builds the response, provided that the requester uses the same format version.
pub(super) fn answer(request: MembersRequest, roster: &Roster) -> Result<MembersResponse, Status> {
    check_version(request.format_version)?;
    Ok(MembersResponse { roster: seal(roster).into(), supports_auth: true })
}
