//! The checks that follow the members' events.
//!
//! To add one, write a module like `example`, and list it here. Its declaration puts it into verdicts, commands and the
//! generated pages. The checks whose constants are released are declared in [`mettle_scenarios::checks`] instead.

mod applied_entries;
mod arbiter_duties;
mod committed_config;
mod committed_entries;
mod config_durability;
mod digests;
mod disk_precautions;
mod durability;
mod elections;
#[cfg(test)]
mod example;
mod false_alarms;
mod follower_commit;
mod follower_retention;
mod full_disk;
mod hashes;
mod index_orders;
mod leader_disk;
mod leaks;
mod lease_promises;
mod log_length;
mod log_matching;
mod one_leader;
mod one_vote;
mod own_term_commits;
#[cfg(madsim)]
mod power_loss;
mod promises;
mod protocol;
mod tables;
mod timeouts;
mod wal_seal;

use std::any::type_name;
use std::fmt::Debug;

use crate::spec::RunSpec;
use mettle_excuses::Excuse;
use mettle_platform::hook::{Fact, MemberStatus, RaftEvent, StorageEvent};
use mettle_scenarios::checks::Cases;
use mettle_world::member::Member;

use crate::model::{Impairment, Model};
use crate::status::history::History;
use crate::violation::{MaybeViolation, Violation};
use crate::wal::{Durable, WalSource};

/// The probes that the checks name. The server must have each.
pub const PROBES: &[&str] = &false_alarms::ALARMS;

pub(crate) trait Check: Debug + Send {
    /// Examines an event of `at.member`.
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation;

    /// Returns whether the first violation that it returns ends the check for all members, because such a bug repeats.
    fn reports_once(&self) -> bool {
        false
    }
}

/// Adds a [`Check`] to every run: `register!(TYPE, SCOPE)`. Each instance begins as the type's default.
///
/// Checks see an event, and so report their violations, in order of an optional `rank = N`, and then of name.
macro_rules! register {
    ($check:ty, $scope:ident) => {
        $crate::check::register!($check, $scope, rank = u32::MAX);
    };
    ($check:ty, $scope:ident, rank = $rank:expr) => {
        inventory::submit!($crate::check::Registration::of::<$check>(
            $crate::check::Scope::$scope,
            $rank
        ));
    };
}
pub(crate) use register;

pub(crate) struct Registration {
    pub(crate) name: fn() -> &'static str,
    pub(crate) new: fn() -> Box<dyn Check>,
    pub(crate) scope: Scope,
    pub(crate) rank: u32,
}

inventory::collect!(Registration);

impl Registration {
    pub(crate) const fn of<C: Check + Default + 'static>(scope: Scope, rank: u32) -> Registration {
        Registration { name: type_name::<C>, new: || Box::<C>::default(), scope, rank }
    }
}

/// The events that one instance of a check receives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    /// All events, also between epochs, when it must not compare the members' histories.
    Run,
    /// Those of one epoch, so it may assume one history.
    Epoch,
    /// Those of one member, from one start to the next.
    Process,
}

/// An event of `at.member`. For one of the whole cluster, that is the first member.
#[derive(Clone, Copy)]
#[cfg_attr(not(madsim), allow(dead_code, reason = "only simulated runs have some of them"))]
pub(crate) enum Event<'a> {
    Fact(Fact),
    Raft(&'a RaftEvent<'a>),
    Probe(&'static str),
    Storage(&'a StorageEvent<'a>),
    /// The member is about to start.
    Starts,
    /// The cluster has no clients. A member's such events are more than a second apart.
    Idle,
    /// A sample of the member's resource usage in the idle period.
    Usage(&'a MemberStatus),
    /// The idle period is over. The event repeats while a check objects, and a violation counts only at the deadline.
    Settles(IdlePeriod),
    /// An epoch other than the first has begun.
    EpochBegins,
    /// The member was elected before the epoch that has just begun.
    StillLeads {
        term: u64,
    },
    /// The epoch is about to end, perhaps with the run.
    EpochEnds,
    RunEnds,
    /// The run has ended with this member in the cluster.
    End,
}

/// What the harness knows about a member's clients and peers in the idle period.
#[derive(Clone, Copy, Debug, Default)]
pub struct IdlePeriod {
    /// The number of watchers that were created and closed in it.
    pub closed_watchers: usize,
    /// The number of watchers that may have been created after those were closed.
    pub new_watchers: usize,
    /// Whether a peer is permanently down, so that messages may be queued for it.
    pub lacks_peers: bool,
}

/// An internal event that a member reported through the simulator hook.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReportedFact {
    /// Time of the event (ns).
    pub at_ns: u64,
    /// The reporting member.
    pub member: Member,
    /// The event.
    pub fact: Fact,
}

