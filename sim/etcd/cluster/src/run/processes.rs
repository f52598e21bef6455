//! Runs a plan on real processes, with the same clients, faults and converge phase as the simulator.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use mettle_observe::model::Model;
use mettle_observe::spec::RunSpec;
use mettle_plans::fault_budget::FaultBudget;
use mettle_world::host::ClientNumber;
use mettle_world::member::Member;

use super::{Options, Subject, collect, endpoints, rpc_listing};
use crate::client::recorder::Recorder;
use crate::context::RunContext;
use crate::context::ledger::FaultLedger;
use crate::error::HarnessError;
use crate::generator::WorkloadRecorder;
use crate::outcome::Outcome;
use crate::target::real::{Cluster, Environment, Launched, Observer, Stalls};
use crate::{action, phase, workload};

/// Interval at which each member's `Status` is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Timeout of a `Status` call (ns).
const STATUS_TIMEOUT_NS: u64 = 500_000_000;

/// Runs a plan on real servers. The ledger has the cluster model.
///
/// The calling thread must outlive the run, because the kernel kills the members when that thread exits.
pub fn on_real_servers(
    spec: &RunSpec,
    options: Options,
    report: Option<&Path>,
) -> Result<(Outcome, FaultLedger), HarnessError> {
    let failed = |cause| HarnessError::NoCluster { cause };
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failed)?;
    let Options { subject, trace, .. } = options;
    match runtime.block_on(async { subject.target.launch(spec, trace.clone()) })? {
        Launched::Processes(environment, cluster, stalls) => {
            let spec = Arc::new(spec.clone());
            let outcome = runtime.block_on(stages(spec, subject, *environment, cluster, stalls));
            // Do not wait for the relays to drain.
            runtime.shutdown_background();
            outcome.map_err(failed)
        }
        Launched::Existing(cluster) => {
            Ok((endpoints::run(spec, &cluster, report, trace)?, FaultLedger::default()))
        }
    }
}

async fn stages(
    spec: Arc<RunSpec>,
    subject: Subject,
    environment: Environment,
    cluster: Cluster,
    stalls: Stalls,
) -> io::Result<(Outcome, FaultLedger)> {
    let run = RunContext {
        observer: Observer::default(),
        recorder: Recorder::default(),
        ledger: FaultLedger::new(Model::of(&spec)),
        budget: FaultBudget::new(spec.members, spec.unrestricted),
        workload_recorder: WorkloadRecorder::new(spec.tape().is_none()),
        shared: Arc::default(),
        spec,
        environment,
        cluster,
        target: subject.target,
        workloads: subject.workloads,
    };
    rpc_listing::install(&run.recorder, &run.environment.trace);
    for member in Member::all(run.spec.members) {
        tokio::spawn(poll_status(run.clone(), member, stalls.clone()));
    }
    let mut tasks = workload::start(&run, &|client| tokio::spawn(client));
    tasks.extend(action::start_all(&run));
    for task in tasks {
        task.await.map_err(io::Error::other)?;
    }
    run.sleep_until(run.spec.duration_ns).await;
    let convergence = phase::converge(&run, run.client(ClientNumber::CONVERGER)).await;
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
            run.report_version(member, &status.version);
            run.observer.hear(run.now_ns(), member, &status);
        }
        run.sleep(POLL_INTERVAL).await;
    }
}

fn outcome(run: &RunContext, stalls: &Stalls, end_ns: u64) -> Outcome {
    let disks = &run.environment.disk;
    let mut outcome = Outcome {
        is_from_outside: true,
        faults: run.ledger.counts(&run.spec.faults, &run.recorder, disks, &|_, _| false),
        trace: run.environment.trace.take_lines(),
        tape: run.workload_recorder.take(),
        ..Outcome::default()
    };
    collect::recordings(run, &mut outcome);
    let (leaders, mut standings) = run.observer.take();
    outcome.timeline.end_ns = end_ns;
    outcome.timeline.leaders = leaders;
    outcome.timeline.roles = standings.take_roles();
    outcome.timeline.progress = standings.take_progress();
    outcome.timeline.stops = run.cluster.exits();
    outcome.exemptions.extend(stalls.exemptions(run.spec.members));
    outcome.consequences.insert("machine stalled_ms".to_owned(), stalls.total_ns() / 1_000_000);
    outcome
}
