//! Everything that a member serves through the API, so that a copy can be compared with its source.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use mettle_api::etcdserverpb::watch_request::RequestUnion;
use mettle_api::etcdserverpb::{self as pb, watch_client::WatchClient};
use mettle_api::mvccpb::{Event, KeyValue};
use mettle_checker::history::{Header, Request};
use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;
use tonic::Status;

use super::accounts::{APP, is_denial, password};
use super::{Client, NO_DEADLINE, Rpc};
use crate::show::Show;

/// What a lease may gain (s): the time since a checkpoint that the copy holds, an election timeout, and rounding.
const GAIN_S: i64 = 12;
const ALL: Bytes = Bytes::from_static(b"\0");

/// A client, and the member that it calls outside the history and without a deadline.
#[derive(Clone, Copy)]
pub(crate) struct Endpoint<'a>(pub(crate) &'a Client, pub(crate) Member);

impl Endpoint<'_> {
    pub(crate) async fn call<R: Rpc>(self, request: R) -> Result<R::Response, Status> {
        self.0.rpc(self.1, request, NO_DEADLINE).await
    }

    pub(crate) async fn write(self, request: Request) -> Result<Header, Status> {
        Ok(self.0.call_unrecorded(self.1, request, NO_DEADLINE).await?.header().unwrap_or_default())
    }
}

/// A part of the contents that can change without a new revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    History,
    Leases,
    Auth,
}

impl Part {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Part::History => "history",
            Part::Leases => "leases without keys",
            Part::Auth => "users and roles",
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Contents {
    read_ns: u64,
    revision: i64,
    keys: Vec<KeyValue>,
    compacted: i64,
    /// The keys at the compact revision, and the events since.
    oldest: Vec<KeyValue>,
    events: Vec<Event>,
    /// The id and granted TTL of each lease, and the keys of each.
    leases: Vec<(i64, i64)>,
    attached: Vec<String>,
    remaining_s: BTreeMap<i64, i64>,
    /// The responses of the auth service. Empty if there is no user.
    pub(crate) auth: Vec<String>,
    pub(crate) alarms: Vec<pb::AlarmMember>,
    /// Whether the member had a later revision by the end of the read.
    has_moved_on: bool,
    /// The parts that may have changed while the copy was made. Of the leases, those that are listed are certain.
    pub(crate) uncertain: Vec<Part>,
}

impl Contents {
    pub(crate) fn empty() -> Contents {
        Contents { revision: 1, ..Contents::default() }
    }

    pub(crate) fn revision(&self) -> i64 {
        self.revision
    }

    /// Returns contents of which only the keys are known.
    pub(crate) fn of_keys(revision: i64, keys: Vec<KeyValue>) -> Contents {
        let uncertain = vec![Part::History, Part::Leases, Part::Auth];
        Contents { revision, keys, uncertain, ..Contents::default() }
    }

    /// Reads the keys and the history up to `revision`, or the latest if that is 0, and then the rest as it is now.
    pub(crate) async fn read(source: Endpoint<'_>, revision: i64) -> Result<Contents, Status> {
        let read_ns = source.0.now_ns();
        let all = pb::RangeRequest { key: ALL, range_end: ALL, ..Default::default() };
        let range = |revision| source.call(pb::RangeRequest { revision, ..all.clone() });
        let pb::RangeResponse { header, kvs: keys, .. } = range(revision).await?;
        let revision = if revision == 0 { header.unwrap_or_default().revision } else { revision };
        let mut contents = Contents { read_ns, revision, keys, ..Contents::default() };
        contents.read_events(source).await?;
        if contents.compacted > 0 {
            contents.oldest = range(contents.compacted).await?.kvs;
            contents.read_events(source).await?;
        }
        contents.read_leases(source).await?;
        contents.read_auth(source).await?;
        contents.events.retain(|it| it.kv.as_ref().is_some_and(|it| it.mod_revision <= revision));
        let pb::AlarmResponse { header, alarms } = source.call(pb::AlarmRequest::default()).await?;
        let has_moved_on = header.is_some_and(|it| it.revision > revision);
        Ok(Contents { alarms, has_moved_on, ..contents })
    }

