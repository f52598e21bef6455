//! The declaration of an action.

use std::ops::RangeInclusive;

use crate::kinds::{FaultImpact, Group, Need, Parameter, ProcessState, Requirement};

/// Everything about a kind of action, except how it runs.
#[derive(Debug, PartialEq, Eq)]
pub struct Declaration {
    /// The name in scenarios, plans, traces and reports.
    pub name: &'static str,
    /// The family in which it is listed, and with which a swarm omits it.
    pub family: Family,
    /// A short description that explains the parameters, for the reference page and the schema.
    pub about: &'static str,
    /// The condition under which a report counts the action as having had an effect.
    pub effect: &'static str,
    /// The keys of its `[[fault]]` table, beside the target and the schedule.
    pub parameters: &'static [Parameter],
    /// The names of its [steps](crate::kinds::Step). If there are any, the key `steps` can list those to run.
    pub steps: &'static [&'static str],
    /// The constraints on the target.
    pub targets: Targets,
    /// The default for `target`.
    pub default_target: Group,
    /// The default for `for`, or `None` if the action is instantaneous.
    pub duration_ns: Option<RangeInclusive<u64>>,
    /// Whether it acts at once, so that its exact start matters. A swarm aims most of its faults from these.
    pub is_abrupt: bool,
    /// Whether it corrupts or loses synced data, and so counts against the fault budget.
    pub damages: bool,
    /// The state of the target's process while it is active.
    pub process_state: ProcessState,
    /// Its impact on availability.
    pub impact: FaultImpact,
    /// The most calls that it has in flight. A lowered limit leaves room for them.
    pub concurrent_calls: u16,
    /// What it needs from the cluster when it is due.
    pub needs: &'static [Need],
    /// What it requires of the server under test.
    pub requires: Requirement,
    /// The reason why it cannot act on real processes, or `None` if it can.
    pub only_simulated: Option<&'static str>,
}

impl Declaration {
    /// An operator's instantaneous action on any one running member, without parameters or needs.
    pub const DEFAULTS: Declaration = Declaration {
        name: "",
        family: Family::Operator,
        about: "",
        effect: "",
        parameters: &[],
        steps: &[],
        targets: ANY_RUNNING,
        default_target: Group::Any,
        duration_ns: None,
        is_abrupt: false,
        damages: false,
        process_state: ProcessState::Running,
        impact: FaultImpact::Group,
        concurrent_calls: 0,
        needs: &[],
        requires: Requirement::Nothing,
        only_simulated: None,
    };
}

/// The component that an action affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Family {
    /// Links and connections.
    Network,
    /// Processes and machines.
    Process,
    /// Disks.
    Disk,
    /// Clocks.
    Clock,
    /// Clients.
    Client,
    /// Routine operations on a running cluster.
    Operator,
    /// Operations that may discard data. A swarm draws them only on request.
    Maintenance,
}

impl Family {
    /// Returns the name in the reference page and in reports.
    pub fn name(self) -> &'static str {
        match self {
            Family::Network => "network",
            Family::Process => "process",
            Family::Disk => "disk",
            Family::Clock => "clock",
            Family::Client => "client",
            Family::Operator => "operator",
            Family::Maintenance => "maintenance",
        }
    }
}

/// The constraints on a fault's target and on the cluster size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Targets {
    /// Whether the target may be a link, one direction between members.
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

/// The default constraints: any running member, in a cluster of any size.
pub const ANY_RUNNING: Targets = Targets {
    takes_links: false,
    needs_peers: false,
    needs_members: 1,
    against_rest: false,
    strikes_stopped: false,
};
