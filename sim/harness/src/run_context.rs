//! Everything that takes part in one run, in one place.
//!
//! In a plain build the members are real processes (see `machine`); who works with a run does not ask.

use mettle_scenarios::checks;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

pub use mettle_scenarios::checks::HANDED_OVER;
use mettle_scenarios::fault::{Fault, NetworkFault, Reset, Trigger};
use mettle_scenarios::plan::{Plan, PlannedFault};
use tonic::Status;

use crate::atlas::Atlas;
use crate::client::{self, Client, Place};
#[cfg(madsim)]
use crate::cluster::Cluster;
use crate::custom::Custom;
use crate::effects::{Ledger, Span};
#[cfg(madsim)]
use crate::environment::Environment;
use crate::host::ClientNumber;
#[cfg(not(madsim))]
use crate::machine::{Cluster, Environment, Observer};
use crate::member::Member;
use crate::observe::Happening;
#[cfg(madsim)]
use crate::observe::Observer;
use crate::recorder::{Breach, Recorder};
use crate::stream::FaultId;
use crate::target::{ClusterView, ResolvedTarget};
use crate::trace::Kind;
use crate::traffic::Taping;

/// The run's parts; clones are handles to the same ones.
#[derive(Clone)]
pub struct RunContext {
    /// What to do.
    pub plan: Arc<Plan>,
    /// Network, disks, clocks, trace.
    pub environment: Environment,
    /// Hears the members.
    pub observer: Observer,
    /// The members.
    pub cluster: Cluster,
    /// The history.
    pub recorder: Recorder,
    /// What became of the faults.
    pub ledger: Ledger,
    /// Whose copies are damaged.
    pub atlas: Atlas,
    /// What clients do, for the plan of the report.
    pub taping: Taping,
    /// What the plan cannot say.
    pub custom: Custom,
    /// Clients whose hosts several faults use at once.
    pub shared: Arc<Mutex<BTreeMap<ClientNumber, Client>>>,
}

impl RunContext {
    /// Waits until a moment of true time (ns), at most to the end of the plan's duration.
    pub async fn sleep_until(&self, at_ns: u64) {
        let at_ns = at_ns.min(self.plan.duration_ns);
        let now_ns = self.environment.now_ns();
        if at_ns > now_ns {
            self.sleep(Duration::from_nanos(at_ns - now_ns)).await;
        }
    }

    /// Waits in true time, at least 1 ms.
    pub async fn sleep(&self, duration: Duration) {
        self.environment.sleep(duration).await;
    }

    /// Whether members tell their watchers of progress within a second or two. A real server takes
    /// minutes.
    pub fn has_early_notices(&self) -> bool {
        cfg!(madsim)
    }

    /// Watchers that are owed something stay until then (ns): longer than a cluster may take to converge with all its
    /// trials.
    pub fn listens_until_ns(&self) -> u64 {
        self.plan.duration_ns + 4 * self.plan.converge_ns
    }

    /// Whether a fault of the plan damages a disk that stays in use. A member that an operator replaces gets a new one.
    #[cfg(madsim)]
    pub fn plan_damages_disks(&self) -> bool {
        let mut faults = self.plan.faults.iter().map(|planned| &planned.fault);
        faults.any(|fault| fault.damages() && !matches!(fault, Fault::Operator(_)))
    }

    /// Exempts members from the availability checks from `from_ns` until now, because of the current directed test.
    pub fn exempt_since(&self, members: &[Member], from_ns: u64) {
        self.ledger.froze(members, from_ns, self.environment.now_ns());
    }

    /// A rule has a case: something that could break the rule.
    pub fn looked(&self, rule: &'static str) {
        self.recorder.looked(rule);
    }

    /// A rule is broken now, in words.
    pub fn broken(&self, rule: &'static str, reason: String) {
        self.recorder.broken(Breach { rule, reason, at_ns: self.environment.now_ns() });
    }

