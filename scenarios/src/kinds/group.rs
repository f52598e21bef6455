//! The groups of members that an action can target.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A group of members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Group {
    /// One specific member, numbered from 1: `m1`.
    Member(u32),
    /// The leader. If several members claim to lead, the one with the highest term; if none does, any member.
    Leader,
    /// A random member other than the leader.
    Follower,
    /// A random member.
    Any,
    /// A random set of the largest size below a quorum. Empty in a single-member cluster.
    Minority,
    /// A random quorum.
    Majority,
    /// A random non-empty set of members, possibly all.
    Some,
    /// All members.
    All,
    /// The members that the previous steps, or the awaited fault, affected.
    Struck,
}

impl Group {
    /// The process of `mettled proxy`: `proxy`.
    pub const PROXY: Group = Group::Member(255);
    /// The process of a client with a watch cache: `cache`.
    pub const CACHE: Group = Group::Member(240);

    /// The names of all groups of members, other than `m1`, `m2`, ….
    pub const WORDS: [&'static str; 8] =
        ["leader", "follower", "any", "minority", "majority", "some", "all", "struck"];

    /// Returns whether this is the proxy or a cache client, and so no member.
    pub fn is_client(self) -> bool {
        matches!(self, Group::PROXY | Group::CACHE)
    }
}

impl fmt::Display for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Group::PROXY => f.write_str("proxy"),
            Group::CACHE => f.write_str("cache"),
            Group::Member(number) => write!(f, "m{number}"),
            Group::Leader => f.write_str("leader"),
            Group::Follower => f.write_str("follower"),
            Group::Any => f.write_str("any"),
            Group::Minority => f.write_str("minority"),
            Group::Majority => f.write_str("majority"),
            Group::Some => f.write_str("some"),
            Group::All => f.write_str("all"),
            Group::Struck => f.write_str("struck"),
        }
    }
}

impl From<Group> for String {
    fn from(group: Group) -> String {
        group.to_string()
    }
}

impl TryFrom<String> for Group {
    type Error = UnknownGroup;

    fn try_from(word: String) -> Result<Group, UnknownGroup> {
        word.parse()
    }
}

/// The error for a string that is not a valid group name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown target `{0}`")]
pub struct UnknownGroup(pub String);

impl FromStr for Group {
    type Err = UnknownGroup;

    fn from_str(word: &str) -> Result<Group, UnknownGroup> {
        Ok(match word {
            "leader" => Group::Leader,
            "follower" => Group::Follower,
            "any" => Group::Any,
            "minority" => Group::Minority,
            "majority" => Group::Majority,
            "some" => Group::Some,
            "all" => Group::All,
            "struck" => Group::Struck,
            "proxy" => Group::PROXY,
            "cache" => Group::CACHE,
            _ => match word.strip_prefix('m').and_then(|digits| digits.parse().ok()) {
                Some(number) if number > 0 && word == Group::Member(number).to_string() => {
                    Group::Member(number)
                }
                _ => return Err(UnknownGroup(word.to_owned())),
            },
        })
    }
}
