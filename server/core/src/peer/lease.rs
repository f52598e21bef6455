//! The `Lease` RPC, with which a follower forwards lease renewals and TTL lookups to the leader.
//!
//! Queries and results travel as checksummed batches. Older versions know only the single-lease fields of the two
//! messages, so this module falls back to those fields, both as client and as server.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use mettle_api::peer::peer_client::PeerClient;
use mettle_api::peer::{LeaseRequest, LeaseResponse};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;
use tonic::Status;

use super::Peers;
use super::checksum::{crc_of_lease, damaged, open, seal};
use super::header::header;
use crate::consensus::types::NodeId;
use crate::planted;
use crate::platform::{Clock, timeout};

/// Maximum number of lease queries in one request.
pub const LEASE_QUESTIONS_MAX: usize = 256;
/// Upper bound on the encoded size of one query, including its share of the batch overhead.
const QUERY_BYTES: usize = 12;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a batch's first result waits for the others, beyond one quorum round. The wait is limited because a
/// renewal may have to wait for the log.
const BATCH_LINGER: Duration = Duration::from_millis(50);

/// A renewal or TTL lookup of one lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseQuery {
    /// The lease id.
    pub id: i64,
    /// Whether to renew the lease to its full TTL.
    pub renews: bool,
}

/// The granted and remaining TTL of a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseTime {
    /// The granted TTL, in seconds.
    pub granted: i64,
    /// The remaining TTL.
    pub left: Duration,
}

/// The leader's result for one lease; `None` if the lease does not exist.
type Found = Option<LeaseTime>;

impl Peers {
    /// Sends lease queries to the leader. Results are in query order, with `None` where the leader gave no result.
    ///
    /// # Errors
    /// Fails if the leader does not respond.
    pub async fn ask_lessor(
        &self,
        to: NodeId,
        questions: &[LeaseQuery],
    ) -> Result<Vec<Option<Found>>, Status> {
        let mut answers = ask(questions, |request| self.call_lessor(to, request)).await?;
        if planted!("follower_reports_full_ttl") {
            for time in answers.iter_mut().flatten().flatten() {
                time.left = Duration::from_secs(time.granted as u64);
            }
        }
        Ok(answers)
    }

    async fn call_lessor(&self, to: NodeId, asked: LeaseRequest) -> Result<LeaseResponse, Status> {
        let link = self.0.links.get(to).ok_or_else(|| Status::not_found("no such member"))?;
        let channel = link.questions(&self.0.platform);
        let head = Some(header(self.0.own, to));
        let mut request = self.voucher_for(to).attach(LeaseRequest { head, ..asked });
        request.set_timeout(REQUEST_TIMEOUT);
        let answer = PeerClient::new(channel.clone()).lease(request).await;
        Ok(answer.inspect_err(|_| channel.renew())?.into_inner())
    }
}

/// Sends all queries in one request, falling back to one request per query if the leader runs an older version.
async fn ask<F: Future<Output = Result<LeaseResponse, Status>>>(
    questions: &[LeaseQuery],
    call: impl Fn(LeaseRequest) -> F,
) -> Result<Vec<Option<Found>>, Status> {
    // Planted bug: each query is sent without a checksum.
    if planted!("lease_request_without_checksum") {
        let each = questions.iter().map(|&LeaseQuery { id, renews }| {
            call(LeaseRequest { id, renews, ..LeaseRequest::default() })
        });
        return join_all(each).await.into_iter().map(|answer| single(&answer?)).collect();
    }
    let all = LeaseRequest { questions: seal(&questions).into(), ..LeaseRequest::default() };
    let LeaseResponse { answers, .. } = call(all).await?;
    if !answers.is_empty() {
        return open(&answers);
    }
    // Checksum each query too: the leader may support batches and have missed this one because of a bit flip.
    let each = questions.iter().map(|&question| {
        let LeaseQuery { id, renews } = question;
        call(LeaseRequest { head: None, id, renews, questions: seal(&vec![question]).into() })
    });
    join_all(each).await.into_iter().map(|answer| single(&answer?)).collect()
}

/// Decodes the response to a single query, in either the batch or the single-lease format.
fn single(answer: &LeaseResponse) -> Result<Option<Found>, Status> {
    if !answer.answers.is_empty() {
        return Ok(open::<Vec<Option<Found>>>(&answer.answers)?.pop().flatten());
    }
    if answer.crc != crc_of_lease(answer) {
        return Err(damaged("answer"));
    }
    let left = Duration::from_millis(answer.left_ms);
    Ok(Some(answer.found.then_some(LeaseTime { granted: answer.granted, left })))
}

/// Decodes the queries of a request.
pub(super) fn questions(request: &LeaseRequest) -> Result<Vec<LeaseQuery>, Status> {
    if request.questions.is_empty() {
        return Ok(vec![LeaseQuery { id: request.id, renews: request.renews }]);
    }
    let is_short = request.questions.len() <= LEASE_QUESTIONS_MAX * QUERY_BYTES;
    let all: Option<Vec<_>> = is_short.then(|| open(&request.questions)).transpose()?;
    all.filter(|all| all.len() <= LEASE_QUESTIONS_MAX).ok_or_else(|| {
        Status::invalid_argument(format!("too many leases: ask for {LEASE_QUESTIONS_MAX} at most"))
    })
}

/// Waits for the lessor's first result, then briefly for the others. The follower retries those that are left out.
pub(super) async fn replies(
    clock: &dyn Clock,
    received_at: Instant,
    replies: Vec<oneshot::Receiver<Found>>,
) -> Vec<Option<Found>> {
    let mut answers = vec![None; replies.len()];
    let mut open = FuturesUnordered::new();
    for (answer, reply) in answers.iter_mut().zip(replies) {
        open.push(async move {
            *answer = reply.await.ok();
            answer.is_some()
        });
    }
    // A full queue drops a query at once, which says nothing about when the others are due.
    while open.next().await == Some(false) {}
    let first_took = clock.now().saturating_duration_since(received_at);
    let _ = timeout(clock, linger(first_took), open.count()).await;
    answers
}

/// Returns how long to wait for the rest of a batch. The lessor may have started a quorum round before it had all the
/// queries, so the rest needs another round, which takes about as long as the first result did.
fn linger(first_took: Duration) -> Duration {
    if planted!("lease_batch_ignores_round_trip") {
        return BATCH_LINGER;
    }
    // Leave time for the response to reach the follower.
    BATCH_LINGER + first_took.min(REQUEST_TIMEOUT.saturating_sub(first_took) / 2)
}

/// Encodes the results in the format that the request used.
pub(super) fn answer(
    request: &LeaseRequest,
    answers: &[Option<Found>],
) -> Result<LeaseResponse, Status> {
    let mut answer = LeaseResponse::default();
    if !request.questions.is_empty() {
        return Ok(LeaseResponse { answers: seal(&answers).into(), ..answer });
    }
    let [Some(found)] = answers else {
        return Err(Status::unavailable("the member is not the leader"));
    };
    if let Some(LeaseTime { granted, left }) = *found {
        (answer.found, answer.granted, answer.left_ms) = (true, granted, left.as_millis() as u64);
    }
    Ok(LeaseResponse { crc: crc_of_lease(&answer), ..answer })
}

#[cfg(all(test, not(madsim)))]
mod tests;
