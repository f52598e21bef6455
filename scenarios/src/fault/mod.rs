//! The fault catalog: every fault that can be injected, with its name, parameters and targets.
//!
//! Each family has one file, with an enum of its faults and a [`Kind`] for each: name, parameters, needs, valid
//! targets, default duration and impact. Other actions have only a declaration: see [`Fault::Named`].
//! [`all`] lists both, including the actions that the harness declares if the program links it.
//!
//! A scenario holds a [`Fault<Draw>`](Fault), whose values may be ranges. A plan holds a [`Fault`], whose values are
//! fixed. The target and the schedule are in the enclosing [`FaultRule`] or
//! [`PlannedFault`](crate::plan::PlannedFault).

mod client;
mod clock;
mod cut;
mod disk;
pub mod executable;
mod image;
mod json;
mod kind;
mod link;
pub mod list;
mod maintenance;
mod named_action;
mod network;
mod operator;
mod page;
mod process;
mod rule;
mod schema;
mod start;
mod state;
mod target;

pub use crate::kinds::shipped::is_switch;
pub use crate::kinds::{FaultImpact, Group, UnknownGroup};
pub use client::ClientFault;
pub use clock::{ClockFault, Way};
pub use cut::CutFault;
pub use disk::{Allocation, DiskFault, FailedSync, FileClass};
pub use image::ImageFault;
pub use kind::{Family, Kind, ProcessState, Targets};
pub use link::{Between, LinkFault};
pub use maintenance::{ClusterFlags, Maintenance};
pub use named_action::NamedAction;
pub use network::{NetworkFault, Reset};
pub use operator::OperatorAction;
pub use page::page;
pub use process::{Crash, OPERATIONS_COUNTER, ProcessFault, RECOVERY_COUNTER, StatePart, Task};
pub use rule::FaultRule;
pub(crate) use rule::ScenarioContext;
pub(crate) use schema::definitions;
pub use start::{Start, Trigger, UnknownTrigger};
pub use state::MemberState;
pub(crate) use target::CLIENT_FAULTS;
pub use target::{Link, Target};

use std::sync::LazyLock;

use crate::settings::{Keyed, Random, Value};
use crate::time::Draw;

/// A fault with its parameters, but without its target and schedule.
///
/// A [`NetworkFault`] separates its target from the other members. Except for [`NetworkFault::Reset`], it affects only
/// peer traffic: clients still reach every running member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault<T: Value = u64> {
    /// A partition, slow link or connection reset.
    Network(NetworkFault<T>),
    /// A partition with a special topology or schedule.
    Cut(CutFault<T>),
    /// A fault in the data or connections of individual links.
    Link(LinkFault<T>),
    /// A process crash, pause or slowdown, or a power loss.
    Process(ProcessFault<T>),
    /// A disk error, corruption or slowdown.
    Disk(DiskFault<T>),
    /// A disk that is wiped, swapped or rolled back.
    Image(ImageFault<T>),
    /// A clock offset, drift or jump.
    Clock(ClockFault<T>),
    /// A misbehaving client.
    Client(ClientFault<T>),
    /// A routine operator action, such as a leadership transfer or a defragmentation.
    Operator(OperatorAction),
    /// An operator action on machines, flags or data directories.
    Maintenance(Maintenance),
    /// An action that has a declaration instead of a variant.
    Named(NamedAction<T::Number>),
}

/// All fault families, in the order in which errors and documentation list them.
pub const FAMILIES: [&Family; 10] = [
    &network::FAMILY,
    &cut::FAMILY,
    &link::FAMILY,
    &process::FAMILY,
    &disk::FAMILY,
    &image::FAMILY,
    &clock::FAMILY,
    &client::FAMILY,
    &operator::FAMILY,
    &maintenance::FAMILY,
];

