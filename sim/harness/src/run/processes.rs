//! Runs a plan on real processes, with the same clients, faults and converge phase as the simulator.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use mettle_scenarios::Plan;

use super::{collect, rpc_listing};
use crate::custom::Custom;
use crate::effects::FaultLedger;
use crate::fault_budget::FaultBudget;
use crate::host::ClientNumber;
use crate::machine::{Cluster, Environment, Observer, Server, Stalls};
use crate::member::Member;
use crate::model::Model;
use crate::outcome::Outcome;
use crate::recorder::Recorder;
use crate::run_context::RunContext;
use crate::stream::Streams;
use crate::trace::Trace;
use crate::traffic::WorkloadRecorder;
use crate::{converge, fault};

/// Interval at which each member's `Status` is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Timeout of a `Status` call (ns).
const STATUS_TIMEOUT_NS: u64 = 500_000_000;

/// Runs a plan on real server processes, and kills them at the end.
///
/// The calling thread must outlive the run, because the kernel kills the members when that thread exits.
pub fn run(plan: &Plan, custom: Custom, server: Server, trace: Trace) -> io::Result<Outcome> {
    run_with_flags(plan, custom, server, Vec::new(), trace)
}

/// Like [`run`], with extra flags for each member.
pub fn run_with_flags(
    plan: &Plan,
    custom: Custom,
    server: Server,
    flags: Vec<String>,
    trace: Trace,
) -> io::Result<Outcome> {
    run_with_ledger(plan, custom, server, flags, trace).map(|(outcome, _)| outcome)
}

/// Like [`run_with_flags`], and also returns the ledger with the cluster model.
pub(crate) fn run_with_ledger(
    plan: &Plan,
    custom: Custom,
    server: Server,
    flags: Vec<String>,
    trace: Trace,
) -> io::Result<(Outcome, FaultLedger)> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let outcome = runtime.block_on(stages(Arc::new(plan.clone()), custom, server, flags, trace));
    // Do not wait for the relays to drain.
    runtime.shutdown_background();
    outcome
}

async fn stages(
    plan: Arc<Plan>,
    custom: Custom,
    server: Server,
    flags: Vec<String>,
    trace: Trace,
) -> io::Result<(Outcome, FaultLedger)> {
    let has_regions = plan.network.longest_latency() != plan.network.latency;
    let has_caches = plan.traffic.cache_clients + plan.traffic.calls.proxy_permille > 0;
    if plan.has_roles() || has_regions || has_caches {
        let reason = "arbiters, read replicas, regions, cache clients and the proxy run only in the simulator";
        return Err(io::Error::new(io::ErrorKind::Unsupported, reason));
    }
    let streams = Streams::new(plan.seed);
    let (environment, proxies) =
        Environment::new(streams, trace, plan.members, &server.data.join("clients"))?;
    let data = server.data.clone();
    let cluster = Cluster::start_with_flags(&plan, &environment, server, flags, proxies)?;
    let members = cluster.clone();
    let stalls = Stalls::watch(environment.now(), &data, move || {
        let members = members.processes().into_iter().map(|(_, process)| process);
        members.chain([std::process::id()]).collect()
    })?;
    let run = RunContext {
        observer: Observer::default(),
        recorder: Recorder::default(),
        ledger: FaultLedger::new(Model::of(&plan)),
        atlas: FaultBudget::new(plan.members, plan.unrestricted),
        taping: WorkloadRecorder::new(plan.tape.is_none()),
        shared: Arc::default(),
        plan,
        environment,
        cluster,
        custom,
    };
    rpc_listing::install(&run.recorder, &run.environment.trace);
    for member in Member::all(run.plan.members) {
        tokio::spawn(poll_status(run.clone(), member, stalls.clone()));
    }
    let mut tasks = crate::workloads::start(&run, &|client| tokio::spawn(client));
    for planned in run.plan.faults.clone() {
        tasks.push(tokio::spawn(fault::run(run.clone(), planned)));
    }
    for task in tasks {
        task.await.map_err(io::Error::other)?;
    }
    run.sleep_until(run.plan.duration_ns).await;
    let convergence = converge::run(&run, run.client(ClientNumber::CONVERGER)).await;
    let end_ns = run.now_ns();
    run.cluster.end_all();
    Ok((Outcome { convergence, ..outcome(&run, &stalls, end_ns) }, run.ledger))
}

/// Polls a member's `Status` and passes each response to the observer.
async fn poll_status(run: RunContext, member: Member, stalls: Stalls) {
    let client = run.client(ClientNumber::ASKER);
    let mut starting = Some(stalls);
    loop {
        if let Ok(status) = client.status(member, STATUS_TIMEOUT_NS).await {
            if let Some(stalls) = starting.take() {
                stalls.has_started(run.now_ns());
            }
            run.observer.hear(run.now_ns(), member, &status);
        }
        run.sleep(POLL_INTERVAL).await;
    }
}

fn outcome(run: &RunContext, stalls: &Stalls, end_ns: u64) -> Outcome {
    let disks = &run.environment.disk;
    let mut outcome = Outcome {
        is_from_outside: true,
        faults: run.ledger.counts(&run.plan.faults, &run.recorder, disks, &|_, _| false),
        trace: run.environment.trace.take_lines(),
        tape: run.taping.take(),
        ..Outcome::default()
    };
    collect::recordings(run, &mut outcome);
    let (leaders, mut standings) = run.observer.take();
    outcome.timeline.end_ns = end_ns;
    outcome.timeline.leaders = leaders;
    outcome.timeline.roles = standings.take_roles();
    outcome.timeline.progress = standings.take_progress();
    outcome.timeline.stops = run.cluster.exits();
    outcome.exemptions.extend(stalls.exemptions(run.plan.members));
    outcome.consequences.insert("machine stalled_ms".to_owned(), stalls.total_ns() / 1_000_000);
    outcome
}
