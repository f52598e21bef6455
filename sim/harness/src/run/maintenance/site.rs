//! The machines of a maintenance run, and the operator's view of the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use mettle_checker::access::AccessHistory;
use mettle_scenarios::fault::{Fault, Maintenance};
use mettle_scenarios::plan::PlannedFault;

use super::SECOND_NS;
use super::data_loss::{Amnesia, Exposure};
use super::workload::Writes;
use crate::client::Client;
use crate::disk::Image;
use crate::host::{ClientNumber, peer_url};
use crate::member::Member;
use crate::run_context::RunContext;
use crate::stream::FaultId;
use crate::system::CommandLine;
use crate::trace::Kind;

/// The reserved fault id that keeps a process down while the operator has stopped it.
const STOPPED: FaultId = FaultId(u32::MAX - 16);
/// A process that has not ended this long after SIGTERM is killed.
const STOP_TIMEOUT_NS: u64 = 10 * SECOND_NS;
pub(super) const POLL: Duration = Duration::from_millis(50);

pub(super) struct Machine {
    pub(super) flags: CommandLine,
    /// Whether the supervisor keeps the process running.
    pub(super) is_enabled: bool,
    /// The latest copy of its data directory, and a lower bound on the number of voters in that copy.
    pub(super) copy: Option<(Image, usize)>,
    /// Set if the directory is new or was replaced. Applies until the member acknowledges a write.
    pub(super) amnesia: Option<Amnesia>,
}

/// A member's entry in `MemberList`.
#[derive(Clone, Debug)]
pub(super) struct Listed {
    pub(super) id: u64,
    pub(super) url: String,
    pub(super) is_learner: bool,
}

pub(super) struct Site {
    pub(super) run: RunContext,
    pub(super) client: Client,
    pub(super) writes: Writes,
    pub(super) machines: BTreeMap<Member, Machine>,
    /// The members of the cluster that the operator maintains, as last listed.
    pub(super) roster: BTreeMap<Member, Listed>,
    /// Each voter count that the cluster may have had, with the last time at which it applied (ns).
    pub(super) sizes: BTreeMap<usize, u64>,
    pub(super) token: Option<String>,
    pub(super) backup: Option<Vec<u8>>,
    /// The current action.
    pub(super) action: PlannedFault,
    pub(super) exposures: Vec<Exposure>,
    /// The writes that may be lost, because the operator removed every disk that held them as committed.
    pub(super) removed: BTreeSet<u32>,
    /// When the operator deleted files.
    pub(super) removals_ns: BTreeSet<u64>,
    /// True until an action costs the cluster its quorum. While true, every member must serve without operator help.
    pub(super) is_sound: bool,
    /// The members that the last action restored, if they form a quorum of a multi-member cluster. They must serve.
    pub(super) restored_quorum: Vec<Member>,
    /// The machines that have been started with `--force-new-cluster`.
    pub(super) forced: BTreeSet<Member>,
    /// The start time of each action (ns), with what the clients of an access run had recorded by then.
    pub(super) access_before_actions: Vec<(u64, AccessHistory)>,
}

impl Site {
    /// Creates the machines and starts the initial members.
    pub(super) fn found(run: &RunContext, writes: Writes) -> Site {
        let founders = run.plan.faults.iter().find_map(|planned| match planned.fault {
            Fault::Maintenance(Maintenance::Found { founders }) => Some(founders),
            _ => None,
        });
        let founders = Member::all(founders.unwrap_or(u32::MAX).clamp(1, run.plan.members));
        let cluster: Vec<_> = founders.clone().map(|member| (member, peer_url(member))).collect();
        let machine = |member| {
            let (peer_url, cluster) = (peer_url(member), cluster.clone());
            let flags =
                CommandLine { peer_url, cluster, existing: false, token: None, force: false };
            (member, Machine { flags, is_enabled: false, copy: None, amnesia: None })
        };
        let mut site = Site {
            run: run.clone(),
            client: run.client_beside(ClientNumber::OPERATOR),
            writes,
            machines: Member::all(run.plan.members).map(machine).collect(),
            roster: BTreeMap::new(),
            sizes: BTreeMap::new(),
            token: None,
            backup: None,
            action: run.plan.faults[0].clone(),
            exposures: Vec::new(),
            removed: BTreeSet::new(),
            removals_ns: BTreeSet::new(),
            is_sound: true,
            restored_quorum: Vec::new(),
            forced: BTreeSet::new(),
            access_before_actions: Vec::new(),
        };
        site.declare(&cluster);
        for member in Member::all(run.plan.members) {
            run.cluster.take_down(member, STOPPED);
        }
        for member in founders {
            site.forget(member, None);
            site.start(&[member]);
        }
        site
    }

    pub(super) fn now_ns(&self) -> u64 {
        self.run.environment.now_ns()
    }

    pub(super) fn machine(&mut self, member: Member) -> &mut Machine {
        self.machines.get_mut(&member).expect("every member has a machine")
    }

    pub(super) fn in_service(&self) -> Vec<Member> {
        let enabled = self.machines.iter().filter(|(_, machine)| machine.is_enabled);
        enabled.map(|(member, _)| *member).collect()
    }

    pub(super) fn voters(&self) -> usize {
        self.roster.values().filter(|listed| !listed.is_learner).count()
    }

    /// Replaces the operator's member list with these voters.
    pub(super) fn declare(&mut self, cluster: &[(Member, String)]) {
        let listed = |url: &String| Listed { id: 0, url: url.clone(), is_learner: false };
        self.set_roster(cluster.iter().map(|(member, url)| (*member, listed(url))).collect());
    }

    pub(super) fn set_roster(&mut self, roster: BTreeMap<Member, Listed>) {
        if !self.roster.is_empty() {
            self.sizes.insert(self.voters(), self.now_ns());
        }
        self.roster = roster;
    }

    /// Returns the members and peer URLs for `--initial-cluster`.
    pub(super) fn listed(&self) -> Vec<(Member, String)> {
        self.roster.iter().map(|(member, listed)| (*member, listed.url.clone())).collect()
    }

    /// Starts machines with their flags.
    pub(super) fn start(&mut self, group: &[Member]) {
        for &member in group {
            self.machine(member).is_enabled = true;
            let flags = self.machines[&member].flags.clone();
            let args = flags.args(member, 1)[4..].join(" ");
            self.run.note(Kind::Fault, format_args!("the operator starts {member} {args}"));
            self.run.cluster.set_command_line(member, flags);
            self.run.cluster.release(member, STOPPED);
        }
    }

    /// Stops machines with SIGTERM, and waits for their processes to end.
    pub(super) async fn stop(&mut self, group: &[Member]) {
        let cluster = &self.run.cluster;
        let told: Vec<_> = group.iter().filter(|member| cluster.stop(**member, STOPPED)).collect();
        let until_ns = self.now_ns() + STOP_TIMEOUT_NS;
        while self.now_ns() < until_ns
            && told.iter().any(|member| cluster.running().contains(member))
        {
            self.run.sleep(POLL).await;
        }
        self.kill(group);
    }

    pub(super) fn kill(&mut self, group: &[Member]) {
        for &member in group {
            self.run.cluster.take_down(member, STOPPED);
            self.machine(member).is_enabled = false;
        }
    }

    /// Waits for the duration of the current action.
    pub(super) async fn downtime(&self) {
        self.run.sleep_until(self.now_ns() + self.action.duration_ns).await;
    }
}
