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
use crate::command::{Attributes, MemberRecord};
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

/// A member's view of its cluster.
#[derive(Clone, Debug)]
pub struct Listing {
    /// The cluster id and the members.
    pub roster: Roster,
    /// Without a leader, the list may stay stale indefinitely.
    pub has_leader: bool,
    /// What the members that have started have published. Earlier releases do not send it.
    pub published: Option<Vec<Attributes>>,
}

/// Fetches the cluster id and member list from the member at `addr`.
///
/// # Errors
/// Fails if the member does not respond or has not finished starting.
pub async fn ask(platform: &Platform, addr: SocketAddr) -> Result<Roster, Status> {
    Ok(query(platform, addr).await?.roster)
}

/// Like [`ask`], with all that the member reports.
pub async fn query(platform: &Platform, addr: SocketAddr) -> Result<Listing, Status> {
    let (metadata, response, _) = call(platform, addr).await?.into_parts();
    let roster = open(&response.roster).map_err(|_| damaged("answer"))?;
    let published =
        (!response.published.is_empty()).then(|| open(&response.published)).transpose()?;
    Ok(Listing { roster, has_leader: !metadata.contains_key(NO_LEADER), published })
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
    (roster, published): &(Roster, Vec<Attributes>),
    has_leader: bool,
) -> Result<Response<MembersResponse>, Status> {
    check_version(request.format_version)?;
    let mut response = Response::new(MembersResponse {
        roster: seal(roster).into(),
        supports_auth: true,
        published: seal(published).into(),
    });
    if !has_leader {
        response.metadata_mut().insert(NO_LEADER, MetadataValue::from_static("1"));
    }
    Ok(response)
}
