//! Everything that a member serves through the API, so that a copy can be compared with its source.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use mettle_api::etcdserverpb::watch_request::RequestUnion;
use mettle_api::etcdserverpb::{self as pb, watch_client::WatchClient};
use mettle_api::mvccpb::{Event, KeyValue};
use mettle_scenarios::time::SECOND;
use tonic::Status;

use super::calls::Endpoint;
use crate::client::accounts::{APP, is_denial, password};
use crate::show::Show;

/// The key that gets a unique value with each group of writes.
pub(super) const MARKER: &str = "marker";
/// The interval between checkpoints of a lease's remaining TTL.
pub(super) const CHECKPOINT: Duration = Duration::from_secs(4);
/// What a lease may gain (s): the time since a checkpoint that the copy holds, an election timeout, and rounding.
const GAIN_S: i64 = 12;
const ALL: Bytes = Bytes::from_static(b"\0");

#[derive(Clone, Debug, Default)]
pub(super) struct Contents {
    read_ns: u64,
    revision: i64,
    keys: Vec<KeyValue>,
    compacted: i64,
    /// The keys at the compact revision, and the events since.
    oldest: Vec<KeyValue>,
    events: Vec<Event>,
    /// The id, granted TTL and keys of each lease.
    leases: Vec<String>,
    remaining_s: BTreeMap<i64, i64>,
    /// The responses of the auth service. Empty if there is no user.
    pub(super) auth: Vec<String>,
    pub(super) alarms: Vec<pb::AlarmMember>,
}

impl Contents {
    pub(super) fn empty() -> Contents {
        Contents { revision: 1, ..Contents::default() }
    }

    /// Reads a member that receives no writes.
    pub(super) async fn read(source: Endpoint<'_>) -> Result<Contents, Status> {
        let read_ns = source.0.now_ns();
        let all = pb::RangeRequest { key: ALL, range_end: ALL, ..Default::default() };
        let range = |revision| source.call(pb::RangeRequest { revision, ..all.clone() });
        let pb::RangeResponse { header, kvs: keys, .. } = range(0).await?;
        let revision = header.unwrap_or_default().revision;
        let mut contents = Contents { read_ns, revision, keys, ..Contents::default() };
        contents.read_events(source).await?;
        if contents.compacted > 0 {
            contents.oldest = range(contents.compacted).await?.kvs;
            contents.read_events(source).await?;
        }
        contents.read_leases(source).await?;
        contents.read_auth(source).await?;
        let alarms = source.call(pb::AlarmRequest::default()).await?.alarms;
        Ok(Contents { alarms, ..contents })
    }

    /// Reads the events after the compact revision, or learns that revision.
    async fn read_events(&mut self, Endpoint(client, at): Endpoint<'_>) -> Result<(), Status> {
        if self.compacted.max(1) == self.revision {
            return Ok(());
        }
        let start_revision = self.compacted + 1;
        let create = pb::WatchCreateRequest {
            key: ALL,
            range_end: ALL,
            start_revision,
            ..Default::default()
        };
        let create = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let requests = stream::iter([create]).chain(stream::pending());
        let mut responses =
            WatchClient::new(client.channel(at)).watch(requests).await?.into_inner();
        while let Some(response) = responses.message().await? {
            self.compacted = self.compacted.max(response.compact_revision);
            self.events.extend(response.events);
            let last = self.events.last().and_then(|it| it.kv.as_ref());
            if response.compact_revision > 0
                || last.is_some_and(|it| it.mod_revision >= self.revision)
            {
                return Ok(());
            }
        }
        Err(Status::unavailable("the watch ended"))
    }

    async fn read_leases(&mut self, source: Endpoint<'_>) -> Result<(), Status> {
        for pb::LeaseStatus { id } in source.call(pb::LeaseLeasesRequest {}).await?.leases {
            let mut lease = source.call(pb::LeaseTimeToLiveRequest { id, keys: true }).await?;
            lease.keys.sort();
            self.leases.push(format!("{id} of {} s with {}", lease.granted_ttl, lease.keys.show()));
            self.remaining_s.insert(id, lease.ttl);
        }
        self.leases.sort();
        Ok(())
    }

