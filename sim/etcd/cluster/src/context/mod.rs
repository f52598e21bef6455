//! The context that the tasks of a run share.
//!
//! Without `cfg(madsim)` the members are real processes (see `target::real`), but the interface is the same.

pub(crate) mod fault_counters;
#[cfg(madsim)]
pub(crate) mod firewall;
pub mod ledger;
pub(crate) mod script;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use mettle_excuses::Excuse;
use mettle_observe::model::{Impairment, Machine, Model};
#[cfg(madsim)]
use mettle_observe::observer::Observer;
use mettle_observe::spec::RunSpec;
use mettle_observe::violation::Violation;
use mettle_observe::wait::RunEvent;
use mettle_plans::fault_budget::FaultBudget;
use mettle_plans::inject::cut;
use mettle_plans::target::{ClusterView, ResolvedTarget};
use mettle_platform::BoxFuture;
use mettle_scenarios::fault::{Fault, NetworkFault, Reset, Trigger};
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::settings::Floor;
use mettle_scenarios::tape::Step;
use mettle_scenarios::{checks, time::MILLISECOND};
#[cfg(madsim)]
use mettle_world::environment::Environment;
use mettle_world::host::ClientNumber;
use mettle_world::member::Member;
use mettle_world::stream::FaultId;
use mettle_world::trace::Kind;
use tonic::Status;

use crate::client::recorder::Recorder;
use crate::client::{self, Client, ClientEnv, Dialect, Transport};
use crate::context::ledger::{FaultLedger, Span, target_name};
use crate::excuse;
use crate::generator::{WorkloadRecorder, Workloads};
#[cfg(madsim)]
use crate::members::Cluster;
#[cfg(not(madsim))]
use crate::target::real::{Cluster, Environment, Observer};
use crate::target::{Capabilities, Target, Tools, certificate};
#[cfg(madsim)]
use crate::target::{Placement, Settings};
#[cfg(madsim)]
use crate::transcript::{Transcript, Writer};

/// The components of a run. Clones share the same state.
#[derive(Clone)]
pub struct RunContext {
    /// The settings and actions of the run.
    pub spec: Arc<RunSpec>,
    /// The network, disks, clocks and trace.
    pub environment: Environment,
    /// Receives the members' internal events and checks them.
    pub observer: Observer,
    /// The member processes.
    pub cluster: Cluster,
    /// Records the client history.
    pub recorder: Recorder,
    /// Records the faults' activations, effects and exemptions.
    pub ledger: FaultLedger,
    /// Limits how many replicas faults may damage at the same time.
    pub budget: FaultBudget,
    /// Records the generated workload, so that the plan saved in the report can replay it.
    pub workload_recorder: WorkloadRecorder,
    /// The server under test.
    pub target: Arc<dyn Target>,
    /// Replaces the workload that the scenario generates.
    pub workloads: Option<Arc<Workloads>>,
    /// Clients that concurrent tasks share, because creating a client again would reboot its host.
    pub shared: Arc<Mutex<BTreeMap<ClientNumber, Client>>>,
}

impl RunContext {
    pub(crate) fn model(&self) -> &Model {
        self.ledger.model()
    }

    pub(crate) fn capabilities(&self) -> Capabilities {
        self.target.capabilities()
    }

