//! What somebody wants to see of a run while it happens, and where the run is to stop.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::member::Member;

/// What to show; nothing of it changes what happens up to the stop.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Look {
    /// Which events are listed.
    pub list: Option<Window>,
    /// Where the run stops.
    pub stop: Option<Stop>,
    /// Whom it shows there; every member when absent.
    pub of: Option<Member>,
    /// The run is cut short after the first event at this moment or later (ns), and judged as far as it came.
    pub cut_ns: Option<u64>,
}

impl Look {
    /// As `child --look` takes it.
    pub fn argument(&self) -> String {
        serde_json::to_string(self).expect("a look has only string keys")
    }
}

/// Where a run stops, so that somebody can look around.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stop {
    /// After this event, counted from 1.
    After(u64),
    /// After the first event at this moment or later (ns): a timer would change what happens.
    At(u64),
}

/// The events that are listed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Window {
    /// From here (ns).
    pub from_ns: u64,
    /// To here (ns).
    pub to_ns: u64,
    /// Only what happens at this member.
    pub member: Option<Member>,
    /// Only these; all when empty.
    pub only: Vec<Topic>,
}

/// What an event is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Topic {
    /// Messages of consensus, votes, roles, what is committed and applied.
    Raft,
    /// Calls of clients and their answers, watch streams.
    Rpc,
    /// Operations of the members' disks.
    Disk,
    /// Connections; their bytes only when they are asked for by name.
    Net,
    /// Faults that begin and end.
    Fault,
    /// Members' processes that start and end.
    Proc,
    /// Rare paths that members reach.
    Probe,
    /// The members' own log.
    Log,
}

impl Topic {
    /// All, in the order in which they are named to a person.
    pub const ALL: [Topic; 8] = [
        Topic::Raft,
        Topic::Rpc,
        Topic::Disk,
        Topic::Net,
        Topic::Fault,
        Topic::Proc,
        Topic::Probe,
        Topic::Log,
    ];

    /// Its word, at most five letters.
    pub fn word(self) -> &'static str {
        match self {
            Topic::Raft => "raft",
            Topic::Rpc => "rpc",
            Topic::Disk => "disk",
            Topic::Net => "net",
            Topic::Fault => "fault",
            Topic::Proc => "proc",
            Topic::Probe => "probe",
            Topic::Log => "log",
        }
    }
}

impl FromStr for Topic {
    type Err = String;

    fn from_str(word: &str) -> Result<Topic, String> {
        let named = Topic::ALL.into_iter().find(|topic| topic.word() == word);
        named.ok_or_else(|| format!("no event is about `{word}`"))
    }
}

impl Window {
    /// The whole run, but only these events.
    pub fn whole(only: Vec<Topic>) -> Window {
        Window { from_ns: 0, to_ns: u64::MAX, member: None, only }
    }

    /// Whether an event is listed. What happens at no member is listed beside every member.
    pub fn shows(&self, at_ns: u64, member: Option<Member>, topic: Topic) -> bool {
        (self.from_ns..=self.to_ns).contains(&at_ns)
            && (self.only.is_empty() || self.only.contains(&topic))
            && (self.member.is_none() || member.is_none() || self.member == member)
    }

    /// Whether the bytes on connections are listed too.
    pub(super) fn shows_bytes(&self) -> bool {
        self.only.contains(&Topic::Net)
    }
}

/// The columns in front of what happened: `  5.407213 m1  raft  `.
#[derive(Clone, Copy, Debug)]
pub struct Columns<'a> {
    /// When (ns).
    pub at_ns: u64,
    /// Where: a member, another host, or `-`.
    pub place: &'a str,
    /// About what.
    pub topic: Topic,
}

impl fmt::Display for Columns<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Columns { at_ns, place, topic } = self;
        let (seconds, micros) = (at_ns / 1_000_000_000, at_ns % 1_000_000_000 / 1000);
        write!(f, "{seconds:3}.{micros:06} {place:<3} {:<5} ", topic.word())
    }
}
