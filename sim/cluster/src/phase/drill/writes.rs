//! Changes each kind of replicated state between the steps of a drill.

use mettle_api::authpb::{Permission, UserAddOptions};
use mettle_api::etcdserverpb::alarm_request::AlarmAction;
use mettle_api::etcdserverpb::{
    self as pb, auth_client::AuthClient, kv_client::KvClient, lease_client::LeaseClient,
    maintenance_client::MaintenanceClient,
};
use mettle_observe::model::Role;
use mettle_platform::transport::Channel;
use mettle_scenarios::checks::MUST_SERVE;
use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;
use mettle_world::stream::Stream;
use tonic::Status;

use super::contents::MARKER;
use super::{Drill, Outcome};
use crate::action::operator::oracle::Directory;
use crate::client::accounts::{APP, ROOT, password};

/// Longer than the server's own timeout, so that no write is left in flight (ns).
const CALL_NS: u64 = 10 * SECOND;

impl Drill {
    /// Writes through a drawn member of a cluster that serves.
    pub(super) async fn write(&mut self) -> Outcome {
        let at = self.pick_node(|it| {
            it.is_running && it.role != Role::Arbiter && it.directory == Directory::Intact
        });
        self.write_at(at).await
    }

    /// Writes through a member. What it then serves is expected of its history from now on.
    pub(super) async fn write_at(&mut self, at: Member) -> Outcome {
        self.step(format!("write at {at}"));
        let (history, now_ns) = (self.node(at).history, self.run.now_ns());
        let mut stream =
            self.run.environment.streams.open("drill writes", self.stream.below(1 << 32), 0);
        if self.contents[&history].auth.is_empty() && self.running() == self.all() && self.one_in(8)
        {
            drop(
                self.call(at, CALL_NS, async |it| {
                    add_users(AuthClient::new(it), &mut stream).await
                })
                .await,
            );
        }
        let alarms = self.contents[&history].alarms.clone();
        let mark = async |channel: Channel| {
            for raised in &alarms {
                alarm(channel.clone(), AlarmAction::Deactivate, raised.member_id).await?;
            }
            let value = format!("written at {now_ns}").into();
            let put = pb::PutRequest { key: MARKER.into(), value, ..Default::default() };
            Ok(KvClient::new(channel).put(put).await?.into_inner().header.unwrap_or_default())
        };
        let header = self.retry(async |drill| drill.call(at, CALL_NS, &mark).await).await;
        let mut header =
            header.map_err(|why| (MUST_SERVE, format!("{at} accepts no write {why}")))?;
        // Some of these are invalid. Only their effect matters.
        for _ in 0..stream.between(1, 5) {
            let changed =
                self.call(at, CALL_NS, async |it| change(it, header, &mut stream).await).await;
            header = changed.ok().flatten().unwrap_or(header);
        }
        // Let every running member sync the writes.
        self.pause(2 * self.election_ns / 5).await;
        let contents = self.read(at).await?;
        self.contents.insert(history, contents);
        Ok(())
    }
}

async fn change(
    channel: Channel,
    last: pb::ResponseHeader,
    stream: &mut Stream,
) -> Result<Option<pb::ResponseHeader>, Status> {
    let (mut kv, mut leases) = (KvClient::new(channel.clone()), LeaseClient::new(channel.clone()));
    let (key, id) =
        (format!("k{}", stream.below(5)).into(), [-7, 1, 1 << 40][stream.below(3) as usize]);
    Ok(match stream.below(16) {
        kind @ 0..9 => {
            let lease = if kind < 3 { id } else { 0 };
            if lease != 0 {
                let ttl = stream.between(3000, 9000).cast_signed();
                drop(leases.lease_grant(pb::LeaseGrantRequest { ttl, id }).await);
            }
            let value =
                vec![stream.below(256) as u8; [0, 9, 300, 5000][stream.below(4) as usize]].into();
            kv.put(pb::PutRequest { key, value, lease, ..Default::default() })
                .await?
                .into_inner()
                .header
        }
        9..12 => {
            let range_end = ["", "l"][stream.below(2) as usize].into();
            let delete = pb::DeleteRangeRequest { key, range_end, prev_kv: false };
            kv.delete_range(delete).await?.into_inner().header
        }
        12..14 => {
            let revision = (last.revision - [0, 0, 1, 3][stream.below(4) as usize]).max(2);
            kv.compact(pb::CompactionRequest { revision, physical: false })
                .await?
                .into_inner()
                .header
        }
        14 => leases.lease_revoke(pb::LeaseRevokeRequest { id }).await?.into_inner().header,
        _ => alarm(channel, AlarmAction::Activate, last.member_id).await.map(|()| None)?,
    })
}

async fn alarm(channel: Channel, action: AlarmAction, member_id: u64) -> Result<(), Status> {
    let request =
        pb::AlarmRequest { action: action.into(), member_id, alarm: pb::AlarmType::Nospace.into() };
    MaintenanceClient::new(channel).alarm(request).await.map(drop)
}

/// Adds root, who has only a certificate, and a user with a password. Usually enables authentication.
async fn add_users(mut client: AuthClient<Channel>, stream: &mut Stream) -> Result<(), Status> {
    for (name, password) in [(ROOT, String::new()), (APP, password(0))] {
        let options = Some(UserAddOptions { no_password: password.is_empty() });
        client
            .user_add(pb::AuthUserAddRequest {
                name: name.into(),
                password,
                options,
                ..Default::default()
            })
            .await?;
        client.role_add(pb::AuthRoleAddRequest { name: name.into() }).await?;
        client
            .user_grant_role(pb::AuthUserGrantRoleRequest { user: name.into(), role: name.into() })
            .await?;
    }
    client
        .user_grant_role(pb::AuthUserGrantRoleRequest { user: ROOT.into(), role: APP.into() })
        .await?;
    for (key, end) in [("a", ""), ("k", "l")] {
        let perm = Some(Permission {
            perm_type: stream.below(3) as i32,
            key: key.into(),
            range_end: end.into(),
        });
        client
            .role_grant_permission(pb::AuthRoleGrantPermissionRequest { name: APP.into(), perm })
            .await?;
    }
    if stream.below(4) > 0 {
        client.auth_enable(pb::AuthEnableRequest {}).await?;
    }
    Ok(())
}
