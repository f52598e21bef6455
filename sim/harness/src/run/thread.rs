//! The simulation thread: creates the runtime, runs the phases of a plan, and collects the outcome.

use std::panic::{AssertUnwindSafe, PanicHookInfo, catch_unwind};
use std::sync::{Arc, OnceLock, mpsc};
use std::time::Duration;

use madsim::runtime::{Handle, NodeHandle, Runtime};
use mettle_plans::inject::config::{disk_config, net_config, place_in_regions};
use mettle_reports::timeline::Stop;
use mettle_scenarios::Plan;
use rand::RngCore;

use super::{collect, inspect, isolated_leader, replicas, rpc_listing, server_log, status_poller};
use crate::actions::operator::maintenance;
use crate::cluster::Cluster;
use crate::custom::Custom;
use crate::effects::FaultLedger;
use crate::environment::{Environment, EnvironmentConfig};
use crate::error::HarnessError;
use crate::executable::is_in_process;
use crate::fault_budget::FaultBudget;
use crate::host::ClientNumber;
use crate::member::Member;
use crate::observe::new_observer;
use crate::outcome::{Convergence, EventHash, Outcome, Panic, RejoiningMember};
use crate::recorder::Recorder;
use crate::run_context::RunContext;
use crate::sabotage::leak;
use crate::stream::{Fork, Streams};
use crate::trace::Trace;
use crate::traced::processes;
use crate::traffic::WorkloadRecorder;
use crate::workloads::retention;
use crate::{converge, fault};

const SECOND: Duration = Duration::from_secs(1);
/// Name of the simulation thread. Only panics on this thread are recorded.
const THREAD: &str = "world";

/// Options for running a plan. Only `fork` and `custom` may affect the events of the run.
#[derive(Clone, Debug)]
pub struct RunOptions {
    /// Filter for the server log lines to print to standard error.
    pub log: Option<String>,
    /// The event trace. The caller can read its latest lines while the run is in progress.
    pub trace: Trace,
    /// Whether to collect data for a report: the server log, and a recording of the workload if the plan has none.
    pub tape: bool,
    /// Switches to alternative random streams partway through the run.
    pub fork: Option<Fork>,
    /// The system under test, and any custom workload and invariants.
    pub custom: Custom,
}

/// The results that must survive a panic of the simulation thread.
#[derive(Default)]
struct Collected {
    run: OnceLock<RunContext>,
    panic: OnceLock<Panic>,
    /// Why an executable could not be simulated.
    failure: OnceLock<String>,
    /// The result of the converge phase, and when it ended (ns).
    end: OnceLock<(Convergence, u64)>,
}

/// Runs a plan. Call it at most once per process, because the server's hook can be set only once.
#[inline] // see "Build time" in the crate docs
pub fn run(plan: &Plan, options: RunOptions) -> Outcome {
    run_with_ledger(plan, options).0
}

/// Like [`run`], and also returns the ledger with the cluster model.
#[inline] // see "Build time" in the crate docs
pub(crate) fn run_with_ledger(plan: &Plan, options: RunOptions) -> (Outcome, FaultLedger) {
    let log = server_log::install(options.log.as_deref(), options.tape, options.trace.window());
    let (collected, trace) = (Arc::<Collected>::default(), options.trace.clone());
    let taping = WorkloadRecorder::new(options.tape && plan.tape.is_none());
    let (end, ended) = mpsc::channel();
    record_panics(collected.clone(), end.clone());
    #[allow(clippy::disallowed_methods, reason = "the one thread that all simulated tasks share")]
    let thread = {
        let (plan, collected, taping) = (Arc::new(plan.clone()), collected.clone(), taping.clone());
        let simulation = AssertUnwindSafe(move || simulate(plan, options, taping, &collected));
        let builder = std::thread::Builder::new().name(THREAD.to_owned()).stack_size(16 << 20);
        builder.spawn(move || end.send(catch_unwind(simulation).is_ok()))
    };
    thread.expect("cannot spawn the simulation thread");
    let has_returned = ended.recv().unwrap_or(false);
    if has_returned {
        // Replacing the hook waits for a call in progress, which after a panic may never return.
        drop(std::panic::take_hook());
    }
    let mut outcome = if let (Some(run), true) = (collected.run.get(), trace.has_stopped()) {
        Outcome { still: Some(inspect::look_around(run)), ..Outcome::default() }
    } else {
        Outcome { tape: taping.take(), ..outcome(plan, &collected, &trace) }
    };
    outcome.timeline.log = log.take();
    if let Some(reason) = collected.failure.get().cloned() {
        outcome.harness = Some(HarnessError::InChild { reason, trace: Vec::new() });
    }
    if !has_returned && outcome.panic.is_none() {
        outcome.harness = Some(HarnessError::PanicOutside);
    }
    (outcome, collected.run.get().map(|run| run.ledger.clone()).unwrap_or_default())
}

