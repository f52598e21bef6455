//! The static description of a fault kind: its name, valid targets, parameters, default duration and impact.

use crate::kinds::{ANY_RUNNING, Declaration, Need, Requirement};
pub use crate::kinds::{ProcessState, Targets};

use super::{Fault, FaultImpact, Group, NamedAction};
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
    pub process_state: ProcessState,
    /// The fault's impact on availability.
    pub hinders: FaultImpact,
    /// The reason why the fault cannot be injected into real processes, or `None` if it can.
    pub only_simulated: Option<&'static str>,
    /// Whether the fault acts at once, so that its exact start matters. A swarm aims most of its faults from these.
    pub(crate) is_abrupt: bool,
    /// The default for `for`, the fault's duration.
    pub(crate) lasts: Lasts,
    /// What the fault needs from the cluster when it is due.
    pub(crate) needs: &'static [Need],
    /// What the fault requires of the server under test.
    pub(super) requires: Requirement,
    /// The declaration, if the kind has no variant in the fault enums.
    pub(crate) declaration: Option<&'static Declaration>,
    /// Otherwise, reads the parameters into that variant.
    pub(super) read: fn(&mut Keys<'_>) -> Result<Fault<Draw>, LoadError>,
}

impl Kind {
    /// Defaults for all fault kinds: the target is any one running member, and no data is corrupted.
    pub(crate) const DEFAULTS: Kind = Kind {
        word: "",
        about: "",
        effect: "",
        targets: ANY_RUNNING,
        usual_target: Group::Any,
        damages: false,
        process_state: ProcessState::Running,
        hinders: FaultImpact::Group,
        only_simulated: None,
        is_abrupt: false,
        lasts: Lasts::Instant,
        needs: &[],
        requires: Requirement::Nothing,
        declaration: None,
        read: |_| unreachable!("a fault kind sets `read` or `declaration`"),
    };

    /// Describes a declared action.
    pub(super) const fn of(declaration: &'static Declaration) -> Kind {
        Kind {
            word: declaration.name,
            about: declaration.about,
            effect: declaration.effect,
            targets: declaration.targets,
            usual_target: declaration.default_target,
            damages: declaration.damages,
            process_state: declaration.process_state,
            hinders: declaration.impact,
            only_simulated: declaration.only_simulated,
            is_abrupt: declaration.is_abrupt,
            lasts: match &declaration.duration_ns {
                Some(range) => Lasts::Range(Draw::between(*range.start(), *range.end())),
                None => Lasts::Instant,
            },
            needs: declaration.needs,
            requires: declaration.requires,
            declaration: Some(declaration),
            ..Kind::DEFAULTS
        }
    }

    /// Reads the fault's parameters. The keys that this function reads are the only valid ones.
    pub(crate) fn read(&self, keys: &mut Keys<'_>) -> Result<Fault<Draw>, LoadError> {
        match self.declaration {
            Some(declaration) => NamedAction::read(declaration, keys).map(Fault::Named),
            None => (self.read)(keys),
        }
    }

    /// Returns the declarations of the fault's parameters.
    pub(crate) fn parameters(&self) -> Vec<KeySpec> {
        Keys::forms(|keys| self.read(keys))
    }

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
        self.parameters().into_iter().map(default).collect()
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
        // No value stands for the default of a list.
        let has_value = |spec: &KeySpec| !matches!(spec.form, Form::Texts(_));
        self.parameters().into_iter().filter(has_value).map(written).collect()
    }
}

// A conversion to an internal type releases no name, unlike a method of `Kind`.
impl From<&Kind> for Requirement {
    fn from(kind: &Kind) -> Requirement {
        kind.requires
    }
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
