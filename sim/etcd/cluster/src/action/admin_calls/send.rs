//! Sends one administrative call, and inspects the content of its response.

use mettle_api::etcdserverpb::alarm_request::AlarmAction;
use mettle_api::etcdserverpb::downgrade_request::DowngradeAction;
use mettle_api::etcdserverpb::{self as pb, AlarmType};
use mettle_api::health::health_check_response::ServingStatus;
use mettle_api::health::{HealthCheckRequest, health_client::HealthClient};
use mettle_observe::model::Role;
use mettle_scenarios::checks;
use mettle_world::host::{moved_peer_url, peer_url};
use mettle_world::member::Member;
use tonic::Status;

use super::table::{Call, KEY_SERVICES};
use super::{Caller, Case, machine_of};
use crate::client::timed;

impl Caller<'_> {
    pub(super) async fn send(&self, case: &Case) -> Result<(), Status> {
        let (client, at, id, ns) =
            (self.client, case.at, case.target.id, self.run.spec.traffic.deadline_ns);
        let own = case.target.urls.clone();
        let add = |peer_urls, is_learner| {
            client.rpc(at, pb::MemberAddRequest { peer_urls, is_learner }, ns)
        };
        let update = |peer_urls| client.rpc(at, pb::MemberUpdateRequest { id, peer_urls }, ns);
        let all = || {
            Member::all(self.run.spec.members)
                .flat_map(|it| [moved_peer_url(it), peer_url(it)])
                .collect()
        };
        // Every URL must be validated, not only the first.
        let malformed = || [&case.target.urls[..], &["no url".to_owned()]].concat();
        match case.call {
            Call::Remove => client.member_remove(at, id, ns).await?,
            Call::Promote => drop(client.member_promote(at, id, ns).await?),
            Call::MoveLeader => client.move_leader(at, id, ns).await?,
            Call::UpdateSame => drop(update(own).await?),
            Call::UpdateTaken => drop(update(all()).await?),
            Call::UpdateMalformed => drop(update(malformed()).await?),
            Call::AddAgain => drop(add(own, true).await?),
            Call::AddTaken { is_learner } => {
                drop(add(all(), is_learner).await?);
            }
            Call::AddMalformed => drop(add(malformed(), true).await?),
            Call::List { linearizable } => {
                let listed = client.member_list(at, linearizable, ns).await?.members;
                let is_hidden = |it: &pb::Member| {
                    it.client_urls.is_empty()
                        || machine_of(self.run, it).is_none_or(|it| self.role(it) != Role::Arbiter)
                };
                self.inspect(at, listed.iter().all(is_hidden), "lists a client URL of an arbiter");
            }
            Call::Status => self.inspect_status(at, &client.status(at, ns).await?),
            Call::Health(service) => self.health(at, service, ns).await?,
            Call::ListAlarms => {
                let alarms =
                    client.alarm(at, AlarmAction::Get, AlarmType::Corrupt, 0, ns).await?.alarms;
                let is_filtered = alarms.iter().all(|it| it.alarm() == AlarmType::Corrupt);
                self.inspect(at, is_filtered, "lists an alarm of another type than requested");
            }
            Call::Disarm => {
                let ended =
                    client.alarm(at, AlarmAction::Deactivate, AlarmType::Nospace, id, ns).await?;
                self.inspect(
                    at,
                    ended.alarms.is_empty(),
                    "disarmed an alarm that was never raised",
                );
            }
            Call::Hash => client.hash(at, ns).await.map(drop)?,
            Call::HashKv(revision) => client.hash_kv(at, revision, ns).await.map(drop)?,
            Call::Defragment => client.defragment(at, self.run.spec.converge_ns).await?,
            Call::Snapshot => drop(client.first(&mut client.snapshot(at, ns).await?, ns).await?),
            Call::ValidateDowngrade(to) => {
                drop(client.downgrade(at, DowngradeAction::Validate, to, ns).await?);
            }
            Call::CancelDowngrade => {
                drop(client.downgrade(at, DowngradeAction::Cancel, "", ns).await?);
            }
        }
        Ok(())
    }

    async fn health(&self, at: Member, service: &str, deadline_ns: u64) -> Result<(), Status> {
        let request = timed(HealthCheckRequest { service: service.to_owned() }, deadline_ns);
        let response = HealthClient::new(self.client.channel(at)).check(request).await?;
        let serves = response.into_inner().status() == ServingStatus::Serving;
        if self.role(at) == Role::Arbiter && KEY_SERVICES.contains(&service) {
            self.inspect(at, !serves, &format!("is an arbiter, but reports {service} as SERVING"));
        } else if !serves {
            return Err(Status::unavailable("NOT_SERVING"));
        }
        Ok(())
    }

    fn inspect_status(&self, at: Member, status: &pb::StatusResponse) {
        let complains = status.errors.iter().any(|it| it == "etcdserver: no leader");
        self.inspect(
            at,
            complains == (status.leader == 0),
            "reports a leader and errors that disagree in its Status",
        );
        if self.is_calm {
            let is_right = status.is_learner == (self.role(at) == Role::Replica);
            self.inspect(at, is_right, "reports the wrong is_learner in its Status");
        }
    }

    fn inspect(&self, at: Member, holds: bool, defect: &str) {
        self.run.verify(checks::ADMIN_RESULT, [at], holds, format!("{at} {defect}"));
    }
}
