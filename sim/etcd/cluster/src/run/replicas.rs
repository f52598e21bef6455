//! Adds a plan's read replicas to the cluster, before the workload and the faults begin.

use mettle_scenarios::time::SECOND;
use mettle_world::host::{ClientNumber, peer_url};
use mettle_world::member::Member;

use crate::client::Client;
use crate::context::RunContext;

/// Adds each replica as a learner, and then starts them all.
///
/// # Errors
/// Returns the reason if the cluster does not accept a replica before the workload would end.
pub(super) async fn add(run: &RunContext) -> Result<(), String> {
    let replicas = Member::all(run.spec.members).skip(run.spec.voters() as usize);
    for replica in replicas.clone() {
        let client = run.client_beside(ClientNumber::OPERATOR);
        let id = loop {
            match add_learner(&client, replica).await {
                Ok(id) => break id,
                Err(status) if run.now_ns() >= run.spec.duration_ns => {
                    let why = status.message();
                    return Err(format!("cannot add the read replica {replica}: {why}"));
                }
                Err(_) => client.pause(SECOND / 20).await,
            }
        };
        run.cluster.rename(replica, id);
    }
    for replica in replicas {
        run.cluster.joins(replica);
        run.cluster.boot(replica);
    }
    Ok(())
}

/// Returns the id of the learner, which an earlier attempt may have added already.
async fn add_learner(client: &Client, replica: Member) -> Result<u64, tonic::Status> {
    let (at, url) = (Member::first(), peer_url(replica));
    let listed = client.member_list(at, true, SECOND).await?.members;
    let learner = match listed.into_iter().find(|member| member.peer_urls.contains(&url)) {
        None => client.member_add(at, &url, true, SECOND).await?.member,
        found => found,
    };
    Ok(learner.unwrap_or_default().id)
}