#[inline] // see "Build time" in the crate docs
fn simulate(plan: Arc<Plan>, options: RunOptions, taping: WorkloadRecorder, collected: &Collected) {
    leak::before_the_run();
    let trace = options.trace.clone();
    let seed = Streams::forked(plan.seed, options.fork).open("runtime", 0, 0).next_u64();
    let runtime = Runtime::with_seed_and_config(seed, madsim::Config::default());
    // Leak the runtime: after a panic, its remaining tasks would be dropped outside their member's context.
    let runtime = std::mem::ManuallyDrop::new(runtime);
    let run = async {
        let run = start(plan, options, taping);
        tokio::select! {
            biased;
            reason = processes::failure(), if !is_in_process() => drop(collected.failure.set(reason)),
            () = stages(run, collected) => {}
        }
    };
    runtime.block_on(inspect::until_stop(&trace, run));
    if !is_in_process() {
        processes::finish();
    }
}

/// Creates the simulated world, and boots the members.
fn start(plan: Arc<Plan>, options: RunOptions, taping: WorkloadRecorder) -> RunContext {
    let RunOptions { trace, fork, custom, .. } = options;
    let (net, disk) = (net_config(&plan), disk_config(&plan));
    let config = EnvironmentConfig { net, disk, event_ns: plan.disk.event_ns };
    let mut environment = Environment::new(Streams::forked(plan.seed, fork), config, trace);
    if !is_in_process() {
        processes::mount(&mut environment);
    }
    let observer = new_observer(environment.clone(), &plan, custom.system.log_reader());
    if !is_in_process() {
        processes::start(&environment, &observer, &plan);
    }
    place_in_regions(&plan, &environment.net);
    if !custom.invariants.is_empty() {
        observer.keep_facts();
    }
    RunContext {
        cluster: Cluster::start(&custom.system, &plan, environment.clone(), &observer),
        recorder: Recorder::default(),
        ledger: FaultLedger::new(observer.model().clone()),
        atlas: FaultBudget::new(plan.voters(), plan.unrestricted),
        shared: Arc::default(),
        plan,
        environment,
        observer,
        taping,
        custom,
    }
}

async fn stages(run: RunContext, collected: &Collected) {
    rpc_listing::install(&run.recorder, &run.environment.trace);
    drop(collected.run.set(run.clone()));
    let node = Handle::current().create_node().name("clients").build();
    let housekeeping = tokio::spawn(housekeeping(run.clone()));
    for member in Member::all(run.plan.members).filter(|_| !is_in_process()) {
        node.spawn(status_poller::poll(run.clone(), member));
    }
    let convergence = with_traffic(&run, &node).await;
    drop(collected.end.set((convergence, run.now_ns())));
    if let Some((Convergence::Converged { .. }, _)) = collected.end.get() {
        crate::epilogue::run(&run, &node).await;
    }
    run.cluster.end_all();
    Handle::current().kill(node.id());
    Box::pin(crate::drill::run_all(&run)).await;
    housekeeping.abort();
    // Let the executor drop the tasks of the killed nodes.
    run.sleep(Duration::from_millis(1)).await;
}

/// Runs the clients and the faults, and then the converge phase.
async fn with_traffic(run: &RunContext, node: &NodeHandle) -> Convergence {
    let leader_check = tokio::spawn(run.each_epoch_of_traffic(isolated_leader::watch));
    if let Some(wait) = leak::wait().await {
        run.sleep(wait).await;
    }
    if run.plan.voters() < run.plan.members {
        let adding = run.clone();
        let added = node.spawn(async move { replicas::add(&adding).await });
        if let Err(reason) = added.await.expect("a task of a run is not cancelled") {
            return Convergence::Missed { reason };
        }
    }
    let mut tasks = crate::workloads::start(run, &|client| node.spawn(client));
    for planned in run.plan.faults.clone() {
        maintenance::prepare(run, &planned);
        tasks.push(tokio::spawn(fault::run(run.clone(), planned)));
    }
    for task in tasks {
        task.await.expect("a task of a run is not cancelled");
    }
    // With a short recorded workload, the clients finish before the plan's duration.
    run.sleep_until(run.plan.duration_ns).await;
    let convergence = converged(run, node).await;
    leader_check.abort();
    convergence
}

/// Runs the final phase, which checks that the cluster recovers, on the clients' node.
async fn converged(run: &RunContext, node: &NodeHandle) -> Convergence {
    if let Some(result) = maintenance::conclude(run).await {
        return result;
    }
    let client = run.client(ClientNumber::CONVERGER);
    let phase = node.spawn({
        let run = run.clone();
        async move { converge::run(&run, client).await }
    });
    let convergence = phase.await.expect("the converge phase is not cancelled");
    if let Convergence::Converged { .. } = convergence
        && let Some(kept_ns) = retention::kept_ns(&run.plan)
    {
        let forgotten = node.spawn(retention::forgets(run.clone(), kept_ns));
        forgotten.await.expect("the converge phase is not cancelled");
    }
    convergence
}

/// Queries madsim's task count once a second, which makes it free finished tasks.
async fn housekeeping(run: RunContext) {
    loop {
        run.sleep(SECOND).await;
        let _ = Handle::current().metrics().num_tasks();
    }
}