    pub(crate) fn tools(&self) -> &'static dyn Tools {
        self.target.tools()
    }

    /// Returns the settings for one of the [`Tools`] on a machine.
    #[cfg(madsim)]
    pub(crate) fn tool_settings(&self, member: Member, placement: Placement) -> Settings {
        Settings { spec: self.spec.clone(), member, placement }
    }

    /// Returns the value of one of the server's limits, if the run lowers it.
    #[cfg(madsim)]
    pub(crate) fn lowered_limit(&self, name: &str) -> Option<usize> {
        self.target.lowered_limit(&self.spec, name)
    }

    /// Returns the time on the global clock.
    pub(crate) fn now_ns(&self) -> u64 {
        self.environment.now_ns()
    }

    /// Returns whether clients add the edge cases that only the simulated Mettle is known to support.
    pub(crate) fn has_edge_cases(&self) -> bool {
        self.spec.traffic.weights.edge_cases && self.capabilities().handles_edge_cases
    }

    pub(crate) fn has_scripted_rpcs(&self) -> bool {
        self.spec.tape().is_some_and(|tape| tape.steps.iter().any(Step::is_rpc))
    }

    /// Records that a request was not served as written, if the scenario has a script.
    pub(crate) fn missed(&self, miss: script::Miss, what: std::fmt::Arguments<'_>) {
        if self.spec.floor.traffic.contains_key(Floor::WRITTEN_OPERATIONS) {
            script::Script::of(self.model()).missed(miss, what.to_string());
        }
    }

    /// Records that the request `name` for `member` goes to another member, if it does.
    pub(crate) fn note_redirection(
        &self,
        name: std::fmt::Arguments<'_>,
        client: &Client,
        member: Member,
    ) {
        let receiver = client.serving(member);
        if client.is_indirect() {
            if self.spec.floor.traffic.contains_key(Floor::WRITTEN_OPERATIONS) {
                let what = "the `member` of the scripted requests that went through the proxy";
                self.model().not_checked(what.to_owned());
            }
        } else if receiver != member {
            let is_arbiter = self.spec.arbiter() == Some(member.into());
            let cause = if is_arbiter { "the arbiter" } else { "not in the cluster" };
            let miss = script::Miss::Redirected;
            self.missed(
                miss,
                format_args!("{name} went to {receiver}, because {member} is {cause}"),
            );
        }
    }

    pub(crate) fn election_ns(&self) -> u64 {
        self.spec.cluster.election_ms * MILLISECOND
    }

    /// Runs `task` in each epoch until it completes in one. It is cancelled when its epoch ends.
    pub(crate) fn each_epoch<F, T>(&self, task: T) -> BoxFuture<'static, ()>
    where
        F: Future<Output = ()> + Send,
        T: FnMut(RunContext) -> F + Send + 'static,
    {
        self.clone().each_epoch_until(false, task)
    }

    /// Like [`RunContext::each_epoch`], but does not wait for an epoch beyond the end of the traffic.
    pub(crate) fn each_epoch_of_traffic<F, T>(&self, task: T) -> BoxFuture<'static, ()>
    where
        F: Future<Output = ()> + Send,
        T: FnMut(RunContext) -> F + Send + 'static,
    {
        self.clone().each_epoch_until(true, task)
    }

    fn each_epoch_until<F, T>(self, ends_with_traffic: bool, mut task: T) -> BoxFuture<'static, ()>
    where
        F: Future<Output = ()> + Send,
        T: FnMut(RunContext) -> F + Send + 'static,
    {
        Box::pin(async move {
            loop {
                let epoch = self.model().open_epoch();
                tokio::select! {
                    biased;
                    () = self.model().epoch_changes(epoch) => {}
                    () = async { task(self.clone()).await }, if epoch.is_some() => return,
                    () = self.sleep_until(u64::MAX), if epoch.is_none() && ends_with_traffic => return,
                }
            }
        })
    }

    /// Sleeps until `at_ns` on the global clock, but no later than the end of the workload.
    pub async fn sleep_until(&self, at_ns: u64) {
        let at_ns = at_ns.min(self.spec.duration_ns);
        let now_ns = self.now_ns();
        if at_ns > now_ns {
            self.sleep_ns(at_ns - now_ns).await;
        }
    }

    /// Sleeps for at least 1 ms on the global clock, which clock faults do not affect.
    pub async fn sleep(&self, duration: Duration) {
        self.environment.sleep(duration).await;
    }

    pub(crate) async fn sleep_ns(&self, duration_ns: u64) {
        self.sleep(Duration::from_nanos(duration_ns)).await;
    }

    /// Returns whether members send watch progress notifications within a second or two. A real server takes minutes.
    pub(crate) fn has_early_notices(&self) -> bool {
        self.capabilities().takes_plan_settings
    }

    /// Returns the time until which watchers stay connected (ns). It exceeds the longest converge phase, including the
    /// directed tests.
    pub(crate) fn listens_until_ns(&self) -> u64 {
        self.spec.duration_ns + 4 * self.spec.converge_ns
    }

    /// Returns whether faults have left no quorum of undamaged disks, as only an unrestricted plan allows.
    pub(crate) fn lacks_intact_quorum(&self) -> bool {
        excuse::lacks_intact_quorum(self.model(), &self.budget)
    }

    /// Returns whether the lack of an intact quorum excuses that the cluster fails a check.
    pub(crate) fn excuses_outage(&self, check: &str) -> bool {
        excuse::no_intact_quorum(self.model(), &self.budget, check)
    }

    /// Returns whether an impairment of one of these `kinds` after `since_ns` excuses that a member broke `rule`.
    pub(crate) fn excuses(
        &self,
        excuse: &Excuse,
        kinds: &[Impairment],
        (member, since_ns): (Member, u64),
        rule: &str,
    ) -> bool {
        self.model().excuses_rule(excuse, kinds, (member, since_ns..=self.now_ns()), rule)
    }

    /// Records the version in a member's `Status`, for the known deviations of etcd.
    pub(crate) fn report_version(&self, member: Member, version: &str) {
        if !self.capabilities().has_no_known_deviations {
            excuse::Versions::report(self.model(), member, version, self.now_ns());
        }
    }

    /// Exempts members from the availability checks from `from_ns` until now, because of the current directed test.
    pub(crate) fn exempt_since(&self, members: &[Member], from_ns: u64) {
        self.ledger.froze(members, from_ns, self.now_ns());
    }

    /// Counts one evaluation of a check that could have failed, for coverage reporting.
    pub(crate) fn count_case(&self, rule: &'static str) {
        self.recorder.looked(rule);
    }

    /// Reports a violation of a check at the current time. The member at fault comes first.
    pub fn violate(
        &self,
        rule: &'static str,
        members: impl IntoIterator<Item = Member>,
        reason: String,
    ) {
        let members = members.into_iter().collect();
        self.recorder.broken(Violation { rule, members, reason, at_ns: self.now_ns() });
    }

    /// Counts a case of a check, and reports a violation unless it holds.
    pub(crate) fn verify(
        &self,
        check: &'static str,
        members: impl IntoIterator<Item = Member>,
        holds: bool,
        reason: String,
    ) {
        self.count_case(check);
        if !holds {
            self.violate(check, members, reason);
        }
    }

    /// Awaits a `MoveLeader` call. If it succeeds, checks that the transferee has been elected.
    pub(crate) async fn check_transfer(
        &self,
        leader: Member,
        transferee: Member,
        order: impl Future<Output = Result<(), Status>>,
    ) -> Result<(), Status> {
        // Without events the observer only polls, so it lags and can miss terms.
        let is_checked =
            self.capabilities().reports_events && self.observer.leader() == Some(leader);
        let before = self.observer.leader_changes();
        order.await?;
        // After two elections, the transferee may have won and lost leadership again.
        let elections = self.observer.leader_changes() - before;
        if is_checked && elections < 2 {
            let reason = format!(
                "MoveLeader succeeded on {leader}, but the transferee {transferee} has not been elected"
            );
            self.verify(
                checks::HANDED_OVER,
                [leader, transferee],
                self.observer.leader() == Some(transferee),
                reason,
            );
        }
        Ok(())
    }

    /// Adds a line to the trace. The text becomes part of the event hash.
    pub fn note(&self, kind: Kind, text: std::fmt::Arguments<'_>) {
        self.environment.trace.record(self.now_ns(), None, kind, text);
    }

    /// Returns a writer for what happens after the history.
    #[cfg(madsim)]
    pub(crate) fn transcript(&self) -> Writer {
        let environment = self.environment.clone();
        let (transcript, trace) = (Transcript::of(self.model()), environment.trace.clone());
        Writer { transcript, trace, now_ns: Arc::new(move || environment.now_ns()) }
    }

    /// Returns the current state of the members, for resolving a fault's target.
    pub fn view(&self) -> ClusterView {
        ClusterView {
            streams: self.environment.streams,
            members: self.model().machines(Machine::is_in_use),
            running: self.cluster.running(),
            leader: self.observer.leader(),
            struck: Vec::new(),
        }
    }

    /// Records that an action starts, and fires the triggers that wait for it.
    pub(crate) fn fault_begins(&self, planned: &PlannedFault, resolved: &ResolvedTarget) -> Span {
        let (id, name) = (planned.id, planned.fault.word());
        let (members, streams) = (self.spec.members, self.environment.streams);
        let of_members = planned.target.client().is_none().then_some(&planned.fault);
        let sides = of_members.and_then(|fault| cut::sides(fault, id, resolved, members, streams));
        let target = sides.clone().unwrap_or_else(|| target_name(planned, resolved));
        self.note(Kind::Fault, format_args!("{id} {name} begins: {target}"));
        #[cfg(madsim)]
        {
            // A crash has already stopped its targets.
            let members = [&self.cluster.running()[..], &resolved.group].concat();
            self.ledger.count_pairs(name, &self.observer.states_of(&members), self.now_ns());
        }
        let span = self.ledger.begin(planned, resolved, sides, self.now_ns());
        self.observer.happened(&RunEvent::Began(id));
        self.observer.happened(&RunEvent::Rare);
        if let Some(name) = &planned.name {
            self.observer.happened(&RunEvent::Trigger(Trigger::Fault(name.clone())));
        }
        span
    }

    /// Records that an action has ended, and fires the triggers that wait for that.
    pub(crate) fn fault_ends(&self, planned: &PlannedFault, span: Span) {
        let (id, name) = (planned.id, planned.fault.word());
        self.note(Kind::Fault, format_args!("{id} {name} ends"));
        // Operations that started on a slow disk finish late, so the exemption lasts until they complete.
        let slow_until_ns = match planned.fault {
            Fault::Disk(_) => self.environment.disk.effect(FaultId(id)).slow_until_ns,
            _ => 0,
        };
        let now_ns = self.now_ns();
        self.ledger.healed(span, now_ns.max(slow_until_ns));
        if let Fault::Network(NetworkFault::Reset { how: Reset::HalfOpen | Reset::Silent }) =
            planned.fault
        {
            let silence_ns = client::notices_silence_ns(self.spec.cluster.election_ms);
            self.ledger.noticed(span, now_ns + silence_ns);
        }
        self.observer.happened(&RunEvent::Ended(id));
        self.observer.happened(&RunEvent::Rare);
    }

    /// Returns a client on a host that it shares with other clients of the same number. Unlike [`RunContext::client`],
    /// this does not reboot the host, which would close its connections.
    pub(crate) fn client_beside(&self, number: ClientNumber) -> Client {
        let mut shared = self.shared.lock().expect("no holder panics");
        shared.entry(number).or_insert_with(|| self.client(number)).beside()
    }

    /// Like [`RunContext::client`], for a client or watcher of the workload, which draws its route and credentials.
    pub(crate) fn workload_client(&self, number: ClientNumber) -> Client {
        let mut stream = self.environment.streams.open("client proxy", number.get().into(), 0);
        let uses_proxy =
            cfg!(madsim) && stream.below(1000) < self.spec.traffic.calls.proxy_permille;
        let mut client = if uses_proxy {
            self.client(number).through_proxy()
        } else {
            self.direct_client(number)
        };
        // A script that enables authentication has no user for these clients but root.
        if stream.below(2) == 0 && (self.spec.traffic.access || !self.has_scripted_rpcs()) {
            client.set_credentials(client::Credentials::App);
        }
        client
    }

    /// Like [`RunContext::client`], for a client that draws its transport.
    pub(crate) fn direct_client(&self, number: ClientNumber) -> Client {
        let calls = &self.spec.traffic.calls;
        let mut stream = self.environment.streams.open("client transport", number.get().into(), 0);
        let mut uses = |permille| self.capabilities().has_gateway && stream.below(1000) < permille;
        let transport = match (uses(calls.json_permille), uses(calls.gzip_permille)) {
            (true, _) => Transport::Json(Dialect::default()),
            (false, true) => Transport::Gzip,
            (false, false) => Transport::Grpc,
        };
        let transport = match transport {
            Transport::Json(_) if self.has_edge_cases() => {
                Transport::Json(Dialect::draw(&mut stream))
            }
            Transport::Gzip if self.has_edge_cases() && stream.below(2) == 0 => {
                Transport::PartlyGzip
            }
            transport => transport,
        };
        self.client(number).using(transport)
    }

    pub(crate) fn signs_tokens(&self) -> bool {
        self.target.signs_tokens(&self.spec)
    }

    /// Boots the host for the client `number`, and returns a client on it.
    pub fn client(&self, number: ClientNumber) -> Client {
        Client::new(self.client_env(number), number, self.spec.members, self.recorder.clone())
            .calling(self.capabilities())
            .with_model(self.model().clone())
            .with_edge_cases(self.has_edge_cases())
    }

    /// Boots the host for the client `number`.
    pub(crate) fn client_env(&self, number: ClientNumber) -> ClientEnv {
        let platform = self.environment.client_platform(number);
        #[cfg(madsim)]
        self.block_outsiders(number);
        let environment = self.environment.clone();
        ClientEnv {
            net: platform.net,
            clock: platform.clock,
            now_ns: Arc::new(move || environment.now_ns()),
            trace: self.environment.trace.clone(),
            election_ms: self.spec.cluster.election_ms,
            is_http_apart: self.capabilities().takes_plan_settings
                && certificate::is_http_apart(&self.spec),
        }
    }
}
