//! Changes each kind of replicated state between the steps of a drill.

use mettle_api::authpb::UserAddOptions;
use mettle_api::etcdserverpb::{self as pb, alarm_request::AlarmAction};
use mettle_checker::history::{
    CompactRequest, Header, LeaseGrantRequest, LeaseRequest, PutRequest, Request,
};
use mettle_checker::model::Span;
use mettle_observe::model::Role;
use mettle_scenarios::checks::MUST_SERVE;
use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;
use mettle_world::stream::Stream;
use tonic::Status;

use super::{Drill, Outcome};
use crate::action::operator::oracle::Directory;
use crate::client::accounts::{APP, ROOT, add_user, grant, password, permission};
use crate::client::contents::Endpoint;
use crate::generator::build;

/// The key that gets a unique value with each group of writes.
pub(super) const MARKER: &str = "marker";
/// The interval between checkpoints of a lease's remaining TTL.
pub(super) const CHECKPOINT: std::time::Duration = std::time::Duration::from_secs(4);

/// Longer than the server's own timeout, so that no write is left in flight (ns).
pub(super) const CALL_NS: u64 = 10 * SECOND;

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
        self.step(at, format!("write at {at}"));
        let (history, now_ns) = (self.node(at).history, self.run.now_ns());
        let mut stream =
            self.run.environment.streams.open("drill writes", self.stream.below(1 << 32), 0);
        if self.contents[&history].auth.is_empty() && self.running() == self.all() && self.one_in(8)
        {
            self.within(CALL_NS, add_users(self.at(at), &mut stream)).await.ok();
        }
        let mut header = self.mark(at, now_ns).await?;
        // Some of these are invalid. Only their effect matters.
        for _ in 0..stream.between(1, 5) {
            let changed = change(self.at(at), header, &mut stream);
            header = self.within(CALL_NS, changed).await.unwrap_or(header);
        }
        // Let every running member sync the writes.
        self.pause(2 * self.election_ns / 5).await;
        let contents = self.read(at).await?;
        self.contents.insert(history, contents);
        Ok(())
    }

    /// Ends all alarms, and gives the marker a value that names this time.
    pub(super) async fn mark(&mut self, at: Member, now_ns: u64) -> Outcome<Header> {
        let alarms = self.contents[&self.situation.nodes[&at].history].alarms.clone();
        let mark = async |at: Endpoint<'_>| {
            for raised in &alarms {
                at.call(alarm(AlarmAction::Deactivate, raised.member_id)).await?;
            }
            let put = build::put(MARKER.into(), format!("written at {now_ns}").into());
            at.write(Request::Put(put)).await
        };
        let mark = async |drill: &Drill| drill.within(CALL_NS, mark(drill.at(at))).await;
        self.retry(MUST_SERVE, at, &format!("{at} accepts no write"), mark).await
    }
}

fn alarm(action: AlarmAction, member_id: u64) -> pb::AlarmRequest {
    pb::AlarmRequest { action: action.into(), member_id, alarm: pb::AlarmType::Nospace.into() }
}

/// Makes a drawn change. Takes and returns the header of the latest write.
async fn change(at: Endpoint<'_>, last: Header, stream: &mut Stream) -> Result<Header, Status> {
    let (key, id) =
        (format!("k{}", stream.below(5)).into(), [-7, 1, 1 << 40][stream.below(3) as usize]);
    let request = match stream.below(16) {
        kind @ 0..9 => {
            let lease = if kind < 3 { id } else { 0 };
            if lease != 0 {
                let ttl = stream.between(3000, 9000).cast_signed();
                at.write(Request::LeaseGrant(LeaseGrantRequest { id, ttl })).await.ok();
            }
            let value = vec![stream.below(256) as u8; [0, 9, 300, 5000][stream.below(4) as usize]];
            Request::Put(PutRequest { lease, ..build::put(key, value.into()) })
        }
        9..12 => {
            let range_end = ["", "l"][stream.below(2) as usize].into();
            Request::DeleteRange(build::delete(Span { key, range_end }, false))
        }
        12..14 => {
            let revision = (last.revision - [0, 0, 1, 3][stream.below(4) as usize]).max(2);
            Request::Compact(CompactRequest { revision, physical: false })
        }
        14 => Request::LeaseRevoke(LeaseRequest { id }),
        _ => return at.call(alarm(AlarmAction::Activate, last.member_id)).await.map(|_| last),
    };
    at.write(request).await
}

/// Adds root, who has only a certificate, and a user with a password. Usually enables authentication.
async fn add_users(at: Endpoint<'_>, stream: &mut Stream) -> Result<(), Status> {
    let grant_role = |user: &str, role: &str| {
        at.call(pb::AuthUserGrantRoleRequest { user: user.into(), role: role.into() })
    };
    for (name, password) in [(ROOT, String::new()), (APP, password(0))] {
        let options = Some(UserAddOptions { no_password: password.is_empty() });
        at.call(pb::AuthUserAddRequest { options, ..add_user(name.into(), password) }).await?;
        at.call(pb::AuthRoleAddRequest { name: name.into() }).await?;
        grant_role(name, name).await?;
    }
    grant_role(ROOT, APP).await?;
    for range in [["a", ""], ["k", "l"]] {
        at.call(grant(APP.into(), permission(stream.below(3) as i32, range))).await?;
    }
    if stream.below(4) > 0 {
        at.call(pb::AuthEnableRequest {}).await?;
    }
    Ok(())
}

pub(super) fn put(key: &str, lease: i64) -> pb::PutRequest {
    pb::PutRequest {
        key: key.to_owned().into(),
        value: key.to_owned().into(),
        lease,
        ..Default::default()
    }
}

pub(super) fn delete(key: impl Into<bytes::Bytes>) -> pb::DeleteRangeRequest {
    pb::DeleteRangeRequest { key: key.into(), ..Default::default() }
}

pub(super) fn get(key: &str) -> pb::RangeRequest {
    pb::RangeRequest { key: key.to_owned().into(), ..Default::default() }
}
