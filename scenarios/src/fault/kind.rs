//! The table of faults, by row: word, sentence, target rule, usual times, keys, effect on members.

use super::{Fault, Group, Hinders};
use crate::error::LoadError;
use crate::reader::{Asked, Form, Keys};
use crate::time::Draw;

/// Faults that act on the same part of the world.
#[derive(Debug)]
pub struct Family {
    /// Its name, such as `network`. Files that act on the same part of the world share a name.
    pub name: &'static str,
    /// Its faults, in the order of the list of allowed words.
    pub kinds: &'static [&'static Kind],
    /// Reads one of them from a plan.
    pub(super) parse: fn(serde_json::Value) -> serde_json::Result<Fault>,
}

/// What a fault is, apart from its parameters.
#[derive(Debug)]
pub struct Kind {
    /// Names it in scenarios, plans, traces and reports.
    pub word: &'static str,
    /// What it does, in a sentence.
    pub about: &'static str,
    /// What counts as its effect, in a few words.
    pub effect: &'static str,
    /// Whom it may be aimed at.
    pub targets: Targets,
    /// Whom it strikes when `target` is absent.
    pub usual_target: Group,
    /// It changes what a member's disk holds of what was synced, so that one copy less is right.
    pub damages: bool,
    /// What members it has struck do meanwhile.
    pub meanwhile: Meanwhile,
    /// Whom it keeps from serving, or from being served.
    pub hinders: Hinders,
    /// Why no machine can do it to real processes; nothing where a machine can.
    pub only_simulated: Option<&'static str>,
    /// How long it lasts when `for` is absent.
    pub(crate) lasts: Lasts,
    /// Reads its parameters; the keys it asks for are those that the fault has.
    pub(crate) read: fn(&mut Keys<'_>) -> Result<Fault<Draw>, LoadError>,
}

/// Whom a fault may be aimed at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Targets {
    /// It may be aimed at a [`Target::Link`](super::Target::Link): it acts on what goes from one member to another.
    pub takes_links: bool,
    /// It acts between members, so a cluster of one has no place for it.
    pub needs_peers: bool,
    /// It acts among so many members at least.
    pub needs_members: u32,
    /// It stands between a group and all members outside it, so somebody has to be outside.
    pub against_rest: bool,
    /// It strikes machines, whether or not the member's process runs.
    pub strikes_stopped: bool,
}

impl Kind {
    /// A row with what most faults have: it strikes any one member that runs, and damages nothing.
    pub(crate) const USUAL: Kind = Kind {
        word: "",
        about: "",
        effect: "",
        targets: Targets::RUNNING,
        usual_target: Group::Any,
        damages: false,
        meanwhile: Meanwhile::Running,
        hinders: Hinders::Group,
        only_simulated: None,
        lasts: Lasts::Instant,
        read: |_| unreachable!("a row names how its keys are read"),
    };

    /// Whether the fault is a trap. A trap may be over as soon as it is armed.
    pub fn is_trap(&self) -> bool {
        self.lasts == Lasts::UntilNext
    }

    /// How long it lasts when `for` is absent, in words.
    pub fn lasts_in_words(&self) -> String {
        match self.lasts {
            Lasts::Instant => "it is over at once".to_owned(),
            Lasts::Usually(draw) => draw.to_string(),
            Lasts::UntilNext => "until its next repeat, or the end of the traffic".to_owned(),
        }
    }

    /// Its keys with their usual values.
    pub fn keys(&self) -> Vec<(&'static str, String)> {
        let usual = |asked: Asked| (asked.key, asked.usual.unwrap_or_else(|| "none".to_owned()));
        Keys::forms(self.read).into_iter().map(usual).collect()
    }

    /// The same as a scenario writes them, such as `permille = 100`.
    pub fn written_keys(&self) -> Vec<String> {
        let written = |asked: Asked| {
            let usual = asked.usual.unwrap_or_else(|| "none".to_owned());
            let may_be_bare = !matches!(asked.form, Form::Text | Form::Word(_));
            let is_bare = usual.parse::<u64>().is_ok() || usual == "false" || usual == "true";
            let usual = if may_be_bare && is_bare { usual } else { format!("\"{usual}\"") };
            format!("{} = {usual}", asked.key)
        };
        Keys::forms(self.read).into_iter().map(written).collect()
    }
}

impl Targets {
    /// Members whose process runs, each by itself.
    pub(crate) const RUNNING: Targets = Targets {
        takes_links: false,
        needs_peers: false,
        needs_members: 1,
        against_rest: false,
        strikes_stopped: false,
    };
}

/// What a member does while a fault that has struck it holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meanwhile {
    /// It runs.
    Running,
    /// It runs no step, and remembers everything.
    Frozen,
    /// Its process does not exist.
    Down,
}

/// How long a fault lasts when `for` is absent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lasts {
    /// It is over at once, and has no `for`.
    Instant,
    /// A time from this range.
    Usually(Draw),
    /// A trap: it stays armed until its next repeat, or until the traffic ends.
    UntilNext,
}
