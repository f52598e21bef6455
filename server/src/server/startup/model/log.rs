//! The replicated log, reduced to what startup can see of it, and small stand-ins for types that are not `Hash`.

use std::fmt::Debug;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Deref;
use std::sync::Arc;

use mettle_core::command::{LeaderTerm, Lineage, MemberRecord};
use mettle_core::consensus::types::{Membership, NodeId};
use mettle_core::identity::{BootId, Identity};
use mettle_core::peer::{History, Position};

use crate::server::startup::Data;

/// A shared value that is hashed only once.
#[derive(Clone, Debug)]
pub(super) struct Keyed<T>(pub u64, Arc<T>);

pub(super) fn key(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

impl<T: Debug> Keyed<T> {
    pub(super) fn new(value: T) -> Keyed<T>
    where
        T: Hash,
    {
        Keyed(key(&value), Arc::new(value))
    }

    pub(super) fn by_text(value: T) -> Keyed<T> {
        Keyed(key(format!("{value:?}")), Arc::new(value))
    }
}

impl<T> Deref for Keyed<T> {
    type Target = T;
    fn deref(&self) -> &T {
        &self.1
    }
}

impl<T> Hash for Keyed<T> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        hasher.write_u64(self.0);
    }
}

impl<T> PartialEq for Keyed<T> {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

/// The cluster id and the member id.
pub(super) type Ids = (u64, NodeId);
/// A set of writes, one bit for each.
pub(super) type Writes = u8;

pub(super) fn ids(identity: Identity) -> Ids {
    (identity.cluster_id, identity.member_id)
}

pub(super) fn identity((cluster_id, member_id): Ids) -> Identity {
    Identity { cluster_id, member_id }
}

/// An initial member's id is the number of its URL, as if all clusters had the same token.
#[derive(Clone, Copy, Debug, Hash, PartialEq)]
pub(super) struct Member {
    pub id: NodeId,
    pub url: u8,
    pub is_learner: bool,
}

pub(super) fn url(number: u8) -> String {
    char::from(b'0' + number).to_string()
}

pub(super) fn url_number(url: &str) -> u8 {
    url.as_bytes()[0] - b'0'
}

pub(super) fn records(members: &[Member]) -> Vec<MemberRecord> {
    let record = |it: &Member| MemberRecord {
        id: it.id,
        name: String::new(),
        peer_urls: vec![url(it.url)],
        peer_addr: ([0; 4], 0).into(),
        is_learner: it.is_learner,
    };
    members.iter().map(record).collect()
}

pub(super) fn members(records: &[MemberRecord]) -> Vec<Member> {
    let member = |it: &MemberRecord| Member {
        id: it.id,
        url: url_number(&it.peer_urls[0]),
        is_learner: it.is_learner,
    };
    records.iter().map(member).collect()
}

pub(super) fn voters(members: &[Member]) -> impl Iterator<Item = NodeId> {
    members.iter().filter(|it| !it.is_learner).map(|it| it.id)
}

pub(super) fn membership(members: &[Member]) -> Membership {
    let learners = members.iter().filter(|member| member.is_learner).map(|member| member.id);
    Membership {
        voters: voters(members).collect(),
        learners: learners.collect(),
        ..Membership::default()
    }
}

/// A boot, and a number that differs between the processes that share it through a copied directory.
pub(super) type Life = (BootId, u8);

/// What a log's entries add up to. Commits are atomic, so all of them are committed.
#[derive(Clone, Debug, Default)]
pub(super) struct Entries {
    pub history: History,
    pub writes: Writes,
    /// The index of the latest write.
    pub latest_write: u64,
    /// Empty if the membership has never changed.
    pub members: Vec<Member>,
    pub removed: Vec<NodeId>,
    /// The index of the first membership change, and the members before it.
    pub founders: (u64, Vec<Member>),
    pub lives: Vec<(NodeId, Life)>,
    /// The members that have published client URLs.
    pub data_members: Vec<NodeId>,
}

pub(super) type Log = Keyed<Entries>;

impl Hash for Entries {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let History { lineage, last, .. } = &self.history;
        for it in &lineage.tenures {
            (it.term, it.index, it.nonce, it.is_forced).hash(hasher);
        }
        (lineage.origin, last.term, last.index, self.writes, self.latest_write).hash(hasher);
        (&self.members, &self.removed, &self.founders, &self.lives, &self.data_members)
            .hash(hasher);
    }
}

impl Default for Log {
    fn default() -> Log {
        Keyed(0, Arc::default())
    }
}

impl Entries {
    pub(super) fn last(&self) -> Position {
        self.history.last
    }

    pub(super) fn index(&self) -> u64 {
        self.history.last.index
    }

    pub(super) fn life(&self, member: NodeId) -> Option<Life> {
        self.lives.iter().find(|it| it.0 == member).map(|it| it.1)
    }

    /// Appends one entry.
    pub(super) fn with(&self, change: impl FnOnce(&mut Entries)) -> Log {
        let mut next = self.clone();
        next.history.last.index += 1;
        change(&mut next);
        next.history.committed = next.history.last;
        Keyed::new(next)
    }

    /// Appends a leader's marker. It follows an empty entry, unless the term is forced.
    pub(super) fn with_marker(&self, term: u64, nonce: u64, is_forced: bool) -> Log {
        self.with(|Entries { history, .. }| {
            let index = history.last.index + u64::from(!is_forced);
            history.last = Position { term, index };
            history.lineage.origin = history.lineage.origin.max(Lineage::EMPTY);
            history.lineage.tenures.push(LeaderTerm { term, index, nonce, is_forced });
        })
    }

    pub(super) fn with_members(&self, old: &[Member], mut new: Vec<Member>) -> Log {
        new.sort_by_key(|it| it.id);
        self.with(|next| {
            if next.members.is_empty() {
                next.founders = (next.index(), old.to_vec());
            }
            next.removed
                .extend(old.iter().map(|it| it.id).filter(|id| new.iter().all(|it| it.id != *id)));
            next.lives.retain(|it| !next.removed.contains(&it.0));
            next.members = new;
        })
    }

    pub(super) fn with_life(&self, member: NodeId, life: Life, has_client_urls: bool) -> Log {
        self.with(|next| {
            if let (true, Err(at)) = (has_client_urls, next.data_members.binary_search(&member)) {
                next.data_members.insert(at, member);
            }
            next.lives.retain(|it| it.0 != member);
            next.lives.push((member, life));
            next.lives.sort_by_key(|it| it.0);
        })
    }

    pub(super) fn data(&self) -> Data {
        Data {
            history: self.history.clone(),
            members: records(&self.members),
            removed: self.removed.iter().copied().collect(),
            has_writes: self.writes != 0,
            latest_write: self.latest_write,
        }
    }
}