    /// Waits for the answer to an order to hand over. After a yes the heir must have been elected.
    pub async fn judge_handover(
        &self,
        leader: Member,
        heir: Member,
        order: impl Future<Output = Result<(), Status>>,
    ) -> Result<(), Status> {
        // Of real members the observer hears late, and not of every term.
        let is_judged = cfg!(madsim) && self.observer.leader() == Some(leader);
        let before = self.observer.leader_changes();
        order.await?;
        // After two elections the heir may have come and gone.
        let elections = self.observer.leader_changes() - before;
        if !is_judged || elections >= 2 {
            return Ok(());
        }
        self.looked(checks::HANDED_OVER);
        if self.observer.leader() != Some(heir) {
            self.broken(
                checks::HANDED_OVER,
                format!("{leader} said yes, and {heir} has not been elected"),
            );
        }
        Ok(())
    }

    /// Leaves a line in the trace.
    pub fn note(&self, kind: Kind, words: std::fmt::Arguments<'_>) {
        self.environment.trace.record(self.environment.now_ns(), None, kind, words);
    }

    /// The members at this moment.
    pub fn view(&self) -> ClusterView {
        ClusterView {
            streams: self.environment.streams,
            members: Member::all(self.plan.members).collect(),
            running: self.cluster.running(),
            leader: self.observer.leader(),
            struck: Vec::new(),
        }
    }

    /// A fault happens now.
    pub fn fault_begins(&self, planned: &PlannedFault, resolved: &ResolvedTarget) -> Span {
        let (id, name) = (planned.id, planned.fault.word());
        self.note(Kind::Fault, format_args!("{id} {name} begins: {resolved}"));
        let span = self.ledger.fired(planned, resolved, self.environment.now_ns());
        self.observer.happened(&Happening::Began(id));
        if let Some(name) = &planned.name {
            self.observer.happened(&Happening::Trigger(Trigger::Fault(name.clone())));
        }
        span
    }

    /// A fault is undone.
    pub fn fault_ends(&self, planned: &PlannedFault, span: Span) {
        let (id, name) = (planned.id, planned.fault.word());
        self.note(Kind::Fault, format_args!("{id} {name} ends"));
        // What a slow disk has begun takes a little longer, and so does the excuse.
        let slow_until_ns = match planned.fault {
            Fault::Disk(_) => self.environment.disk.effect(FaultId(id)).slow_until_ns,
            _ => 0,
        };
        let now_ns = self.environment.now_ns();
        self.ledger.healed(span, now_ns.max(slow_until_ns));
        if let Fault::Network(NetworkFault::Reset { how: Reset::HalfOpen | Reset::Silent }) =
            planned.fault
        {
            let silence_ns = client::notices_silence_ns(self.plan.cluster.election_ms);
            self.ledger.noticed(span, now_ns + silence_ns);
        }
        self.observer.happened(&Happening::Ended(id));
    }

    /// A client on a host that others of this number use at the same time. ([`RunContext::client`] boots the
    /// host, which ends the connections that it has.)
    pub fn client_beside(&self, number: ClientNumber) -> Client {
        let mut shared = self.shared.lock().expect("no holder panics");
        shared.entry(number).or_insert_with(|| self.client(number)).beside()
    }

    /// A client on a host of its own.
    pub fn client(&self, number: ClientNumber) -> Client {
        let platform = self.environment.client_platform(number);
        let environment = self.environment.clone();
        let place = Place {
            net: platform.net,
            clock: platform.clock,
            now_ns: Arc::new(move || environment.now_ns()),
            trace: self.environment.trace.clone(),
            election_ms: self.plan.cluster.election_ms,
            // Real members do not get the limits of a plan.
            is_http_apart: cfg!(madsim) && self.plan.limits.http_apart == 1,
        };
        Client::new(place, number, self.plan.members, self.recorder.clone())
    }
}
