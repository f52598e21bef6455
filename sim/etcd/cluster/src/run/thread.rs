//! The simulation thread: creates the runtime, runs the phases of a plan, and collects the outcome.

use std::panic::{AssertUnwindSafe, PanicHookInfo, catch_unwind};
use std::sync::{Arc, OnceLock, mpsc};
use std::time::Duration;

use madsim::runtime::{Handle, NodeHandle, Runtime};
use mettle_observe::observer::Observer;
use mettle_observe::server_log;
use mettle_observe::spec::RunSpec;
use mettle_plans::fault_budget::FaultBudget;
use mettle_plans::inject::config::{disk_config, net_config, place_in_regions, writeback};
use mettle_reports::timeline::Stop;
use mettle_world::environment::{Environment, EnvironmentConfig};
use mettle_world::host::ClientNumber;
use mettle_world::member::Member;
use mettle_world::stream::Streams;
use mettle_world::trace::Trace;
use rand::RngCore;

use super::{
    Options, Subject, collect, inspect, isolated_leader, replicas, rpc_listing, status_poller,
};
use super::{divergence, quota, snapshot, wal_checks};
use crate::client::recorder::Recorder;
use crate::context::RunContext;
use crate::context::ledger::FaultLedger;
use crate::error::HarnessError;
use crate::generator::WorkloadRecorder;
use crate::members::Cluster;
use crate::outcome::Miss;
use crate::outcome::{Convergence, EventHash, Outcome, Panic, RejoiningMember};
use crate::phase::{self, Stage};
use crate::sabotage::leak;
use crate::target::{ToolRun, Tools};
use crate::{action, workload};

const SECOND: Duration = Duration::from_secs(1);
/// Name of the simulation thread. Only panics on this thread are recorded.
const THREAD: &str = "world";

/// The results that must survive a panic of the simulation thread.
#[derive(Default)]
struct Collected {
    run: OnceLock<RunContext>,
    panic: OnceLock<Panic>,
    /// Why an executable could not be simulated.
    failure: OnceLock<String>,
    /// The description of the executables, if the run has stopped.
    programs: OnceLock<String>,
    /// The result of the converge phase, and when it ended (ns).
    end: OnceLock<(Convergence, u64)>,
}

/// Simulates a plan. Call it at most once per process, because the server's hook can be set only once. The ledger has
/// the cluster model.
pub fn simulate(spec: &RunSpec, options: Options) -> (Outcome, FaultLedger) {
    let (outcome, ledger, _) = simulate_and_describe(spec, options, None);
    (outcome, ledger)
}

/// The outcome, the ledger, and the description of the executables' processes if the run was stopped.
pub(super) type Simulated = (Outcome, FaultLedger, String);

/// With `conclude`, the simulation's own thread passes the result to that, which must end the process.
pub(super) fn simulate_and_describe(
    spec: &RunSpec,
    options: Options,
    conclude: Option<Box<dyn FnOnce(Simulated) + Send>>,
) -> Simulated {
    let log =
        server_log::install(options.log.as_deref(), options.is_reported, options.trace.window());
    let (collected, trace) = (Arc::<Collected>::default(), options.trace.clone());
    let (spec, export) = (Arc::new(spec.clone()), options.export.clone());
    let workload_recorder = WorkloadRecorder::new(options.is_reported && spec.tape().is_none());
    let (end, ended) = mpsc::channel();
    record_panics(options.subject.target.tools(), collected.clone(), end.clone());
    let simulation = {
        let (spec, collected, recorder) =
            (spec.clone(), collected.clone(), workload_recorder.clone());
        AssertUnwindSafe(move || run_thread(spec, options, recorder, &collected))
    };
    let gather = Arc::new(move |has_returned: bool| {
        if has_returned {
            // Replacing the hook waits for a call in progress, which after a panic may never return.
            drop(std::panic::take_hook());
        }
        let exported =
            collected.run.get().zip(export.as_ref()).map(|(run, to)| export_disks(run, to));
        let mut outcome = if let (Some(run), true) = (collected.run.get(), trace.has_stopped()) {
            Outcome { still: Some(inspect::look_around(run)), ..Outcome::default() }
        } else {
            Outcome { tape: workload_recorder.take(), ..outcome(&spec, &collected, &trace) }
        };
        outcome.timeline.log = log.take();
        let unexported = exported.and_then(Result::err).map(|error| error.to_string());
        if let Some(reason) = collected.failure.get().cloned().or(unexported) {
            outcome.harness = Some(HarnessError::InChild { reason, trace: Vec::new() });
        }
        if !has_returned && outcome.panic.is_none() {
            outcome.harness = Some(HarnessError::PanicOutside);
        }
        let ledger = collected.run.get().map(|run| run.ledger.clone()).unwrap_or_default();
        (outcome, ledger, collected.programs.get().cloned().unwrap_or_default())
    });
    let conclude = conclude.zip(Some(gather.clone()));
    let builder = std::thread::Builder::new().name(THREAD.to_owned()).stack_size(16 << 20);
    #[allow(clippy::disallowed_methods, reason = "the one thread that all simulated tasks share")]
    let thread = builder.spawn(move || {
        let has_returned = catch_unwind(simulation).is_ok();
        if let Some((conclude, gather)) = conclude {
            conclude(gather(has_returned));
        }
        end.send(has_returned)
    });
    thread.expect("cannot spawn the simulation thread");
    gather(ended.recv().unwrap_or(false))
}

