//! The `Report` RPC, with which a starting member learns a peer's condition to decide how to proceed.

use std::net::SocketAddr;

use mettle_api::peer::{ReportResponse, StandingRequest, reporter_client::ReporterClient};
use serde::{Deserialize, Serialize};
use tonic::{Code, Request, Status};

use super::checksum::{open, seal};
use super::header::{PeerHello, header};
use super::history::History;
use super::outbound::channel;
use super::rejection::is_removed;
use super::status::{self, PeerStatus, REQUEST_TIMEOUT};
use super::voucher::Vouchers;
use crate::command::MemberRecord;
use crate::consensus::types::{Index, NodeId, Term};
use crate::identity::{BootId, Identity};
use crate::platform::Platform;

/// A member's operating state. Append new variants at the end: the order is part of the wire format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    /// Participating in Raft, with a known leader.
    Serving,
    /// Participating in Raft, with no known leader.
    #[default]
    Leaderless,
    /// Has no log and has not created one yet.
    Empty,
    /// Has a readable but stale log, which lacks votes or entries that the member acknowledged.
    OldCopy,
    /// Not participating for another reason, such as corruption.
    Waiting,
}

/// A member's status report to its peers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The member's operating state.
    pub condition: Condition,
    /// Its current term.
    pub term: Term,
    /// A summary of its log.
    pub history: History,
    /// Its view of the cluster membership.
    pub members: Vec<MemberRecord>,
}

/// What a `--force-new-cluster` on another member would override. Earlier releases do not send it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stake {
    /// No later entry of the member's log is a client's write.
    pub latest_write: Index,
    /// The member has the flag too, and has not applied it yet.
    pub is_forcing: bool,
}

/// Encodes a report. `known` is the incarnation that this member knows for the requester.
pub(super) fn response(known: BootId, report: &Report, stake: Option<Stake>) -> ReportResponse {
    // Each release reads as many fields as it knows. The third is no longer used.
    ReportResponse { report: seal(&(known, report, false, stake)).into() }
}

/// A peer's response to a starting member.
pub struct Reply {
    pub status: PeerStatus,
    pub report: Option<Report>,
    pub stake: Option<Stake>,
}

/// Sends the `Report` request, or `Standing` to a peer that does not implement it. An incarnation in `own` is also a
/// request to rejoin.
///
/// # Errors
/// Fails if the peer does not respond or a different member is at `addr`.
pub async fn query(
    platform: &Platform,
    (own, vouchers): (PeerHello, &Vouchers),
    to: NodeId,
    addr: SocketAddr,
) -> Result<Reply, Status> {
    let bare = |status| Reply { status, report: None, stake: None };
    let message = StandingRequest { head: Some(header(own, to)) };
    let mut request = match own.beginning.life.incarnation {
        0 => Request::new(message),
        _ => vouchers.for_peer(platform, to).attach(message),
    };
    request.set_timeout(REQUEST_TIMEOUT);
    let response = match ReporterClient::new(channel(platform, addr)).report(request).await {
        Err(status) if status.code() == Code::Unimplemented => {
            return status::ask(platform, own, to, addr).await.map(bare);
        }
        Err(status) if is_removed(&status, Identity { member_id: to, ..own.identity }, own) => {
            return Ok(bare(PeerStatus { is_removed: true, ..PeerStatus::default() }));
        }
        response => response?.into_inner(),
    };
    let (life, report): (BootId, Report) = open(&response.report)?;
    let is_empty = report.history.last.index == 0;
    let status = PeerStatus { is_removed: false, is_empty, life, takes_introductions: true };
    let stake = open::<(BootId, Report, bool, Option<Stake>)>(&response.report).ok();
    Ok(Reply { status, report: Some(report), stake: stake.and_then(|(.., stake)| stake) })
}
