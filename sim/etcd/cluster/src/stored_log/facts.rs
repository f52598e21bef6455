//! What a database holds besides its keys, and how an entry of the log changes that.

use std::collections::BTreeMap;
use std::fmt;

use mettle_api::etcdserverpb::AlarmMember;

/// A member's database after one transaction.
#[derive(Clone, Debug, Default)]
pub struct Database {
    /// The last entry that it has applied, or 0.
    pub index: u64,
    /// The term of that entry, or 0 if it is not stored.
    pub term: u64,
    /// The value of each fact, in words that follow its name.
    pub facts: BTreeMap<Fact, String>,
}

/// One item of the replicated state.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fact {
    /// Whether the member with this id votes.
    Member(u64),
    PeerUrls(u64),
    Lease(i64),
    Alarm {
        member: u64,
        kind: &'static str,
    },
    Authentication,
    User(String),
    Role(String),
}

impl Fact {
    pub fn alarm(alarm: AlarmMember) -> Fact {
        Fact::Alarm { member: alarm.member_id, kind: alarm.alarm().as_str_name() }
    }
}

impl fmt::Display for Fact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fact::Member(id) => write!(f, "member {id:016x}"),
            Fact::PeerUrls(id) => write!(f, "the peer URLs of {id:016x}"),
            Fact::Lease(id) => write!(f, "lease {id}"),
            Fact::Alarm { member, kind } => write!(f, "the {kind} alarm of {member:016x}"),
            Fact::Authentication => f.write_str("authentication"),
            Fact::User(name) => write!(f, "user {name:?}"),
            Fact::Role(name) => write!(f, "role {name:?}"),
        }
    }
}

/// What an entry does to one fact, unless its `guard` refuses it.
#[derive(Clone, Debug)]
pub struct Effect {
    pub fact: Fact,
    pub change: Change,
    pub guard: Guard,
}

/// A value is `None` if the entry does not determine it.
#[derive(Clone, Debug)]
pub enum Change {
    /// Leaves an existing fact as it is.
    Create(Option<String>),
    /// Leaves a missing fact missing.
    Update(Option<String>),
    Delete,
}

/// What may make the members refuse an entry when they apply it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Guard {
    None,
    /// Only authentication.
    Permission,
    AlarmOrPermission,
    /// The validation of a membership change.
    Membership,
    Other,
}