/// Installs a hook that records the first panic on the simulation thread, and the member in which it occurred.
///
/// A panic in a destructor causes a second one, which would abort the process. The hook then reports on `end` and never
/// returns, so that the run still gets its verdict.
fn record_panics(collected: Arc<Collected>, end: mpsc::Sender<bool>) {
    let shown = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        // redb panics on some corrupt pages. The store converts that to an error, and the member exits.
        if mettle_server::mvcc::is_damage(panic) {
            return;
        }
        shown(panic);
        if std::thread::current().name() == Some(THREAD) {
            if collected.panic.get().is_some() {
                let _ = end.send(false);
                loop {
                    std::thread::park();
                }
            }
            drop(collected.panic.set(describe_panic(panic, collected.run.get())));
        }
    }));
}

fn describe_panic(panic: &PanicHookInfo<'_>, run: Option<&RunContext>) -> Panic {
    let location = panic.location().map(ToString::to_string).unwrap_or_default();
    let message = panic.payload_as_str().unwrap_or_default().to_owned();
    // A panic in madsim itself is outside any task, so there is no current node to look up.
    let in_task = !location.contains("/madsim-");
    let member = run.filter(|_| in_task).and_then(|run| {
        let node = madsim::plugin::node();
        run.observer.member_on(node).or_else(|| run.observer.spare_on(node))
    });
    Panic { at_ns: run.map_or(0, RunContext::now_ns), member, message, location }
}

fn outcome(plan: &Plan, collected: &Collected, trace: &Trace) -> Outcome {
    let (convergence, end_ns) = collected.end.get().cloned().unwrap_or_default();
    let panic = collected.panic.get().cloned();
    let mut outcome = Outcome { panic, convergence, ..Outcome::default() };
    outcome.timeline.end_ns = outcome.panic.as_ref().map_or(end_ns, |it| it.at_ns.max(end_ns));
    if let Some(run) = collected.run.get().filter(|_| trace.is_cut_short()) {
        outcome.convergence = Convergence::CutShort;
        // The history ends before the epilogue and the drills, which have no recorded client.
        outcome.timeline.end_ns = collected.end.get().map_or_else(|| run.now_ns(), |it| it.1);
    }
    outcome.hash = EventHash {
        global: trace.hash(),
        members: Member::all(plan.members).map(|m| (m, trace.member_hash(m))).collect(),
    };
    if let Some(run) = collected.run.get() {
        outcome.probes = run.observer.probes();
        let back = |stop: &Stop| run.observer.read_since(Member::of(stop.member), stop.at_ns);
        let exits = run.cluster.exits().into_iter();
        let exits: Vec<Stop> = exits.map(|stop| Stop { back_ns: back(&stop), ..stop }).collect();
        let started = |member: Member, since_ns: u64| {
            let ended = |exit: &Stop| exit.member == u32::from(member) && exit.at_ns >= since_ns;
            run.observer.read_since(member, since_ns).is_some() || exits.iter().any(ended)
        };
        let disks = &run.environment.disk;
        outcome.faults = run.ledger.counts(&plan.faults, &run.recorder, disks, &started);
        run.ledger.stalled(disks, plan.members);
        run.ledger.exempt_corrupted(&run.environment.net, plan.cluster.election_ms);
        let damaged = Member::all(plan.members).flat_map(|member| {
            run.observer.starts_without_wal(member).into_iter().map(move |at_ns| (member, at_ns))
        });
        for (member, at_ns) in run.ledger.started().into_iter().chain(damaged) {
            let began_ns = run.observer.began_since(member, at_ns);
            outcome.newcomers.push(RejoiningMember { member, at_ns, began_ns });
        }
        let mut rules = run.observer.take_rules();
        outcome.examined = rules.examined();
        outcome.candidacies = is_in_process().then(|| rules.take_candidacies());
        (outcome.timeline.leaders, outcome.violations) = rules.take();
        if let Some(resets) = maintenance::resets(run) {
            outcome.resets = resets;
            run.model().set_marker_prefix(maintenance::MARKER_PREFIX);
        }
        run.ledger.filled(disks, plan.members, &outcome.timeline.leaders);
        collect::recordings(run, &mut outcome);
        crate::workloads::proxy_reads::check(run, &mut outcome);
        outcome.consequences.extend(run.ledger.take_counters());
        outcome.timeline.stops = exits;
        describe_members(run, &mut outcome);
        outcome.facts = run.observer.take_facts();
        if let Some(kept_ns) = retention::kept_ns(plan) {
            retention::record_compactions(run, kept_ns, &mut outcome);
        }
    }
    outcome.trace = trace.take_lines();
    outcome
}

/// Adds the members' roles, progress and messages to the timeline, and replaces member ids by names in violations.
fn describe_members(run: &RunContext, outcome: &mut Outcome) {
    let mut standings = run.observer.standings();
    for violation in &mut outcome.violations {
        violation.reason = standings.named(&violation.reason);
    }
    outcome.timeline.roles = standings.take_roles();
    outcome.timeline.progress = standings.take_progress();
    outcome.timeline.messages = run.observer.take_messages();
}
