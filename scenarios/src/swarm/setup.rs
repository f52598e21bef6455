//! The settings of a run that decide which faults can have an effect, and how long each takes to have it.

use crate::kinds::Need;

use crate::fault::{Fault, FaultRule, Maintenance};
use crate::settings::{ClusterSettings, LimitSettings, Traffic};
use crate::time::MILLISECOND;

/// The drawn settings of a run.
#[derive(Clone, Copy, Debug)]
pub struct Setup<'a> {
    pub(super) members: u32,
    pub(super) voters: u32,
    pub(super) cluster: &'a ClusterSettings,
    pub(super) limits: &'a LimitSettings,
    pub(super) traffic: &'a Traffic,
    /// The election timeout, in the time in which the faults are drawn.
    pub(super) election_ns: u64,
    /// The factor by which the planner then divides that time.
    pub(super) compression: u64,
    pub(super) is_scripted: bool,
}

impl<'a> Setup<'a> {
    /// Describes a run with `members`, of which some may be replicas or an arbiter.
    pub fn new(
        members: u32,
        cluster: &'a ClusterSettings,
        limits: &'a LimitSettings,
        traffic: &'a Traffic,
    ) -> Setup<'a> {
        let voters = members.saturating_sub(cluster.replicas as u32).max(1);
        let election_ns = cluster.election_ms * MILLISECOND;
        Setup {
            members,
            voters,
            cluster,
            limits,
            traffic,
            election_ns,
            compression: 1,
            is_scripted: false,
        }
    }

    /// Describes a run whose clients follow a script.
    #[must_use]
    pub fn scripted(self) -> Setup<'a> {
        Setup { is_scripted: true, ..self }
    }

    /// Describes a run whose faults will be `factor` times as short as drawn, with this election timeout.
    #[must_use]
    pub fn compressed(self, factor: u64, election_ms: u64) -> Setup<'a> {
        Setup { election_ns: factor * election_ms * MILLISECOND, compression: factor, ..self }
    }

    /// Returns whether the topology meets the needs of a fault's first step.
    pub fn allows(self, rule: &FaultRule) -> bool {
        rule.fault.kind().needs.iter().all(|need| match need {
            Need::ThreeVoters => self.voters >= 3,
            Need::NoArbiter => self.cluster.arbiter == 0,
            _ => true,
        })
    }

    /// Describes the cluster before the operator has added a member.
    pub(super) fn at_start(self, rules: &[FaultRule]) -> Setup<'a> {
        let founders = rules.iter().find_map(|rule| match rule.fault {
            Fault::Maintenance(Maintenance::Found { founders }) => Some(founders.min(self.voters)),
            _ => None,
        });
        founders.map_or(self, |voters| Setup { members: voters, voters, ..self })
    }
}
