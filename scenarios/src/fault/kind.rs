//! The static description of a fault kind: its name, valid targets, parameters, default duration and impact.

use super::{Fault, FaultImpact, Group};
use crate::error::LoadError;
use crate::reader::{Form, KeySpec, Keys};
use crate::time::Draw;

/// A group of fault kinds that affect the same component.
#[derive(Debug)]
pub struct Family {
    /// The component's name, such as `network`. Several families may share a name.
    pub name: &'static str,
    /// The fault kinds, in the order in which errors and documentation list them.
    pub kinds: &'static [&'static Kind],
    /// Parses a fault of this family from a plan's JSON.
    pub(super) parse: fn(serde_json::Value) -> serde_json::Result<Fault>,
}

/// The properties of a fault that do not depend on its parameters.
#[derive(Debug)]
pub struct Kind {
    /// The fault's name in scenarios, plans, traces and reports.
    pub word: &'static str,
    /// A short description, for the reference page and the schema.
    pub about: &'static str,
    /// The condition under which a report counts the fault as having had an effect.
    pub effect: &'static str,
    /// The constraints on the fault's target.
    pub targets: Targets,
    /// The default for `target`.
    pub usual_target: Group,
    /// Whether the fault corrupts or loses synced data. The *fault budget* limits such damage to a minority of members.
    pub damages: bool,
    /// The state of the target's process while the fault is active.
    pub meanwhile: ProcessState,
    /// The fault's impact on availability.
    pub hinders: FaultImpact,
    /// The reason why the fault cannot be injected into real processes, or `None` if it can.
    pub only_simulated: Option<&'static str>,
    /// Whether the fault acts at once, so that its exact start matters. A swarm aims most of its faults from these.
    pub(crate) is_abrupt: bool,
    /// The default for `for`, the fault's duration.
    pub(crate) lasts: Lasts,
    /// Reads the fault's parameters. The keys that this function reads are the only valid ones.
    pub(crate) read: fn(&mut Keys<'_>) -> Result<Fault<Draw>, LoadError>,
}

/// The constraints on a fault's target and on the cluster size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Targets {
    /// Whether the target may be a [`Target::Link`](super::Target::Link), one direction between members.
    pub takes_links: bool,
    /// Whether the fault affects peer traffic, and therefore needs more than one member.
    pub needs_peers: bool,
    /// The minimum cluster size.
    pub needs_members: u32,
    /// Whether the fault separates the target from the other members. The target then cannot be all members.
    pub against_rest: bool,
    /// Whether the fault can also affect a machine whose process is down.
    pub strikes_stopped: bool,
}

impl Kind {
    /// Defaults for all fault kinds: the target is any one running member, and no data is corrupted.
    pub(crate) const DEFAULTS: Kind = Kind {
        word: "",
        about: "",
        effect: "",
        targets: Targets::RUNNING,
        usual_target: Group::Any,
        damages: false,
        meanwhile: ProcessState::Running,
        hinders: FaultImpact::Group,
        only_simulated: None,
        is_abrupt: false,
        lasts: Lasts::Instant,
        read: |_| unreachable!("every fault kind sets `read`"),
    };

    /// Returns whether the fault is a *trap*: it is armed, and fires only when something triggers it, possibly at once.
    pub fn is_trap(&self) -> bool {
        self.lasts == Lasts::UntilNext
    }

    /// Describes the default duration, for help text and documentation.
    pub fn lasts_in_words(&self) -> String {
        match self.lasts {
            Lasts::Instant => "an instant".to_owned(),
            Lasts::Range(draw) => draw.to_string(),
            Lasts::UntilNext => "until it repeats or the traffic ends".to_owned(),
        }
    }

    /// Returns the fault's parameter keys with their defaults.
    pub fn keys(&self) -> Vec<(&'static str, String)> {
        let default = |spec: KeySpec| (spec.key, spec.default.unwrap_or_else(|| "none".to_owned()));
        Keys::forms(self.read).into_iter().map(default).collect()
    }

    /// Returns the parameters and their defaults in TOML syntax, such as `permille = 100`.
    pub fn written_keys(&self) -> Vec<String> {
        let written = |spec: KeySpec| {
            let default = spec.default.unwrap_or_else(|| "none".to_owned());
            let may_be_bare = !matches!(spec.form, Form::Text | Form::Word(_));
            let is_bare = default.parse::<u64>().is_ok() || default == "false" || default == "true";
            let default = if may_be_bare && is_bare { default } else { format!("\"{default}\"") };
            format!("{} = {default}", spec.key)
        };
        Keys::forms(self.read).into_iter().map(written).collect()
    }
}

impl Targets {
    /// The default constraints: any running member, in a cluster of any size.
    pub(crate) const RUNNING: Targets = Targets {
        takes_links: false,
        needs_peers: false,
        needs_members: 1,
        against_rest: false,
        strikes_stopped: false,
    };
}

/// The state of a member's process while a fault affects it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessState {
    /// The process keeps running.
    Running,
    /// The process is paused, and keeps its memory.
    Frozen,
    /// The process has exited.
    Down,
}

/// The default duration of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lasts {
    /// The fault is instantaneous, and does not accept the key `for`.
    Instant,
    /// The duration is drawn from this range.
    Range(Draw),
    /// The fault waits to be triggered. It stays armed until its next repetition or the end of the traffic.
    UntilNext,
}
