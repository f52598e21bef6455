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
use mettle_observe::model::{Impairment, Model};
use mettle_observe::spec::RunSpec;
use mettle_scenarios::checks;
use mettle_world::host::{client_url, moved_peer_url, peer_url};
use mettle_world::member::Member;

use super::{Health, NO_VERSION, QueryResponse};
use crate::show::Show as _;

/// The violated check and a description.
type Violation = (&'static str, String);

/// The result of one check. The error describes the violation.
type Checked = Result<(), String>;

/// A store's revision and compact revision.
type Version = (i64, i64);

/// The state accumulated from earlier responses.
#[derive(Debug, Default)]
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
    pub(super) fn new(spec: &RunSpec) -> Rules {
        Rules {
            peers: Member::all(spec.members).map(|member| (peer_url(member), member)).collect(),
            members: spec.members,
            voters: spec.voters(),
            election_ns: spec.cluster.election_ms * 1_000_000,
            ..Rules::default()
        }
    }

    /// Allows for what the operator has done so far.
    pub(super) fn follow(&mut self, model: &Model) {
        let moved = model.periods(Impairment::Moving);
        self.peers.extend(moved.into_iter().map(|(it, _)| (moved_peer_url(it), it)));
        let changes = [Impairment::ChangingMembership, Impairment::Displaced];
        let is_changed = |it: &Member| {
            model.machine(*it).listed.is_none() || model.is_impaired(*it, &changes, 0)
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
    pub(super) fn check(
        &mut self,
        member: Member,
        response: &QueryResponse,
        most: i64,
    ) -> Result<(), Violation> {
        let header = response.header().unwrap_or_default();
        if !matches!(response, QueryResponse::Health(_) | QueryResponse::DowngradeAllowed) {
            self.cluster_id(member, header.cluster_id)?;
            self.id(member, header.member_id)?;
        }
        let (rule, result) = match response {
            QueryResponse::Members(response) => return self.members(member, &response.members),
            QueryResponse::Status(it) => (checks::STATUS, self.status(member, it, most)),
            QueryResponse::Hash { requested, response } => {
                (checks::HASH_KV, self.hash(member, *requested, response))
            }
            QueryResponse::State(_) => {
                (checks::HASH, written("Hash", member, header.revision, most))
            }
            QueryResponse::Health(it) => (checks::HEALTH_NEEDS_LEADER, self.health(member, it)),
            QueryResponse::DowngradeAllowed => {
                let reason = format!(
                    "{member} validated a downgrade to {NO_VERSION}, a version that does not exist"
                );
                (checks::DOWNGRADE_TARGET, Err(reason))
            }
        };
        result.map_err(|reason| (rule, reason))
    }

    fn cluster_id(&mut self, member: Member, cluster: u64) -> Result<(), Violation> {
        let first = *self.cluster.get_or_insert(cluster);
        if cluster == 0 || cluster != first {
            let reason = format!(
                "{member} reports cluster id {cluster:x}, which is 0 or differs from the first one seen, {first:x}"
            );
            return Err((checks::STABLE_IDS, reason));
        }
        Ok(())
    }

    fn id(&mut self, member: Member, id: u64) -> Result<(), Violation> {
        let first = *self.ids.entry(id).or_insert(member);
        let ids = self.ids.iter().filter(|(_, whose)| **whose == member).count();
        let reason = if first != member {
            format!("{first} and {member} both report the member id {id:016x}")
        } else if ids > 1 && !self.changed.contains(&member) {
            format!("{member} has changed its member id, and now reports {id:016x}")
        } else {
            return Ok(());
        };
        Err((checks::STABLE_IDS, reason))
    }

    fn members(&mut self, member: Member, list: &[pb::Member]) -> Result<(), Violation> {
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
        let found: Vec<Option<Member>> = list.iter().map(named).collect();
        let is_listed = |it: Member| match found.iter().filter(|whose| **whose == Some(it)).count()
        {
            // A member that lags may not know the replicas yet.
            0 => u32::from(it) > self.voters || self.changed.contains(&it),
            times => times == 1,
        };
        if found.contains(&None) || !Member::all(self.members).all(is_listed) {
            let reason = format!(
                "MemberList on {member} does not match the members that were started: {}",
                list.to_vec().show()
            );
            return Err((checks::MEMBER_LIST, reason));
        }
        found.into_iter().flatten().zip(list).try_for_each(|(whose, it)| self.id(whose, it.id))
    }

    fn status(&mut self, member: Member, status: &pb::StatusResponse, most: i64) -> Checked {
        let pb::ResponseHeader { revision, raft_term: header_term, .. } =
            status.header.unwrap_or_default();
        written("Status", member, revision, most)?;
        let reports = |what: String| Err(format!("Status on {member} reports {what}"));
        let (applied, committed) = (status.raft_applied_index, status.raft_index);
        if applied > committed {
            return reports(format!("applied index {applied} above commit index {committed}"));
        }
        let (size, in_use) = (status.db_size, status.db_size_in_use);
        if in_use > size || size == 0 {
            return reports(format!("an impossible db size: {size} bytes, {in_use} in use"));
        }
        let version = &status.version;
        let (first, whose) = self.version.get_or_insert_with(|| (version.clone(), member));
        if first.is_empty() || first != version {
            return reports(format!("version {version:?}, but {whose} reported {first:?}"));
        }
        let (term, leader) = (status.raft_term, status.leader);
        if term != header_term {
            return reports(format!("term {term}, but term {header_term} in its header"));
        }
        if leader == 0 {
            return Ok(());
        }
        let (first, whose) = *self.leaders.entry(term).or_insert((leader, member));
        if first != leader {
            return Err(format!(
                "{member} reports {leader:016x} as the leader of term {term}, but {whose} reported {first:016x}"
            ));
        }
        let all_ids_known = self.ids.len() == self.members as usize && self.changed.is_empty();
        if all_ids_known && !self.ids.contains_key(&leader) {
            return Err(format!(
                "{member} reports the leader {leader:016x}, which is not a member"
            ));
        }
        Ok(())
    }

    /// Returns whether the member had no leader throughout the health check. Both `Status` calls must show the same
    /// term and no leader, and be too close together for a leader to have come and gone.
    fn is_leaderless(&self, health: &Health) -> bool {
        let Health { leaders: [before, after], took_ns, .. } = *health;
        before.1 == 0 && before == after && took_ns < self.election_ns / 2
    }

    /// Checks that a member without a leader does not report that it is healthy.
    fn health(&self, member: Member, health: &Health) -> Checked {
        if health.serves && self.is_leaderless(health) {
            return Err(format!(
                "the health check on {member} returned SERVING while it had no leader"
            ));
        }
        Ok(())
    }

    fn hash(&mut self, member: Member, requested: i64, response: &pb::HashKvResponse) -> Checked {
        let pb::HashKvResponse { hash, hash_revision: revision, compact_revision, .. } = *response;
        let hashed = format!("HashKV on {member} hashed revision {revision}");
        if requested != 0 && revision != requested {
            return Err(format!("{hashed} instead of the requested {requested}"));
        }
        if compact_revision > revision {
            return Err(format!("{hashed}, below its compact revision {compact_revision}"));
        }
        let (first, whose) =
            *self.hashes.entry((revision, compact_revision)).or_insert((hash, member));
        if first != hash {
            return Err(format!(
                "HashKV differs at revision {revision} (compact revision {compact_revision}): {whose} returned \
                 {first:08x}, and {member} returned {hash:08x}"
            ));
        }
        Ok(())
    }
}

/// Checks that clients can have written the revision in a response to `method`.
fn written(method: &str, member: Member, revision: i64, most: i64) -> Checked {
    if revision > most {
        return Err(format!(
            "{method} on {member} reports revision {revision}, but clients can have written only up to {most}"
        ));
    }
    Ok(())
}
