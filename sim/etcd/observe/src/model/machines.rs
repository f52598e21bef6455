//! The machines of a run, with their roles and flags, and the cluster's membership.

use std::collections::{BTreeMap, BTreeSet};

use crate::spec::RunSpec;
use mettle_world::host::peer_url;
use mettle_world::member::Member;

use super::{Flags, Impairment, Model};

/// What a machine's member does. It never changes, even if the member is replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Data,
    Arbiter,
    Replica,
}

impl std::fmt::Display for Role {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Role::Data => "data member",
            Role::Arbiter => "arbiter",
            Role::Replica => "read replica",
        })
    }
}

#[derive(Clone, Debug)]
pub struct Machine {
    pub role: Role,
    /// The flags of the next start.
    pub flags: Flags,
    /// Whether the operator wants the process to run.
    pub is_enabled: bool,
    /// Its entry in the member list, as the operator last saw it.
    pub listed: Option<Listed>,
}

#[derive(Clone, Debug)]
pub struct Listed {
    pub url: String,
    pub is_learner: bool,
}

impl Machine {
    pub(super) fn new(spec: &RunSpec, member: Member, founders: u32) -> Machine {
        let role = match member.into() {
            number if spec.arbiter() == Some(number) => Role::Arbiter,
            number if spec.is_replica(number) => Role::Replica,
            _ => Role::Data,
        };
        let is_enabled = role == Role::Replica || u32::from(member) <= founders;
        let listed =
            is_enabled.then(|| Listed { url: peer_url(member), is_learner: role == Role::Replica });
        Machine { role, flags: Flags::initial(member, founders), is_enabled, listed }
    }

    /// Returns whether clients know its address.
    pub fn is_in_use(&self) -> bool {
        self.is_enabled || self.listed.is_some()
    }

    /// Returns whether it belongs to the cluster and should run.
    pub fn is_member(&self) -> bool {
        self.is_enabled && self.listed.is_some()
    }
}

impl Model {
    pub fn machine(&self, member: Member) -> Machine {
        self.state().machines[&member].clone()
    }

    pub fn update(&self, member: Member, change: impl FnOnce(&mut Machine)) {
        change(self.state().machines.get_mut(&member).expect("every member has a machine"));
    }

    /// Changes a member's peer URL in its own flags and in the member list.
    pub fn move_to(&self, member: Member, url: &str) {
        self.update(member, |Machine { flags, listed, .. }| {
            let own = flags.cluster.iter_mut().filter(|(it, _)| *it == member).map(|(_, url)| url);
            let all =
                own.chain([&mut flags.peer_url]).chain(listed.iter_mut().map(|it| &mut it.url));
            all.for_each(|old| url.clone_into(old));
        });
    }

    /// Returns the machines that satisfy a condition, in ascending order.
    pub fn machines(&self, is_wanted: impl Fn(&Machine) -> bool) -> Vec<Member> {
        let state = self.state();
        state.machines.iter().filter(|(_, it)| is_wanted(it)).map(|(member, _)| *member).collect()
    }

    /// Returns the members of all roles that should run.
    pub fn members(&self) -> Vec<Member> {
        self.machines(Machine::is_member)
    }

    /// Returns the members that should serve keys.
    pub fn serving(&self) -> Vec<Member> {
        let mut serving = self.machines(|it| it.is_member() && it.role != Role::Arbiter);
        serving.retain(|it| !self.is_outside(*it));
        serving
    }

    /// Returns the machines to which clients send their requests. There is at least one.
    pub fn endpoints(&self) -> Vec<Member> {
        let known = self.machines(|it| it.is_in_use() && it.role != Role::Arbiter);
        if known.is_empty() { vec![Member::first()] } else { known }
    }

    /// Returns the voters in the operator's member list.
    pub fn listed_voters(&self) -> Vec<Member> {
        self.machines(|it| it.listed.as_ref().is_some_and(|listed| !listed.is_learner))
    }

    /// Returns the operator's member list, as `--initial-cluster` needs it.
    pub fn peer_urls(&self) -> Vec<(Member, String)> {
        let machines = &self.state().machines;
        machines.iter().filter_map(|(member, it)| Some((*member, it.listed.clone()?.url))).collect()
    }

    /// Returns the committed voters, including any that do not run.
    pub fn voters(&self) -> Vec<Member> {
        self.state().voters.last().map(|(_, voters)| voters.clone()).unwrap_or_default()
    }

    /// Returns a lower bound on the number of voters at any time after `since_ns`.
    pub fn fewest_voters(&self, since_ns: u64) -> usize {
        let history = self.voter_history();
        let first = history.iter().rposition(|(at_ns, _)| *at_ns <= since_ns).unwrap_or(0);
        let fewest = history[first..].iter().map(|(_, voters)| voters.len()).min().unwrap_or(1);
        // A removal may be committed before a leader reports it.
        let is_staying =
            |it: &Member| !self.is_impaired(*it, &[Impairment::ChangingMembership], u64::MAX - 1);
        fewest.min(self.voters().into_iter().filter(is_staying).count()).max(1)
    }

    /// Returns each committed set of voters, with its start time (ns).
    pub(crate) fn voter_history(&self) -> Vec<(u64, Vec<Member>)> {
        self.state().voters.clone()
    }

    /// Like [`Model::voter_history`], with each member whose addition may be committed, although no leader has used it.
    pub fn possible_voters(&self) -> BTreeMap<u64, Vec<Member>> {
        let (history, mut changes) =
            (self.voter_history(), self.periods(Impairment::ChangingMembership));
        changes.retain(|(member, _)| self.machine(*member).role != Role::Replica);
        let voters_at = |at_ns: u64| {
            let committed =
                history.iter().rfind(|it| it.0 <= at_ns).into_iter().flat_map(|it| &it.1);
            let pending = changes.iter().filter(|it| it.1.contains(&at_ns)).map(|it| &it.0);
            (
                at_ns,
                committed.chain(pending).copied().collect::<BTreeSet<_>>().into_iter().collect(),
            )
        };
        let edges = changes.iter().flat_map(|(_, time)| [time.start, time.end]);
        edges.chain(history.iter().map(|it| it.0)).map(voters_at).collect()
    }

    pub fn set_voters(&self, now_ns: u64, voters: Vec<Member>) {
        if self.voters() != voters {
            self.state().voters.push((now_ns, voters));
        }
    }
}
