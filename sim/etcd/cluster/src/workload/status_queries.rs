//! Sends status, membership and hash queries during faults. They are not in the history; `rules` checks the responses.

mod rules;

use futures_util::future::join;
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::downgrade_request::DowngradeAction;
use mettle_api::health::health_check_response::ServingStatus;
use mettle_scenarios::{checks, time::SECOND};
use mettle_world::host::ClientNumber;
use mettle_world::member::Member;
use mettle_world::stream::Stream;
use tonic::{Code, Status};

use super::choices::endpoint;
use super::{Workload, invalid_requests, other_protocols};
use crate::client::Client;
use crate::client::recorder::Count;
use crate::context::RunContext;
use rules::Rules;

pub(super) const WORKLOAD: Workload = Workload {
    is_requested: |run| {
        run.capabilities().has_monitoring
            && run.spec.traffic.calls.questions + run.spec.traffic.calls.wrong_questions > 0
    },
    start: |run, tasks| tasks.foreground(run.each_epoch_of_traffic(ask)),
};

/// A version that etcd never had.
const NO_VERSION: &str = "1.7.0";

/// Sends queries until the workload ends. Valid and invalid ones share a client, because creating a second client would
/// reboot the host and close the first one's connections.
pub(super) async fn ask(run: RunContext) {
    let client = run.client(ClientNumber::ASKER);
    join(send_valid(&run, &client), invalid_requests::ask(&run, &client)).await;
}

async fn send_valid(run: &RunContext, client: &Client) {
    if run.spec.traffic.calls.questions == 0 {
        return;
    }
    let mut rules = Rules::new(&run.spec);
    let gap_ns = SECOND / run.spec.traffic.calls.questions;
    for ordinal in 0.. {
        let mut stream = run.environment.streams.open("traffic-question", 0, ordinal);
        client.pause(stream.below(2 * gap_ns + 1)).await;
        if run.now_ns() >= run.spec.duration_ns {
            return;
        }
        let member = endpoint(run, &mut stream);
        let response = match run.environment.streams.open("rare-question", 0, ordinal).below(16) {
            0 => client.hash(member, run.spec.traffic.deadline_ns).await.map(QueryResponse::State),
            1 => {
                let (action, within) = (DowngradeAction::Validate, run.spec.traffic.deadline_ns);
                let reported = client.downgrade(member, action, NO_VERSION, within).await;
                if reported.as_ref().is_err_and(|status| status.code() == Code::InvalidArgument) {
                    run.count_case(checks::DOWNGRADE_TARGET);
                }
                reported.map(|_| QueryResponse::DowngradeAllowed)
            }
            2..=4 => {
                Box::pin(other_protocols::ask(run, client, member, &mut stream)).await;
                continue;
            }
            _ => send_query(run, client, member, &mut stream).await,
        };
        // Errors are expected from a member that is down, partitioned or without a leader.
        let Ok(response) = response else { continue };
        run.recorder.count(Count::QuestionsAnswered);
        check_term_is_durable(run, member, &response);
        rules.follow(run.model());
        let most = 1 + run.recorder.writes();
        for rule in rules.checks_for(&response) {
            run.count_case(rule);
        }
        if let Err((rule, reason)) = rules.check(member, &response, most) {
            run.violate(rule, [member], reason);
        }
    }
}

/// Checks that the term in a response header is durable on the member that sent it.
fn check_term_is_durable(run: &RunContext, member: Member, response: &QueryResponse) {
    let reported = response.header().map_or(0, |header| header.raft_term);
    let Some(durable) = run.observer.durable_term(member).filter(|_| reported > 0) else { return };
    let reason =
        format!("{member} reported term {reported} to a client, but its durable term is {durable}");
    run.verify(checks::TERM_DURABLE, [member], durable >= reported, reason);
}

/// A member's response to a query.
#[derive(Debug)]
enum QueryResponse {
    Members(pb::MemberListResponse),
    Status(pb::StatusResponse),
    Hash {
        requested: i64,
        response: pb::HashKvResponse,
    },
    Health(Health),
    State(pb::HashResponse),
    /// The member validated a downgrade to [`NO_VERSION`].
    DowngradeAllowed,
}

impl QueryResponse {
    fn header(&self) -> Option<pb::ResponseHeader> {
        match self {
            QueryResponse::Members(response) => response.header,
            QueryResponse::Status(response) => response.header,
            QueryResponse::Hash { response, .. } => response.header,
            QueryResponse::State(response) => response.header,
            QueryResponse::Health(_) | QueryResponse::DowngradeAllowed => None,
        }
    }
}

/// The result of a health check that was made between two `Status` calls.
#[derive(Clone, Copy, Debug)]
struct Health {
    serves: bool,
    /// The term and the leader id from the `Status` calls before and after.
    leaders: [(u64, u64); 2],
    /// Total duration of the three calls (ns).
    took_ns: u64,
}

async fn send_query(
    run: &RunContext,
    client: &Client,
    member: Member,
    stream: &mut Stream,
) -> Result<QueryResponse, Status> {
    let deadline_ns = run.spec.traffic.deadline_ns;
    Ok(match stream.below(5) {
        0 => QueryResponse::Members(client.member_list(member, true, deadline_ns).await?),
        1 => QueryResponse::Members(client.member_list(member, false, deadline_ns).await?),
        2 => {
            let (known, boot_number) =
                (run.observer.committed_by(member), run.cluster.boot_number(member));
            let response = client.status(member, deadline_ns).await?;
            let reported = response.raft_index;
            // A member that restarted meanwhile may have a lower commit index.
            if reported < known && boot_number == run.cluster.boot_number(member) {
                let reason = format!(
                    "Status on {member} reports commit index {reported}, but it had already reached {known}"
                );
                run.violate(checks::STATUS, [member], reason);
            }
            QueryResponse::Status(response)
        }
        3 => {
            let (low, high) = (run.recorder.compacted().max(1), run.recorder.revision().max(1));
            let within = low + stream.below((high - low).max(0) as u64 + 1) as i64;
            let revision = if stream.below(3) == 0 { 0 } else { within };
            let response = client.hash_kv(member, revision, deadline_ns).await?;
            QueryResponse::Hash { requested: revision, response }
        }
        _ => {
            let begin_ns = run.now_ns();
            let before = client.status(member, deadline_ns).await?;
            let health = client.health(member, deadline_ns).await?;
            let after = client.status(member, deadline_ns).await?;
            QueryResponse::Health(Health {
                serves: health.status == i32::from(ServingStatus::Serving),
                leaders: [before, after].map(|status| (status.raft_term, status.leader)),
                took_ns: run.now_ns() - begin_ns,
            })
        }
    })
}

#[cfg(test)]
mod tests;