/// Writes each member's files, as it would read them, to a directory with its name.
fn export_disks(run: &RunContext, directory: &std::path::Path) -> std::io::Result<()> {
    let export =
        |it: Member| run.environment.disk.snapshot(it).export(&directory.join(it.to_string()));
    Member::all(run.spec.members).try_for_each(export)
}

fn run_thread(
    spec: Arc<RunSpec>,
    options: Options,
    workload_recorder: WorkloadRecorder,
    collected: &Collected,
) {
    leak::before_the_run();
    let trace = options.trace.clone();
    let seed = Streams::forked(spec.seed, options.fork).open("runtime", 0, 0).next_u64();
    let runtime = Runtime::with_seed_and_config(seed, madsim::Config::default());
    // Leak the runtime: after a panic, its remaining tasks would be dropped outside their member's context.
    let runtime = std::mem::ManuallyDrop::new(runtime);
    let target = options.subject.target.clone();
    let core = options.core.clone();
    let members: Vec<Member> = Member::all(spec.members).collect();
    let run = async {
        let run = start(spec, options, workload_recorder);
        tokio::select! {
            biased;
            reason = target.failure() => drop(collected.failure.set(reason)),
            () = stages(run, collected) => {}
        }
    };
    runtime.block_on(inspect::until_stop(&trace, run));
    if trace.has_stopped() {
        match target.describe_programs(&members, core.as_ref()) {
            Ok(text) => drop(collected.programs.set(text)),
            Err(reason) => drop(collected.failure.set(reason)),
        }
    }
    target.end();
}

/// Creates the simulated world, and boots the members.
fn start(spec: Arc<RunSpec>, options: Options, workload_recorder: WorkloadRecorder) -> RunContext {
    let Options { trace, fork, snapshot, subject, .. } = options;
    let Subject { target, workloads, invariants } = subject;
    let (net, disk) = (net_config(spec.plan()), disk_config(spec.plan()));
    let config = EnvironmentConfig { net, disk, event_ns: spec.disk.event_ns };
    let streams = if snapshot.is_some() {
        snapshot::streams(spec.seed)
    } else {
        Streams::forked(spec.seed, fork)
    };
    let mut environment = Environment::new(streams, config, trace);
    if let Some(request) = snapshot {
        snapshot::install(&environment, request);
    }
    environment.disk.set_writeback(writeback(spec.plan()));
    environment.disk = environment.disk.clone().with_set_aside(target.set_aside_directory());
    target.prepare_machines(&mut environment);
    let observer = Observer::new(environment.clone(), &spec, target.observer_options(&spec));
    target.begin(&environment, &observer, &spec);
    place_in_regions(spec.plan(), &environment.net);
    if !invariants.is_empty() {
        observer.keep_facts();
    }
    RunContext {
        cluster: Cluster::start(&target, &spec, environment.clone(), &observer),
        recorder: Recorder::default(),
        ledger: FaultLedger::new(observer.model().clone()),
        budget: FaultBudget::new(spec.voters(), spec.unrestricted),
        shared: Arc::default(),
        spec,
        environment,
        observer,
        workload_recorder,
        target,
        workloads,
    }
}

async fn stages(run: RunContext, collected: &Collected) {
    rpc_listing::install(&run.recorder, &run.environment.trace);
    wal_checks::install(&run);
    drop(collected.run.set(run.clone()));
    let node = Handle::current().create_node().name("clients").build();
    let housekeeping = tokio::spawn(housekeeping(run.clone()));
    for member in Member::all(run.spec.members).filter(|_| !run.capabilities().reports_events) {
        node.spawn(status_poller::poll(run.clone(), member));
    }
    let convergence = with_traffic(&run, &node).await;
    drop(collected.end.set((convergence, run.now_ns())));
    if let Some((Convergence::Converged { .. }, _)) = collected.end.get() {
        phase::run(Stage::Unrecorded, &run, &node).await;
    }
    run.cluster.end_all();
    Handle::current().kill(node.id());
    phase::run(Stage::Stopped, &run, &node).await;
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
    if run.spec.voters() < run.spec.members {
        let adding = run.clone();
        let added = node.spawn(async move { replicas::add(&adding).await });
        if let Err(reason) = added.await.expect("a task of a run is not cancelled") {
            return Convergence::Missed(Miss::on([], reason));
        }
    }
    let mut tasks = workload::start(run, &|client| node.spawn(client));
    tasks.extend(action::start_all(run));
    for task in tasks {
        task.await.expect("a task of a run is not cancelled");
    }
    // With a short recorded workload, the clients finish before the plan's duration.
    run.sleep_until(run.spec.duration_ns).await;
    let convergence = converged(run, node).await;
    leader_check.abort();
    convergence
}