/// What a check may read. The plan's faults are not part of it.
pub(crate) struct Context<'a> {
    pub(crate) now_ns: u64,
    pub(crate) member: Member,
    /// The leader of the epoch's highest term.
    pub(crate) leader: Option<Member>,
    /// False while the member may have another history than its peers, so that it can be compared only with itself.
    pub(crate) in_epoch: bool,
    /// What the members have reported, including this event.
    pub(crate) history: &'a History,
    pub(crate) model: &'a Model,
    pub(crate) settings: &'a Settings,
    pub(crate) durable: &'a mut Durable,
    pub(crate) media: &'a dyn WalSource,
    /// The member that a violation concerns. An event of the whole run has none.
    pub(crate) subject: Option<Member>,
    /// Counts the occasions on which a check could have failed.
    pub(crate) cases: &'a mut Cases,
    pub(crate) violations: &'a mut Vec<Violation>,
    /// Work that runs the server's code, which calls the hook. The observer releases its lock for it before the next
    /// check sees the event. Only a probe or a storage event allows it.
    pub(crate) unlocked: Option<Work>,
}

pub(crate) type Work = Box<dyn FnOnce() -> MaybeViolation>;

impl Context<'_> {
    /// Returns whether an impairment of one of these `kinds` excuses that this event breaks `rule`.
    pub(crate) fn excuses(&self, excuse: &Excuse, kinds: &[Impairment], rule: &str) -> bool {
        self.model.excuses_rule(excuse, kinds, (self.member, self.now_ns..=self.now_ns), rule)
    }

    /// Reports a violation, for a check that finds several in one event.
    pub(crate) fn report(&mut self, violation: MaybeViolation) {
        if let Some((rule, reason)) = violation {
            let members = self.subject.into_iter().collect();
            self.violations.push(Violation { rule, members, reason, at_ns: self.now_ns });
        }
    }
}

/// The cluster's configuration. With the default, the checks that need one examine nothing.
#[derive(Debug, Default)]
pub(crate) struct Settings {
    pub(crate) election_ns: u64,
    /// The longest delay of a message without a fault (ns).
    pub(crate) latency_ns: u64,
    /// The entries that a log holds when it is due to be truncated.
    pub(crate) log_entries: u64,
    /// Whether the run ends with its faults, when a member may still lag.
    pub(crate) ends_early: bool,
    /// See [`DurableLog::is_wary`](crate::wal::DurableLog::is_wary).
    pub(crate) takes_precautions: bool,
    #[cfg(madsim)]
    pub(crate) copies: Option<std::sync::Arc<crate::recovery::Source>>,
}

impl Settings {
    pub(crate) fn read(&mut self, spec: &RunSpec) {
        let latency = spec.network.longest_latency();
        self.election_ns = spec.cluster.election_ms * 1_000_000;
        self.latency_ns = latency.base_ns + latency.jitter_ns + latency.tail_ns;
        self.log_entries = spec.cluster.snapshot_count + spec.cluster.catch_up_entries;
        let early_end = mettle_scenarios::kinds::shipped::EARLY_END.name;
        self.ends_early = spec.faults.iter().any(|planned| planned.fault.word() == early_end);
    }
}
