//! Checks the responses to status, membership and hash queries.
//!
//! - `MemberList` lists the plan's members with their peer URLs, and their client URLs once published.
//! - `Status` names a member or none as the leader, and all members name the same leader for a term. The applied index
//!   is at most the commit index, and the revision is at most what clients can have written. All versions are equal.
//! - `HashKV` hashes the requested revision. All members return the same hash for the same revision and compact
//!   revision.
//! - `Hash` reports a revision that clients can have written.
//! - `Downgrade` rejects a version that never existed.
//! - A member without a leader does not report that it is healthy.
//! - Each member always reports the same unique member id, and all report the same cluster id.

use std::collections::BTreeMap;

use mettle_api::etcdserverpb as pb;
use mettle_scenarios::{Plan, checks};

use super::{Health, NO_VERSION, QueryResponse};
use crate::host::{client_url, moved_peer_url, peer_url};
use crate::member::Member;
use crate::model::{Impairment, Model};

/// The violated check and a description, if there is a violation.
type Broken = Option<(&'static str, String)>;

/// A store's revision and compact revision.
type Version = (i64, i64);

/// The state accumulated from earlier responses.
#[derive(Debug)]
pub(super) struct Rules {
    /// The member for each valid peer URL. A member whose peer URL may be updated has two entries.
    peers: BTreeMap<String, Member>,
    members: u32,
    voters: u32,
    ids: BTreeMap<u64, Member>,
    /// The cluster id in the first response.
    cluster: Option<u64>,
    hashes: BTreeMap<Version, (u32, Member)>,
    /// The leader of each term, and the member that first reported it.
    leaders: BTreeMap<u64, (u64, Member)>,
    /// The server version, and the member that first reported it.
    version: Option<(String, Member)>,
    election_ns: u64,
    /// The machines whose member may have been added, removed or replaced.
    changed: Vec<Member>,
}

impl Rules {
    pub(super) fn new(plan: &Plan) -> Rules {
        let peers: BTreeMap<String, Member> =
            Member::all(plan.members).map(|member| (peer_url(member), member)).collect();

        let election_ns = plan.cluster.election_ms * 1_000_000;
        let (ids, hashes, leaders) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());

        Rules {
            peers,
            members: plan.members,
            voters: plan.voters(),
            ids,
            cluster: None,
            hashes,
            leaders,
            version: None,
            election_ns,
            changed: Vec::new(),
        }
    }

    /// Allows for what the operator has done so far.
    pub(super) fn follow(&mut self, model: &Model) {
        self.peers.extend(
            model.periods(Impairment::Moving).into_iter().map(|(it, _)| (moved_peer_url(it), it)),
        );
        let is_changed = |it: &Member| {
            model.machine(*it).listed.is_none()
                || model.is_impaired(
                    *it,
                    &[Impairment::ChangingMembership, Impairment::Displaced],
                    0,
                )
        };
        self.changed = Member::all(self.members).filter(is_changed).collect();
    }

    /// Returns the checks that this response exercises, for coverage counting.
    pub(super) fn checks_for(&self, response: &QueryResponse) -> Vec<&'static str> {
        match response {
            QueryResponse::Members(_) => vec![checks::STABLE_IDS, checks::MEMBER_LIST],
            QueryResponse::Status(_) => vec![checks::STABLE_IDS, checks::STATUS],
            QueryResponse::Hash { .. } => vec![checks::STABLE_IDS, checks::HASH_KV],
            QueryResponse::State(_) => vec![checks::STABLE_IDS, checks::HASH],
            QueryResponse::Health(health) if self.is_leaderless(health) => {
                vec![checks::HEALTH_NEEDS_LEADER]
            }
            QueryResponse::Health(_) => Vec::new(),
            QueryResponse::DowngradeAllowed => vec![checks::DOWNGRADE_TARGET],
        }
    }

    /// Checks and records a response from `member`. `most` is the highest revision that clients can have written.
    pub(super) fn hear(&mut self, member: Member, response: &QueryResponse, most: i64) -> Broken {
        let header = match response {
            QueryResponse::Members(response) => response.header.as_ref(),
            QueryResponse::Status(response) => response.header.as_ref(),
            QueryResponse::Hash { response, .. } => response.header.as_ref(),
            QueryResponse::State(response) => response.header.as_ref(),
            QueryResponse::Health(health) => return self.health(member, health),
            QueryResponse::DowngradeAllowed => {
                let reason = format!(
                    "{member} validated a downgrade to {NO_VERSION}, a version that does not exist"
                );
                return Some((checks::DOWNGRADE_TARGET, reason));
            }
        };
        let revision = header.map_or(0, |header| header.revision);
        let (own, cluster) = header.map_or((0, 0), |header| (header.member_id, header.cluster_id));
        let first = *self.cluster.get_or_insert(cluster);
        if cluster == 0 || cluster != first {
            let reason = format!(
                "{member} reports cluster id {cluster:x}, which is 0 or differs from the first one seen, {first:x}"
            );
            return Some((checks::STABLE_IDS, reason));
        }
        self.id(member, own).or_else(|| match response {
            QueryResponse::Members(response) => self.members(member, response),
            QueryResponse::Status(response) => self.status(member, response, most),
            QueryResponse::Hash { requested, response } => self.hash(member, *requested, response),
            QueryResponse::State(_) => (revision > most).then(|| {
                let reason = format!(
                    "Hash on {member} reports revision {revision}, but clients can have written only up to {most}"
                );
                (checks::HASH, reason)
            }),
            QueryResponse::Health(_) | QueryResponse::DowngradeAllowed => None,
        })
    }

    fn id(&mut self, member: Member, id: u64) -> Broken {
        let first = *self.ids.entry(id).or_insert(member);
        let ids = self.ids.iter().filter(|(_, whose)| **whose == member).count();
        if first != member {
            return Some((
                checks::STABLE_IDS,
                format!("{first} and {member} both report the member id {id:016x}"),
            ));
        }
        (ids > 1 && !self.changed.contains(&member)).then(|| {
            (
                checks::STABLE_IDS,
                format!("{member} has changed its member id, and now reports {id:016x}"),
            )
        })
    }

    fn members(&mut self, member: Member, response: &pb::MemberListResponse) -> Broken {
        let named = |listed: &pb::Member| {
            let [url] = &listed.peer_urls[..] else { return None };
            let whose = *self.peers.get(url)?;
            let name = listed.name.is_empty() || listed.name == whose.to_string();
            let own = [0, 1].map(|life| client_url(whose, life));
            let name = name && listed.client_urls.iter().all(|url| own.contains(url));
            // A replacement member may still be a learner.
            let is_replica = u32::from(whose) > self.voters;
            let role =
                listed.is_learner == is_replica || self.changed.contains(&whose) && !is_replica;
            (name && role).then_some(whose)
        };
        let mut found: Vec<Option<Member>> = response.members.iter().map(named).collect();
        // A member that lags may not know the replicas yet.
        let unknown = Member::all(self.members)
            .filter(|it| u32::from(*it) > self.voters || self.changed.contains(it))
            .map(Some);
        found.extend(unknown.filter(|replica| !found.contains(replica)).collect::<Vec<_>>());
        found.sort_unstable();

        if !found.into_iter().eq(Member::all(self.members).map(Some)) {
            let listed = &response.members;
            return Some((
                checks::MEMBER_LIST,
                format!(
                    "MemberList on {member} does not match the members that were started: {listed:?}"
                ),
            ));
        }
        let listed = response.members.iter().filter_map(|listed| Some((listed.id, named(listed)?)));
        let listed: Vec<(u64, Member)> = listed.collect();
        listed.into_iter().find_map(|(id, whose)| self.id(whose, id))
    }

    fn status(&mut self, member: Member, response: &pb::StatusResponse, most: i64) -> Broken {
        let revision = response.header.as_ref().map_or(0, |header| header.revision);
        if revision > most {
            let reason = format!(
                "Status on {member} reports revision {revision}, but clients can have written only up to {most}"
            );
            return Some((checks::STATUS, reason));
        }
        let (applied, committed) = (response.raft_applied_index, response.raft_index);
        if applied > committed {
            let reason = format!(
                "Status on {member} reports applied index {applied} above commit index {committed}"
            );
            return Some((checks::STATUS, reason));
        }
        let (size, in_use) = (response.db_size, response.db_size_in_use);
        if in_use > size || size == 0 {
            let reason = format!(
                "Status on {member} reports an impossible db size: {size} bytes, {in_use} in use"
            );
            return Some((checks::STATUS, reason));
        }
        let (version, whose) =
            self.version.get_or_insert_with(|| (response.version.clone(), member)).clone();
        if version.is_empty() || version != response.version {
            let reason = format!(
                "Status on {member} reports version {:?}, but {whose} reported {version:?}",
                response.version
            );
            return Some((checks::STATUS, reason));
        }
        let (term, leader) = (response.raft_term, response.leader);
        let header_term = response.header.as_ref().map_or(0, |header| header.raft_term);
        if term != header_term {
            let reason = format!(
                "Status on {member} reports term {term}, but term {header_term} in its header"
            );
            return Some((checks::STATUS, reason));
        }
        let reported = (leader != 0).then(|| *self.leaders.entry(term).or_insert((leader, member)));
        if let Some((first, whose)) = reported.filter(|(first, _)| *first != leader) {
            let reason = format!(
                "{member} reports {leader:016x} as the leader of term {term}, but {whose} reported {first:016x}"
            );
            return Some((checks::STATUS, reason));
        }
        let all_ids_known = self.ids.len() == self.members as usize && self.changed.is_empty();
        let unknown =
            response.leader != 0 && all_ids_known && !self.ids.contains_key(&response.leader);
        unknown.then(|| {
            (
                checks::STATUS,
                format!(
                    "{member} reports the leader {:016x}, which is not a member",
                    response.leader
                ),
            )
        })
    }

    /// Returns whether the member had no leader throughout the health check. Both `Status` calls must show the same
    /// term and no leader, and be too close together for a leader to have come and gone.
    fn is_leaderless(&self, health: &Health) -> bool {
        let Health { leaders: [before, after], took_ns, .. } = *health;
        before.1 == 0 && before == after && took_ns < self.election_ns / 2
    }

    /// Checks that a member without a leader does not report that it is healthy.
    fn health(&self, member: Member, health: &Health) -> Broken {
        (health.serves && self.is_leaderless(health)).then(|| {
            (
                checks::HEALTH_NEEDS_LEADER,
                format!("the health check on {member} returned SERVING while it had no leader"),
            )
        })
    }

    fn hash(&mut self, member: Member, requested: i64, response: &pb::HashKvResponse) -> Broken {
        let version = (response.hash_revision, response.compact_revision);
        if requested != 0 && version.0 != requested {
            let reason = format!(
                "HashKV on {member} hashed revision {} instead of the requested {requested}",
                version.0
            );
            return Some((checks::HASH_KV, reason));
        }
        if response.compact_revision > response.hash_revision {
            let reason = format!(
                "HashKV on {member} hashed revision {}, below its compact revision {}",
                version.0, version.1
            );
            return Some((checks::HASH_KV, reason));
        }
        let (first, whose) = *self.hashes.entry(version).or_insert((response.hash, member));
        (first != response.hash).then(|| {
            let (revision, compacted) = version;
            let reason = format!(
                "HashKV differs at revision {revision} (compact revision {compacted}): {whose} returned {first:08x}, \
                 and {member} returned {:08x}",
                response.hash
            );
            (checks::HASH_KV, reason)
        })
    }
}
