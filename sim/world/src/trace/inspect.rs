//! Options for inspecting a run: which events to list, and where to stop.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::member::Member;

/// Options for inspecting a run. They do not affect its behaviour before the stop point.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct InspectOptions {
    /// Which events are listed.
    pub list: Option<Window>,
    /// Where the run stops.
    pub stop: Option<Stop>,
    /// The member whose state is shown at the stop point; all members if `None`.
    pub of: Option<Member>,
    /// Ends the run after the first event at or after this time (ns), and checks the history up to that point.
    pub cut_ns: Option<u64>,
}

impl InspectOptions {
    /// Serializes the options as the value of `child --look`.
    pub fn argument(&self) -> String {
        serde_json::to_string(self).expect("inspection options serialize to JSON")
    }
}

/// The point at which a run stops for inspection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stop {
    /// After this event, counted from 1.
    After(u64),
    /// After the first event at or after this time (ns). A timer for the exact time would perturb the run.
    At(u64),
}

/// A filter that selects the events to list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Window {
    /// Start of the time range, inclusive (ns).
    pub from_ns: u64,
    /// End of the time range, inclusive (ns).
    pub to_ns: u64,
    /// If set, events on other members are omitted.
    pub member: Option<Member>,
    /// The topics to list; all if empty.
    pub only: Vec<Topic>,
}

/// The topic of a listed event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Topic {
    /// Raft messages, votes, role changes, commits and applies.
    Raft,
    /// Client requests and responses, and watch streams.
    Rpc,
    /// Disk operations.
    Disk,
    /// Connections. Data transfers are listed only if this topic is selected explicitly.
    Net,
    /// Fault injection and healing.
    Fault,
    /// Starts and exits of member processes.
    Proc,
    /// Coverage probes: rare code paths that a member reached.
    Probe,
    /// The members' log output.
    Log,
}

impl Topic {
    /// All topics, in display order.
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

    /// Returns the topic's name, which has at most five letters.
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
        named.ok_or_else(|| format!("unknown event topic `{word}`"))
    }
}

impl Window {
    /// Returns a filter for the topics in `only`, over the whole run and all members.
    pub fn whole(only: Vec<Topic>) -> Window {
        Window { from_ns: 0, to_ns: u64::MAX, member: None, only }
    }

    /// Returns whether an event passes the filter. Events without a member pass any member filter.
    pub fn shows(&self, at_ns: u64, member: Option<Member>, topic: Topic) -> bool {
        (self.from_ns..=self.to_ns).contains(&at_ns)
            && (self.only.is_empty() || self.only.contains(&topic))
            && (self.member.is_none() || member.is_none() || self.member == member)
    }

    /// Returns whether data transfers on connections are listed.
    pub(super) fn shows_bytes(&self) -> bool {
        self.only.contains(&Topic::Net)
    }
}

/// The prefix columns of a listing line, such as `  5.407213 m1  raft  `.
#[derive(Clone, Copy, Debug)]
pub struct Columns<'a> {
    /// Simulated time of the event (ns).
    pub at_ns: u64,
    /// The member or client on which the event occurred, or `-`.
    pub place: &'a str,
    /// The event's topic.
    pub topic: Topic,
}

impl fmt::Display for Columns<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Columns { at_ns, place, topic } = self;
        let (seconds, micros) = (at_ns / 1_000_000_000, at_ns % 1_000_000_000 / 1000);
        write!(f, "{seconds:3}.{micros:06} {place:<3} {:<5} ", topic.word())
    }
}
