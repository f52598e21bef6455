//! A member's condition, which a starting peer needs in order to decide what to do.

use std::net::SocketAddr;

use mettle_api::peer::{ReportResponse, StandingRequest, reporter_client::ReporterClient};
use serde::{Deserialize, Serialize};
use tonic::{Code, Request, Status};

use super::head::{Speaker, introduction};
use super::history::History;
use super::outbound::channel;
use super::refusal::is_removed;
use super::seal::{open, seal};
use super::standing::{self, ANSWER_WITHIN, Standing};
use crate::command::MemberRecord;
use crate::consensus::types::{NodeId, Term};
use crate::identity::{Identity, Life};
use crate::platform::Platform;

/// What a member is doing. New conditions are added at the end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    /// It takes part in consensus, and knows a leader.
    Serving,
    /// It takes part in consensus, and knows no leader.
    #[default]
    Leaderless,
    /// It has no log, and has not begun one yet.
    Empty,
    /// Its log is readable, and older than what it has promised.
    OldCopy,
    /// It takes no part for another reason, such as damage.
    Waiting,
}

/// What a member reports of itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// What it is doing.
    pub condition: Condition,
    /// Its term.
    pub term: Term,
    /// Its log.
    pub history: History,
    /// The members that it knows.
    pub members: Vec<MemberRecord>,
}

/// `known` is the incarnation in which this member knows the one that asks.
pub(super) fn response(known: Life, report: &Report) -> ReportResponse {
    ReportResponse { report: seal(&(known, report)).into() }
}

/// As [`ask_standing`](super::ask_standing). There is no report from an earlier release, nor for a removed member.
///
/// # Errors
/// When the peer does not respond, or is another member.
pub async fn ask(
    platform: &Platform,
    own: Speaker,
    to: NodeId,
    addr: SocketAddr,
) -> Result<(Standing, Option<Report>), Status> {
    let mut request = Request::new(StandingRequest { head: Some(introduction(own, to)) });
    request.set_timeout(ANSWER_WITHIN);
    let response = match ReporterClient::new(channel(platform, addr)).report(request).await {
        Err(status) if status.code() == Code::Unimplemented => {
            return Ok((standing::ask(platform, own, to, addr).await?, None));
        }
        Err(status) if is_removed(&status, Identity { member_id: to, ..own.identity }, own) => {
            return Ok((Standing { is_removed: true, ..Standing::default() }, None));
        }
        response => response?.into_inner(),
    };
    let (life, report): (Life, Report) = open(&response.report)?;
    let is_empty = report.history.last.index == 0;
    Ok((Standing { is_removed: false, is_empty, life, takes_introductions: true }, Some(report)))
}