/// Runs the phases that decide whether the cluster has recovered.
async fn converged(run: &RunContext, node: &NodeHandle) -> Convergence {
    if let Some(result) = phase::run(Stage::Healed, run, node).await {
        return result;
    }
    let (own, client) = (run.clone(), run.client(ClientNumber::CONVERGER));
    let converging = node.spawn(async move { phase::converge(&own, client).await });
    let convergence = converging.await.expect("a phase is not cancelled");
    if let Convergence::Converged { .. } = convergence {
        return phase::run(Stage::Converged, run, node).await.unwrap_or(convergence);
    }
    node.spawn(divergence::locate(run.clone())).await.expect("a phase is not cancelled");
    convergence
}

/// Queries madsim's task count once a second, which makes it free finished tasks.
async fn housekeeping(run: RunContext) {
    loop {
        run.sleep(SECOND).await;
        let _ = Handle::current().metrics().num_tasks();
    }
}

/// Installs a hook that records the first panic on the simulation thread, and the member or tool in which it occurred.
///
/// A panic in a destructor causes a second one, which would abort the process. The hook then reports on `end` and never
/// returns, so that the run still gets its verdict.
fn record_panics(tools: &'static dyn Tools, collected: Arc<Collected>, end: mpsc::Sender<bool>) {
    let shown = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if tools.catches(panic) {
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
    let at_ns = run.map_or(0, RunContext::now_ns);
    if let Some(ToolRun { command, member }) = ToolRun::current() {
        let message = format!("{message} (in `mettled {command}`)");
        return Panic { at_ns, member: Some(member), message, location };
    }
    // A panic in madsim itself is outside any task, so there is no current node to look up.
    let in_task = !location.contains("/madsim-");
    let member = run.filter(|_| in_task).and_then(|run| {
        let node = madsim::plugin::node();
        run.observer.member_on(node).or_else(|| run.observer.spare_on(node))
    });
    Panic { at_ns, member, message, location }
}

fn outcome(spec: &RunSpec, collected: &Collected, trace: &Trace) -> Outcome {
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
        members: Member::all(spec.members).map(|m| (m, trace.member_hash(m))).collect(),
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
        outcome.faults = run.ledger.counts(&spec.faults, &run.recorder, disks, &started);
        run.ledger.stalled(disks, spec.members);
        run.ledger.exempt_corrupted(&run.environment.net, spec.cluster.election_ms);
        let damaged = Member::all(spec.members).flat_map(|member| {
            run.observer.starts_without_wal(member).into_iter().map(move |at_ns| (member, at_ns))
        });
        for (member, at_ns) in run.ledger.started().into_iter().chain(damaged) {
            let began_ns = run.observer.caught_up_since(member, at_ns);
            outcome.newcomers.push(RejoiningMember { member, at_ns, began_ns });
        }
        let mut rules = run.observer.take_rules();
        outcome.examined = rules.examined();
        outcome.candidacies = run.capabilities().reports_events.then(|| rules.take_candidacies());
        (outcome.timeline.leaders, outcome.violations) = rules.take();
        action::collect(run, &mut outcome);
        run.ledger.filled(disks, spec.members, &outcome.timeline.leaders);
        outcome.examined.extend(wal_checks::finish(run).counts());
        collect::recordings(run, &mut outcome);
        workload::collect(run, &mut outcome);
        quota::excuse(run, &mut outcome);
        outcome.consequences.extend(run.ledger.take_counters());
        outcome.timeline.stops = exits;
        describe_members(run, &mut outcome);
        describe_spares(run, &mut outcome);
        outcome.facts = run.observer.take_facts();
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

/// Adds the roles and progress of the drills' members to the timeline.
fn describe_spares(run: &RunContext, outcome: &mut Outcome) {
    let mut standings = run.observer.spare_standings();
    outcome.timeline.roles.extend(standings.take_roles());
    outcome.timeline.progress.extend(standings.take_progress());
}
