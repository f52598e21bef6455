//! Checks that the HTTP probes and the gauges of an idle member agree with what its API reports.

use mettle_api::etcdserverpb::StatusResponse;
use mettle_checker::history::{RangeRequest, Request, Response};
use mettle_observe::model::Role;
use mettle_scenarios::checks;
use mettle_world::member::Member;
use tonic::Status;

use crate::client::Client;
use crate::client::snapshot::all_keys;
use crate::phase::attempt::{Attempt, TIMEOUT_NS};

impl Attempt<'_> {
    /// Retries until the deadline, because background work can change a value between two requests.
    pub(super) async fn monitoring_agrees(&mut self, client: &mut Client, members: &[Member]) {
        self.restart_deadline();
        for &member in members {
            self.run.count_case(checks::MONITORING);
            while let Err(wrong) = self.compare_pages(client, member).await
                && self.members().contains(&member)
            {
                if let Err(miss) =
                    self.retry(client, [member], format!("at {member}, {wrong}")).await
                {
                    if !self.run.excuses_outage(checks::MONITORING) {
                        self.run.violate(checks::MONITORING, miss.members, miss.reason);
                    }
                    return;
                }
            }
        }
    }

    async fn compare_pages(&self, client: &mut Client, member: Member) -> Result<(), String> {
        let count = RangeRequest { count_only: true, serializable: true, ..all_keys() };
        let counted = client.call(member, Request::Range(count), self.call_ns()).await;
        let Some(Response::Range(counted)) = counted.response() else {
            return Err("the keys cannot be counted".to_owned());
        };
        let failed = |status: Status| format!("a request failed: {}", status.message());
        let status = client.status(member, self.call_ns()).await.map_err(failed)?;
        let (_, metrics) =
            client.http_page(member, "/metrics", TIMEOUT_NS).await.map_err(failed)?;
        compare_gauges(&metrics, &status, counted.count)?;
        let is_ready = !status.is_learner || self.run.role_of(member) == Role::Replica;
        for (path, must_succeed) in [("/livez", true), ("/health", true), ("/readyz", is_ready)] {
            let (succeeds, page) =
                client.http_page(member, path, TIMEOUT_NS).await.map_err(failed)?;
            if succeeds != must_succeed {
                return Err(format!("{path} has the wrong status code, with {page:?}"));
            }
        }
        Ok(())
    }
}

fn compare_gauges(page: &str, status: &StatusResponse, keys: i64) -> Result<(), String> {
    let header = status.header.unwrap_or_default();
    for (name, expected) in [
        ("etcd_debugging_mvcc_keys_total", keys),
        ("etcd_debugging_mvcc_current_revision", header.revision),
        ("etcd_server_has_leader", 1),
        ("etcd_server_is_leader", (status.leader == header.member_id).into()),
        ("etcd_server_is_learner", status.is_learner.into()),
        ("etcd_server_proposals_committed_total", status.raft_index as i64),
        ("etcd_server_proposals_applied_total", status.raft_applied_index as i64),
        ("etcd_server_quota_backend_bytes", status.db_size_quota),
        ("etcd_mvcc_db_total_size_in_bytes", status.db_size),
        ("etcd_server_proposals_pending", 0),
        ("etcd_server_snapshot_apply_in_progress_total", 0),
        ("etcd_disk_defrag_inflight", 0),
    ] {
        let value = page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        let value = value.unwrap_or("missing");
        if value.parse() != Ok(expected) {
            return Err(format!("{name} is {value}, expected {expected}"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_or_missing_gauge_is_named() {
        let page = "etcd_debugging_mvcc_keys_total 3\n";
        let wrong = |keys| compare_gauges(page, &StatusResponse::default(), keys).unwrap_err();
        assert_eq!(wrong(2), "etcd_debugging_mvcc_keys_total is 3, expected 2");
        assert_eq!(wrong(3), "etcd_debugging_mvcc_current_revision is missing, expected 0");
    }
}
