//! Simple rules judge what members answer to questions that are no operations.
//!
//! - MemberList names the members of the plan, with their peer addresses, and their client addresses once known.
//! - Status names a leader that is a member or nobody, and one leader a term, whoever is asked; no entry
//!   that is applied before it is committed, and no revision beyond what clients can have written. All members have
//!   one version.
//! - HashKV says one hash for one revision, compacted at one revision, whoever is asked; the revision is the one
//!   that was asked for.
//! - Hash is of a revision that clients can have written.
//! - Downgrade refuses a version that never was.
//! - A member that knows no leader does not say that it serves.
//! - A member always answers under one id, which no other member has, and all name one cluster.

use std::collections::BTreeMap;

use mettle_api::etcdserverpb as pb;
use mettle_scenarios::fault::OperatorAct;
use mettle_scenarios::{Plan, checks};

use super::{Answer, Health, NO_VERSION};
use crate::host::{client_url, moved_peer_url, peer_url};
use crate::member::Member;

/// A rule that is broken, and how.
type Broken = Option<(&'static str, String)>;

/// A store's revision, and where it is compacted.
type Version = (i64, i64);

/// What has been answered so far.
#[derive(Debug)]
pub(super) struct Rules {
    /// The peer addresses of each member: a second one where it may have moved.
    peers: BTreeMap<String, Member>,
    members: u32,
    ids: BTreeMap<u64, Member>,
    /// The cluster's id, as the first answer had it.
    cluster: Option<u64>,
    hashes: BTreeMap<Version, (u32, Member)>,
    /// The leader of each term, and the member that named it first.
    leaders: BTreeMap<u64, (u64, Member)>,
    /// The version of all members, and the member that named it first.
    version: Option<(String, Member)>,
    election_ns: u64,
    /// An operator replaces members: a new one has another id, and meanwhile one is missing.
    replaced: bool,
}

impl Rules {
    pub(super) fn new(plan: &Plan) -> Rules {
        let mut peers: BTreeMap<String, Member> =
            Member::all(plan.members).map(|member| (peer_url(member), member)).collect();
        if plan.faults.iter().any(|planned| planned.fault == OperatorAct::MoveMember.into()) {
            peers.extend(Member::all(plan.members).map(|member| (moved_peer_url(member), member)));
        }
        let election_ns = plan.cluster.election_ms * 1_000_000;
        let (ids, hashes, leaders) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
        let replaced = plan.replaces_members();
        Rules {
            peers,
            members: plan.members,
            ids,
            cluster: None,
            hashes,
            leaders,
            version: None,
            election_ns,
            replaced,
        }
    }

    /// The rules for which this answer is a case.
    pub(super) fn judges(&self, answer: &Answer) -> Vec<&'static str> {
        match answer {
            Answer::Members(_) => vec![checks::STABLE_IDS, checks::MEMBER_LIST],
            Answer::Status(_) => vec![checks::STABLE_IDS, checks::STATUS],
            Answer::Hash { .. } => vec![checks::STABLE_IDS, checks::HASH_KV],
            Answer::State(_) => vec![checks::STABLE_IDS, checks::HASH],
            Answer::Health(health) if self.is_leaderless(health) => {
                vec![checks::HEALTH_NEEDS_LEADER]
            }
            Answer::Health(_) => Vec::new(),
            Answer::GoesBack => vec![checks::DOWNGRADE_TARGET],
        }
    }

    /// Takes in what `member` answered while no revision above `most` can have been written.
    pub(super) fn hear(&mut self, member: Member, answer: &Answer, most: i64) -> Broken {
        let header = match answer {
            Answer::Members(answer) => answer.header.as_ref(),
            Answer::Status(answer) => answer.header.as_ref(),
            Answer::Hash { answer, .. } => answer.header.as_ref(),
            Answer::State(answer) => answer.header.as_ref(),
            Answer::Health(health) => return self.health(member, health),
            Answer::GoesBack => {
                let reason =
                    format!("{member} says that the cluster could go back to {NO_VERSION}");
                return Some((checks::DOWNGRADE_TARGET, reason));
            }
        };
        let revision = header.map_or(0, |header| header.revision);
        let (own, cluster) = header.map_or((0, 0), |header| (header.member_id, header.cluster_id));
        let first = *self.cluster.get_or_insert(cluster);
        if cluster == 0 || cluster != first {
            let reason = format!("{member} is of cluster {cluster:x}, the first one of {first:x}");
            return Some((checks::STABLE_IDS, reason));
        }
        self.id(member, own).or_else(|| match answer {
            Answer::Members(answer) => self.members(member, answer),
            Answer::Status(answer) => self.status(member, answer, most),
            Answer::Hash { asked, answer } => self.hash(member, *asked, answer),
            Answer::State(_) => (revision > most).then(|| {
                let reason = format!(
                    "{member} hashes revision {revision}, and clients can have written up to {most}"
                );
                (checks::HASH, reason)
            }),
            Answer::Health(_) | Answer::GoesBack => None,
        })
    }

    fn id(&mut self, member: Member, id: u64) -> Broken {
        let first = *self.ids.entry(id).or_insert(member);
        let ids = self.ids.iter().filter(|(_, whose)| **whose == member).count();
        if first != member {
            return Some((
                checks::STABLE_IDS,
                format!("{first} and {member} both answer under the id {id:016x}"),
            ));
        }
        (ids > 1 && !self.replaced).then(|| {
            (
                checks::STABLE_IDS,
                format!("{member} answers under the id {id:016x}, and did not before"),
            )
        })
    }

    fn members(&mut self, member: Member, answer: &pb::MemberListResponse) -> Broken {
        let named = |listed: &pb::Member| {
            let [url] = &listed.peer_urls[..] else { return None };
            let whose = *self.peers.get(url)?;
            let name = listed.name.is_empty() || listed.name == whose.to_string();
            let own = [0, 1].map(|life| client_url(whose, life));
            let name = name && listed.client_urls.iter().all(|url| own.contains(url));
            // A new member may have to catch up first.
            (name && (self.replaced || !listed.is_learner)).then_some(whose)
        };
        let mut found: Vec<Option<Member>> = answer.members.iter().map(named).collect();
        found.sort_unstable();
        if self.replaced {
            let missing = Member::all(self.members).find(|member| !found.contains(&Some(*member)));
            found.extend(missing.map(Some));
            found.sort_unstable();
        }
        if !found.into_iter().eq(Member::all(self.members).map(Some)) {
            let listed = &answer.members;
            return Some((
                checks::MEMBER_LIST,
                format!("{member} lists other members: {listed:?}"),
            ));
        }
        let listed = answer.members.iter().filter_map(|listed| Some((listed.id, named(listed)?)));
        let listed: Vec<(u64, Member)> = listed.collect();
        listed.into_iter().find_map(|(id, whose)| self.id(whose, id))
    }

    fn status(&mut self, member: Member, answer: &pb::StatusResponse, most: i64) -> Broken {
        let revision = answer.header.as_ref().map_or(0, |header| header.revision);
        if revision > most {
            let reason = format!(
                "{member} stands at revision {revision}, and clients can have written up to {most}"
            );
            return Some((checks::STATUS, reason));
        }
        let (applied, committed) = (answer.raft_applied_index, answer.raft_index);
        if applied > committed {
            let reason = format!("{member} has applied entry {applied}; committed is {committed}");
            return Some((checks::STATUS, reason));
        }
        let (size, in_use) = (answer.db_size, answer.db_size_in_use);
        if in_use > size || size == 0 {
            let reason = format!("{member} uses {in_use} bytes of a store of {size}");
            return Some((checks::STATUS, reason));
        }
        let (version, whose) =
            self.version.get_or_insert_with(|| (answer.version.clone(), member)).clone();
        if version.is_empty() || version != answer.version {
            let reason =
                format!("{member} has version {:?}, and {whose} had {version:?}", answer.version);
            return Some((checks::STATUS, reason));
        }
        let (term, leader) = (answer.raft_term, answer.leader);
        let header_term = answer.header.as_ref().map_or(0, |header| header.raft_term);
        if term != header_term {
            let reason = format!("{member} says term {term}, and term {header_term} in the header");
            return Some((checks::STATUS, reason));
        }
        let said = (leader != 0).then(|| *self.leaders.entry(term).or_insert((leader, member)));
        if let Some((first, whose)) = said.filter(|(first, _)| *first != leader) {
            let reason = format!(
                "{member} says that {leader:016x} leads term {term}, and {whose} said that {first:016x} does"
            );
            return Some((checks::STATUS, reason));
        }
        let whole = self.ids.len() == self.members as usize && !self.replaced;
        let unknown = answer.leader != 0 && whole && !self.ids.contains_key(&answer.leader);
        unknown.then(|| {
            (checks::STATUS, format!("{member} follows {:016x}, which is no member", answer.leader))
        })
    }

    /// In the same term, and in less time than an election takes, nobody came and went between the questions.
    fn is_leaderless(&self, health: &Health) -> bool {
        let Health { leaders: [before, after], took_ns, .. } = *health;
        before.1 == 0 && before == after && took_ns < self.election_ns / 2
    }

    /// A member that knows no leader does not serve.
    fn health(&self, member: Member, health: &Health) -> Broken {
        (health.serves && self.is_leaderless(health)).then(|| {
            (
                checks::HEALTH_NEEDS_LEADER,
                format!("{member} says that it serves, and knows no leader"),
            )
        })
    }

    fn hash(&mut self, member: Member, asked: i64, answer: &pb::HashKvResponse) -> Broken {
        let version = (answer.hash_revision, answer.compact_revision);
        if asked != 0 && version.0 != asked {
            let reason = format!("{member} hashes revision {}, asked for {asked}", version.0);
            return Some((checks::HASH_KV, reason));
        }
        if answer.compact_revision > answer.hash_revision {
            let reason =
                format!("{member} hashes revision {}, compacted at {}", version.0, version.1);
            return Some((checks::HASH_KV, reason));
        }
        let (first, whose) = *self.hashes.entry(version).or_insert((answer.hash, member));
        (first != answer.hash).then(|| {
            let (revision, compacted) = version;
            let reason = format!(
                "at revision {revision}, compacted at {compacted}, {whose} said {first:08x} and \
                 {member} {:08x}",
                answer.hash
            );
            (checks::HASH_KV, reason)
        })
    }
}
