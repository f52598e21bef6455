//! The questions of a member that does not lead: what have these leases left?
//!
//! Questions and answers travel as lists with a checksum. Earlier programs know only the *plain* fields of the two
//! messages, which hold one question and its answer. Such a program is answered, and asked, in those.

use std::time::Duration;

use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use mettle_api::peer::{LeaseRequest, LeaseResponse, peer_client::PeerClient};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;
use tonic::{Request, Status};

use super::Peers;
use super::head::introduction;
use super::seal::{crc_of_lease, damaged, open, seal};
use crate::consensus::types::NodeId;
use crate::planted;
use crate::platform::{Clock, timeout};

/// Most questions of one call.
pub const LEASE_QUESTIONS_MAX: usize = 256;
/// A question takes no more bytes in a payload, with its share of what stands around all questions.
const QUESTION_BYTES: usize = 12;
/// An answer is waited for so long.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// A renewal may have to wait for the log. The first answer of a call waits so long for the others.
const OTHERS_WITHIN: Duration = Duration::from_millis(50);

/// What has a lease left?
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseQuestion {
    /// Which lease.
    pub id: i64,
    /// Whether all of its time begins anew.
    pub renews: bool,
}

/// The time of a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseTime {
    /// For how long it was granted (s).
    pub granted: i64,
    /// What it has left.
    pub left: Duration,
}

/// What a leader says of a lease: nothing when there is no such lease.
type Found = Option<LeaseTime>;

impl Peers {
    /// Asks the leader. The answers stand in the order of the questions; one that the leader has left out is `None`.
    ///
    /// # Errors
    /// When the member does not answer.
    pub async fn ask_lessor(
        &self,
        to: NodeId,
        questions: &[LeaseQuestion],
    ) -> Result<Vec<Option<Found>>, Status> {
        let mut answers = ask(questions, |request| self.call_lessor(to, request)).await?;
        if planted!("M55") {
            for time in answers.iter_mut().flatten().flatten() {
                time.left = Duration::from_secs(time.granted as u64);
            }
        }
        Ok(answers)
    }

    async fn call_lessor(&self, to: NodeId, asked: LeaseRequest) -> Result<LeaseResponse, Status> {
        let link = self.0.links.get(to).ok_or_else(|| Status::not_found("no such member"))?;
        let channel = link.questions(&self.0.platform);
        let head = Some(introduction(self.0.own, to));
        let mut request = Request::new(LeaseRequest { head, ..asked });
        request.set_timeout(ANSWER_WITHIN);
        let answer = PeerClient::new(channel.clone()).lease(request).await;
        Ok(answer.inspect_err(|_| channel.renew())?.into_inner())
    }
}

/// Asks with one call, or an earlier program with a call for each question.
async fn ask<F: Future<Output = Result<LeaseResponse, Status>>>(
    questions: &[LeaseQuestion],
    call: impl Fn(LeaseRequest) -> F,
) -> Result<Vec<Option<Found>>, Status> {
    if !planted!("S46") {
        let all = LeaseRequest { questions: seal(&questions).into(), ..LeaseRequest::default() };
        let LeaseResponse { answers, .. } = call(all).await?;
        if !answers.is_empty() {
            return open(&answers);
        }
    }
    // The list may have been lost to a flipped bit. So each question goes with a checksum too.
    let each = questions.iter().map(|&question| {
        let sealed = if planted!("S46") { Vec::new() } else { seal(&vec![question]) };
        let LeaseQuestion { id, renews } = question;
        call(LeaseRequest { head: None, id, renews, questions: sealed.into() })
    });
    join_all(each).await.into_iter().map(|answer| single(&answer?)).collect()
}

/// The answer to a single question, from any program.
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

/// The questions of a call.
pub(super) fn questions(request: &LeaseRequest) -> Result<Vec<LeaseQuestion>, Status> {
    if request.questions.is_empty() {
        return Ok(vec![LeaseQuestion { id: request.id, renews: request.renews }]);
    }
    let is_short = request.questions.len() <= LEASE_QUESTIONS_MAX * QUESTION_BYTES;
    let all: Option<Vec<_>> = is_short.then(|| open(&request.questions)).transpose()?;
    all.filter(|all| all.len() <= LEASE_QUESTIONS_MAX).ok_or_else(|| {
        Status::invalid_argument(format!("too many leases: ask for {LEASE_QUESTIONS_MAX} at most"))
    })
}

/// Waits for the lessor's first reply, and a moment for the others.
pub(super) async fn replies(
    clock: &dyn Clock,
    replies: Vec<oneshot::Receiver<Found>>,
) -> Vec<Option<Found>> {
    let mut answers = vec![None; replies.len()];
    let mut open = FuturesUnordered::new();
    for (answer, reply) in answers.iter_mut().zip(replies) {
        open.push(async move { *answer = reply.await.ok() });
    }
    open.next().await;
    let _ = timeout(clock, OTHERS_WITHIN, open.count()).await;
    answers
}

/// The answers to a call, in the form in which it has asked.
pub(super) fn answer(
    request: &LeaseRequest,
    answers: &[Option<Found>],
) -> Result<LeaseResponse, Status> {
    let mut answer = LeaseResponse::default();
    if !request.questions.is_empty() {
        return Ok(LeaseResponse { answers: seal(&answers).into(), ..answer });
    }
    let [Some(found)] = answers else {
        return Err(Status::unavailable("the member does not lead"));
    };
    if let Some(LeaseTime { granted, left }) = *found {
        (answer.found, answer.granted, answer.left_ms) = (true, granted, left.as_millis() as u64);
    }
    Ok(LeaseResponse { crc: crc_of_lease(&answer), ..answer })
}

#[cfg(all(test, not(madsim)))]
mod tests;