    async fn read_auth(&mut self, source: Endpoint<'_>) -> Result<(), Status> {
        let users = source.call(pb::AuthUserListRequest {}).await?.users;
        if users.is_empty() {
            return Ok(());
        }
        let status = source.call(pb::AuthStatusRequest {}).await?;
        self.auth.push(format!("enabled: {}, revision {}", status.enabled, status.auth_revision));
        for name in users {
            let user = source.call(pb::AuthUserGetRequest { name: name.clone() }).await?;
            self.auth.push(format!("user {name}: {}", user.roles.show()));
        }
        for role in source.call(pb::AuthRoleListRequest {}).await?.roles {
            let found = source.call(pb::AuthRoleGetRequest { role: role.clone() }).await?;
            self.auth.push(format!("role {role}: {}", found.perm.show()));
        }
        if status.enabled {
            let login = pb::AuthenticateRequest { name: APP.to_owned(), password: password(0) };
            match source.call(login).await {
                Err(status) if !is_denial(status.message()) => return Err(status),
                result => self.auth.push(format!("login: {}", result.is_ok())),
            }
        }
        Ok(())
    }

    pub(super) fn marker(&self) -> Option<&[u8]> {
        self.keys.iter().find(|it| it.key == MARKER).map(|it| &it.value[..])
    }

    /// Returns what a restore with `--bump-revision` and `--drop-auth` makes of a backup of these contents.
    pub(super) fn restored(mut self, bump: i64, drops_auth: bool) -> Contents {
        if bump > 0 {
            self.revision += bump;
            (self.compacted, self.oldest, self.events) =
                (self.revision, self.keys.clone(), Vec::new());
        }
        if drops_auth {
            self.auth.clear();
        }
        Contents { alarms: Vec::new(), ..self }
    }

    /// Describes the first difference from contents that were read earlier.
    pub(super) fn difference(&self, source: &Contents) -> Option<String> {
        // A read takes up to 3 s, and the source's TTL may include an election timeout.
        let elapsed_s = ((self.read_ns - source.read_ns) / SECOND).cast_signed() + 5;
        let mut ttls = self.remaining_s.iter().zip(source.remaining_s.values());
        let ttl =
            ttls.find(|((_, own), before)| !(-elapsed_s..=GAIN_S).contains(&(*own - *before)));
        first("the revision", &[self.revision], &[source.revision])
            .or_else(|| first("a key", &self.keys, &source.keys))
            .or_else(|| first("the compact revision", &[self.compacted], &[source.compacted]))
            .or_else(|| first("a key at the compact revision", &self.oldest, &source.oldest))
            .or_else(|| first("an event", &self.events, &source.events))
            .or_else(|| first("a lease", &self.leases, &source.leases))
            .or_else(|| first("users and roles", &self.auth, &source.auth))
            .or_else(|| first("an alarm", &self.alarms, &source.alarms))
            .or_else(|| {
                ttl.map(|((id, own), before)| {
                    format!("the TTL of lease {id}: {own} s after {before} s")
                })
            })
    }
}

fn first<T: Show + PartialEq>(what: &str, own: &[T], source: &[T]) -> Option<String> {
    let at = (0..=own.len()).find(|at| own.get(*at) != source.get(*at))?;
    Some(format!("{what}: {} instead of {}", own.get(at).show(), source.get(at).show()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bump_must_compact_and_a_lease_must_not_start_over() {
        let source = Contents { revision: 5, remaining_s: [(1, 100)].into(), ..Contents::empty() };
        assert_eq!(source.difference(&source.clone().restored(0, false)), None);
        let uncompacted = Contents { revision: 7, ..source.clone() };
        let found = uncompacted.difference(&source.clone().restored(2, false));
        assert_eq!(found.unwrap(), "the compact revision: 0 instead of 7");
        for ttl in [50, 150] {
            let copy = Contents { remaining_s: [(1, ttl)].into(), ..source.clone() };
            assert!(copy.difference(&source).unwrap().starts_with("the TTL"));
        }
    }
}