    /// Returns what a copy must hold that was made under traffic, after `earlier` was read from the same process.
    pub(crate) fn unchanged_since(mut self, earlier: &Contents) -> Contents {
        let has_key = |id| self.keys.iter().any(|it| it.lease == id);
        self.leases.retain(|it| earlier.leases.contains(it) && has_key(it.0));
        self.uncertain = vec![Part::Leases];
        // A backup of a restored cluster drops the history before the jump in its revisions.
        let is_cut = self.compacted != earlier.compacted || self.has_jump();
        self.uncertain.extend(is_cut.then_some(Part::History));
        self.uncertain.extend((self.auth != earlier.auth).then_some(Part::Auth));
        self
    }

    /// Returns whether the history skips more than a million revisions, as only the clock of a restore makes it.
    fn has_jump(&self) -> bool {
        self.revision - self.compacted > self.events.len() as i64 + 1_000_000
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
            self.leases.push((id, lease.granted_ttl));
            self.attached.push(format!("{id} with {}", lease.keys.show()));
            self.remaining_s.insert(id, lease.ttl);
        }
        self.leases.sort_unstable();
        self.attached.sort();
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

    /// Describes the first difference of a copy of the keys.
    pub(crate) fn key_difference(&self, copy: &[KeyValue]) -> Option<String> {
        first("a key", copy, &self.keys)
    }

    pub(crate) fn value(&self, key: &str) -> Option<&[u8]> {
        self.keys.iter().find(|it| it.key == key).map(|it| &it.value[..])
    }

    /// Returns what a restore with `--bump-revision` and `--drop-auth` makes of a backup of these contents.
    pub(crate) fn restored(mut self, bump: i64, drops_auth: bool) -> Contents {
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
    pub(crate) fn difference(&self, source: &Contents) -> Option<String> {
        let is_known = |part| !source.uncertain.contains(&part);
        let history = || {
            first("the compact revision", &[self.compacted], &[source.compacted])
                .or_else(|| first("a key at the compact revision", &self.oldest, &source.oldest))
                .or_else(|| first("an event", &self.events, &source.events))
        };
        let auth = || first("users and roles", &self.auth, &source.auth);
        first("the revision", &[self.revision], &[source.revision])
            .or_else(|| first("a key", &self.keys, &source.keys))
            .or_else(|| history().filter(|_| is_known(Part::History)))
            .or_else(|| self.lease_difference(source))
            .or_else(|| auth().filter(|_| is_known(Part::Auth)))
            .or_else(|| first("an alarm", &self.alarms, &source.alarms))
    }

    fn lease_difference(&self, source: &Contents) -> Option<String> {
        let is_live = source.uncertain.contains(&Part::Leases);
        // The leases of a live source are short, so the copy may already have expired some.
        if is_live && self.has_moved_on {
            return None;
        }
        let listed = |it: &Contents| -> Vec<String> {
            let leases = it.leases.iter().filter(|it| !is_live || source.leases.contains(it));
            leases.map(|(id, ttl)| format!("{id} of {ttl} s")).collect()
        };
        let granted = first("a lease", &listed(self), &listed(source));
        if is_live || granted.is_some() {
            return granted;
        }
        // A read takes up to 3 s, and the source's TTL may include an election timeout.
        let elapsed_s = ((self.read_ns - source.read_ns) / SECOND).cast_signed() + 5;
        let mut ttls = self.remaining_s.iter().zip(source.remaining_s.values());
        let ttl =
            ttls.find(|((_, own), before)| !(-elapsed_s..=GAIN_S).contains(&(*own - *before)));
        first("the keys of a lease", &self.attached, &source.attached).or_else(|| {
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

    #[test]
    fn a_copy_under_traffic_must_have_what_did_not_change() {
        let with = |auth: &str| Contents { auth: vec![auth.to_owned()], ..Contents::empty() };
        let differs = |earlier| with("off").difference(&with("on").unchanged_since(&with(earlier)));
        assert!(differs("on").is_some() && differs("off").is_none());
    }
}