impl<T: Value> Fault<T> {
    /// Returns the static description of this fault's kind.
    pub fn kind(&self) -> &'static Kind {
        match self {
            Fault::Network(fault) => fault.kind(),
            Fault::Cut(fault) => fault.kind(),
            Fault::Link(fault) => fault.kind(),
            Fault::Process(fault) => fault.kind(),
            Fault::Disk(fault) => fault.kind(),
            Fault::Image(fault) => fault.kind(),
            Fault::Clock(fault) => fault.kind(),
            Fault::Client(fault) => fault.kind(),
            Fault::Operator(act) => act.kind(),
            Fault::Maintenance(action) => action.kind(),
            Fault::Named(action) => {
                named(action.declaration.name).expect("every declaration has a kind").1
            }
        }
    }

    /// Returns whether the fault counts as data damage, which the fault budget limits to a minority of members. A
    /// sticky read error does, because a member cannot distinguish it from a bad sector.
    pub fn damages(&self) -> bool {
        self.kind().damages
            || matches!(self, Fault::Disk(DiskFault::ReadError { sticky: true, .. }))
    }

    /// Returns whether the fault uses up a disk's free space.
    pub fn fills_disk(&self) -> bool {
        matches!(self, Fault::Disk(DiskFault::DiskFull { .. } | DiskFault::NoSpace { .. }))
    }

    /// Returns whether the fault fails a single operation on each of its members, and disturbs nothing until then.
    pub fn happens_once(&self) -> bool {
        matches!(
            self,
            Fault::Disk(
                DiskFault::ReadError { sticky: false, .. }
                    | DiskFault::WriteError { sticky: false, .. }
                    | DiskFault::SyncError { sticky: false, .. }
            )
        )
    }

    /// Returns the fault's name, such as `power_loss`.
    pub fn word(&self) -> &'static str {
        self.kind().word
    }

    /// Returns whether this is a link fault that affects client links.
    pub(crate) fn reaches_clients(&self) -> bool {
        match self {
            Fault::Link(fault) => fault.between() != Between::Peers,
            _ => false,
        }
    }

    /// Returns whether the fault affects only peer traffic.
    pub(crate) fn needs_peers(&self) -> bool {
        match self {
            Fault::Link(fault) => fault.between() == Between::Peers,
            _ => self.kind().targets.needs_peers,
        }
    }

    /// Returns the probe at which the fault crashes a member, if any.
    pub fn probe(&self) -> Option<&str> {
        match self {
            Fault::Process(fault) => fault.probe(),
            _ => None,
        }
    }
}

impl Fault<Draw> {
    /// Picks concrete values. Times are drawn from `random`, and each number from its key's own stream in `keyed`.
    pub fn draw(&self, random: &mut impl Random, keyed: &mut impl Keyed) -> Fault {
        match self {
            Fault::Network(fault) => Fault::Network(fault.draw(random, keyed)),
            Fault::Cut(fault) => Fault::Cut(fault.draw(random)),
            Fault::Link(fault) => Fault::Link(fault.draw(keyed)),
            Fault::Process(fault) => Fault::Process(fault.draw(random, keyed)),
            Fault::Disk(fault) => Fault::Disk(fault.draw(keyed)),
            Fault::Image(fault) => Fault::Image(fault.draw(random)),
            Fault::Clock(fault) => Fault::Clock(fault.draw(random, keyed)),
            Fault::Client(fault) => Fault::Client(fault.draw(random)),
            Fault::Operator(act) => Fault::Operator(*act),
            Fault::Maintenance(action) => Fault::Maintenance(*action),
            Fault::Named(action) => Fault::Named(action.draw(random, keyed)),
        }
    }
}

/// Returns every fault kind with its family, in the order of [`FAMILIES`].
pub fn all() -> impl Iterator<Item = (&'static Family, &'static Kind)> {
    static ADDED: LazyLock<Vec<(usize, Kind)>> = LazyLock::new(added_kinds);
    FAMILIES.into_iter().enumerate().flat_map(|(index, family)| {
        let added = ADDED.iter().filter(move |(of, _)| *of == index).map(|(_, kind)| kind);
        family.kinds.iter().copied().chain(added).map(move |kind| (family, kind))
    })
}

/// Returns the kinds that other crates declare, each with the index of the last family of its name.
fn added_kinds() -> Vec<(usize, Kind)> {
    let listed = || FAMILIES.into_iter().flat_map(|family| family.kinds.iter().copied());
    let mut added: Vec<(usize, Kind)> = Vec::new();
    for &declaration in crate::kinds::declared() {
        let (name, kind) = (declaration.name, Kind::of(declaration));
        if listed().any(|it| it.declaration == Some(declaration)) {
            continue;
        }
        let is_taken =
            listed().any(|it| it.word == name) || added.iter().any(|(_, it)| it.word == name);
        assert!(!is_taken, "two actions are named `{name}`");
        for common in rule::keys(&kind, false) {
            let is_taken = declaration.parameters.iter().any(|it| it.key == common.key);
            assert!(!is_taken, "`{name}` declares `{}`, which every fault has", common.key);
        }
        let family = FAMILIES.iter().rposition(|it| it.name == declaration.family.name());
        added.push((family.expect("every family is listed"), kind));
    }
    added
}

/// Looks up a fault kind and its family by name.
pub fn named(word: &str) -> Option<(&'static Family, &'static Kind)> {
    all().find(|(_, kind)| kind.word == word)
}

/// Returns the names of all fault kinds, which are the valid values of `kind`.
pub fn words() -> Vec<&'static str> {
    all().map(|(_, kind)| kind.word).collect()
}
