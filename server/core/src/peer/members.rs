//! The `Members` RPC, with which a joining member fetches the cluster id and member list.

use std::net::SocketAddr;
use std::time::Duration;

use mettle_api::peer::{MembersRequest, MembersResponse, peer_client::PeerClient};
use serde::{Deserialize, Serialize};
use tonic::metadata::MetadataValue;
use tonic::{Request, Response, Status};

use super::checksum::{damaged, open, seal};
use super::header::{PEER_FORMAT_VERSION, check_version};
use super::outbound::channel;
use crate::command::MemberRecord;
use crate::platform::Platform;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// The response header of a member that has no leader. Earlier releases neither send nor read it.
const NO_LEADER: &str = "mettle-no-leader";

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
    Ok(query(platform, addr).await?.0)
}

/// Like [`ask`], and also returns whether the member has a leader. Without one, its list may stay stale indefinitely.
pub async fn query(platform: &Platform, addr: SocketAddr) -> Result<(Roster, bool), Status> {
    let response = call(platform, addr).await?;
    let roster: Roster = open(&response.get_ref().roster).map_err(|_| damaged("answer"))?;
    Ok((roster, !response.metadata().contains_key(NO_LEADER)))
}

/// Returns whether the member at `addr` can apply auth commands.
///
/// # Errors
/// As [`ask`].
pub async fn supports_auth(platform: &Platform, addr: SocketAddr) -> Result<bool, Status> {
    Ok(call(platform, addr).await?.into_inner().supports_auth)
}

async fn call(platform: &Platform, addr: SocketAddr) -> Result<Response<MembersResponse>, Status> {
    let mut client = PeerClient::new(channel(platform, addr));
    let mut request = Request::new(MembersRequest { format_version: PEER_FORMAT_VERSION });
    request.set_timeout(REQUEST_TIMEOUT);
    client.members(request).await
}

/// Builds the response, provided that the requester uses the same format version.
pub(super) fn answer(
    request: MembersRequest,
    roster: &Roster,
    has_leader: bool,
) -> Result<Response<MembersResponse>, Status> {
    check_version(request.format_version)?;
    let mut response =
        Response::new(MembersResponse { roster: seal(roster).into(), supports_auth: true });
    if !has_leader {
        response.metadata_mut().insert(NO_LEADER, MetadataValue::from_static("1"));
    }
    Ok(response)
}
