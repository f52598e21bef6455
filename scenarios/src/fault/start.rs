//! Triggers: events that a fault can wait for instead of starting at a fixed time.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::MemberState;
use crate::error::LoadError;
use crate::reader::{Located, Section};

/// An event in a run that a fault can wait for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Trigger {
    /// A member becomes leader: `leader_elected`.
    LeaderElected,
    /// A member reaches a probe: `probe:NAME`. Four probes have a shorthand, such as `snapshot_sent`.
    Probe(String),
    /// A member applies this revision or a later one: `revision:N`.
    Revision(u64),
    /// The fault with this name starts: `fault:NAME`.
    Fault(String),
    /// A member enters this state: `state:NAME`.
    State(MemberState),
}

impl Trigger {
    /// The syntax of every trigger.
    pub const WORDS: [&'static str; 9] = [
        "leader_elected",
        "snapshot_sent",
        "compaction",
        "member_added",
        "defrag",
        "probe:NAME",
        "revision:N",
        "fault:NAME",
        "state:NAME",
    ];

    /// Returns the key that holds the fault's trigger. `after_fault = "NAME"` is equivalent to `after = "fault:NAME"`.
    pub(super) fn key(section: &Section<'_>) -> &'static str {
        if section.has("after_fault") { "after_fault" } else { "after" }
    }

    /// Reads `after` or `after_fault`. Rejects a probe that the server does not define.
    pub(super) fn read(section: &Section<'_>) -> Result<Option<Trigger>, LoadError> {
        if let Some(name) = section.string("after_fault")? {
            if section.has("after") {
                return Err(section
                    .complain("after_fault", "a fault cannot have both `after` and `after_fault`")
                    .remedy("remove `after` or `after_fault`")
                    .into());
            }
            return Ok(Some(Trigger::Fault(name.value.to_owned())));
        }
        let Some(found) = section.string("after")? else { return Ok(None) };
        let Ok(mut trigger) = found.value.parse::<Trigger>() else {
            let Some(value) = found.value.strip_prefix("state:") else {
                return Err(section.unknown_word("trigger", &found, &Trigger::WORDS));
            };
            let states = MemberState::ALL.map(|(_, word, _)| word);
            return Err(section.unknown_word(
                "state",
                &Located { value, span: found.span },
                &states,
            ));
        };
        if let Trigger::Probe(probe) = &mut trigger {
            *probe = section.known_probe(&Located { value: probe, span: found.span })?;
        }
        Ok(Some(trigger))
    }

    /// Returns the probe's name, if this is a probe trigger.
    pub fn probe(&self) -> Option<&str> {
        match self {
            Trigger::Probe(probe) => Some(probe),
            Trigger::LeaderElected
            | Trigger::Revision(_)
            | Trigger::Fault(_)
            | Trigger::State(_) => None,
        }
    }
}

impl fmt::Display for Trigger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Trigger::LeaderElected => f.write_str("leader_elected"),
            Trigger::Probe(probe) => write!(f, "probe:{probe}"),
            Trigger::Revision(revision) => write!(f, "revision:{revision}"),
            Trigger::Fault(name) => write!(f, "fault:{name}"),
            Trigger::State(state) => write!(f, "state:{}", state.word()),
        }
    }
}

/// The error for a string that is not a valid trigger.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown trigger `{0}`")]
pub struct UnknownTrigger(pub String);

impl FromStr for Trigger {
    type Err = UnknownTrigger;

    fn from_str(word: &str) -> Result<Trigger, UnknownTrigger> {
        let unknown = || UnknownTrigger(word.to_owned());
        let probe = |name: &str| Ok(Trigger::Probe(name.to_owned()));
        match word.split_once(':') {
            None if word == "leader_elected" => Ok(Trigger::LeaderElected),
            None if word == "snapshot_sent" => probe("snapshot sent"),
            None if word == "compaction" => probe("compaction applied"),
            None if word == "member_added" => probe("member added"),
            None if word == "defrag" => probe("state defragmented"),
            Some(("probe", name)) => probe(name),
            Some(("revision", number)) => {
                number.parse().map(Trigger::Revision).map_err(|_| unknown())
            }
            Some(("fault", name)) if !name.is_empty() => Ok(Trigger::Fault(name.to_owned())),
            Some(("state", name)) => {
                MemberState::named(name).map(Trigger::State).ok_or_else(unknown)
            }
            _ => Err(unknown()),
        }
    }
}

impl From<Trigger> for String {
    fn from(trigger: Trigger) -> String {
        trigger.to_string()
    }
}

impl TryFrom<String> for Trigger {
    type Error = UnknownTrigger;

    fn try_from(word: String) -> Result<Trigger, UnknownTrigger> {
        word.parse()
    }
}

/// The condition that a planned fault waits for, from its `at_ns` on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Start {
    /// The id of the previous step. Without `after`, this fault starts when that step ends. With `after`, it waits for
    /// the trigger from the start of that step.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub follows: Option<u32>,
    /// The event to wait for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<Trigger>,
    /// The number of occurrences of `after` that the fault lets pass.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub skip: u64,
    /// The delay between the condition and the start of the fault.
    pub delay_ns: u64,
    /// The time at which the fault stops waiting and is skipped.
    pub until_ns: u64,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_zero(count: &u64) -> bool {
    *count == 0
}
