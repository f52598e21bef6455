//! Runs the workload against an existing cluster, which other clients may be using. The user injects any faults.
//!
//! The run reads, writes and watches only keys under a fresh prefix, and uses only leases that it granted. Revisions
//! created by other clients are removed from the history before it is checked (`renumber`).

mod connect;
mod maintenance;
mod renumber;
mod workload;

use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use mettle_checker::history::{
    History, LeaseRequest, Origin, RangeRequest, Request, Response, WatchCreateRequest,
};
use mettle_checker::model::Span;
use mettle_observe::spec::RunSpec;
use mettle_reports::timeline::Timeline;
use mettle_scenarios::time::{MILLISECOND, SECOND};
use mettle_world::host::ClientNumber;
use mettle_world::member::Member;
use mettle_world::trace::Trace;
use signal_hook::consts::SIGTERM;

use crate::client::recorder::Recorder;
use crate::client::{Client, ClientEnv, WatchOver, WatchSession, WatcherProgress};
use crate::error::HarnessError;
use crate::generator::build;
use crate::outcome::Miss;
use crate::outcome::{Convergence, Outcome};
use crate::target::real::Endpoints;

/// Delay before a call or a watch is retried (ns).
const RETRY_NS: u64 = 200 * MILLISECOND;
/// How long the first read is retried (ns).
const CONNECT_NS: u64 = 5 * SECOND;
/// How long the final calls are retried after the user has interrupted the run (ns).
const STOPPING_NS: u64 = 10 * SECOND;
/// Watches are reopened at this interval, so that a hung stream is replaced (ns).
const WATCH_NS: u64 = 5 * SECOND;

/// State shared by the tasks of a run.
struct Shared {
    spec: RunSpec,
    place: ClientEnv,
    recorder: Recorder,
    endpoints: u32,
    /// The key prefix of this run. Ends with `/`.
    prefix: String,
    /// The leases that this run may have granted, and has not seen revoked.
    leases: Mutex<BTreeSet<i64>>,
    /// The highest revision up to which some watcher has delivered all events.
    delivered: AtomicI64,
    /// Whether a compaction made the watchers miss some revisions.
    has_gap: AtomicBool,
    is_stopped: Arc<AtomicBool>,
}

/// Runs the plan's clients. Also writes the raw history, with the cluster's own revisions, to the report directory.
pub(crate) fn run(
    spec: &RunSpec,
    cluster: &Endpoints,
    report: Option<&Path>,
    trace: Trace,
) -> Result<Outcome, HarnessError> {
    let failed = |cause| HarnessError::NoCluster { cause };
    let is_stopped = Arc::new(AtomicBool::new(false));
    signal_hook::flag::register(SIGTERM, is_stopped.clone()).map_err(failed)?;
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failed)?;
    let (outcome, base) = runtime.block_on(async {
        let place = connect::place(cluster, trace)?;
        let shared = Arc::new(Shared {
            spec: spec.clone(),
            place,
            recorder: Recorder::default(),
            endpoints: cluster.addresses.len() as u32,
            prefix: format!("{}{:08x}/", cluster.prefix, unique() as u32),
            leases: Mutex::default(),
            delivered: AtomicI64::new(0),
            has_gap: AtomicBool::new(false),
            is_stopped,
        });
        stages(shared, cluster).await
    })?;
    runtime.shutdown_background();
    let raw = History { origin: Origin::default(), records: outcome.records.clone() };
    if let Some(report) = report {
        let path = report.join("history.raw.ndjson");
        std::fs::create_dir_all(report)
            .and_then(|()| raw.write_to(std::io::BufWriter::new(std::fs::File::create(&path)?)))
            .map_err(|cause| HarnessError::ReportUnwritten { path, cause })?;
    }
    let doubt = renumber::intrusion(&raw.records).or(outcome.doubt.clone());
    Ok(Outcome { records: renumber::renumbered(raw.records, base), doubt, ..outcome })
}

/// Returns a random number that is independent of the seed, because two runs with one seed may share a cluster.
#[allow(clippy::disallowed_methods, reason = "a run on a shared cluster is not reproducible")]
fn unique() -> u64 {
    rand::random()
}

/// Runs the workload and cleans up. Returns the outcome, and a revision at which the prefix was empty.
async fn stages(run: Arc<Shared>, cluster: &Endpoints) -> Result<(Outcome, i64), HarnessError> {
    let base = run.first_read().await?;
    run.delivered.store(base, Ordering::Relaxed);
    let watchers: Vec<_> =
        run.members().map(|member| tokio::spawn(run.clone().watch(member, base))).collect();
    let maintenance = tokio::spawn(maintenance::run(run.clone(), cluster.allowed.clone()));
    let clients =
        (1..=run.spec.traffic.clients as u16).map(|number| workload::client(run.clone(), number));
    futures_util::future::join_all(clients).await;
    maintenance.abort();
    let convergence = run.last_write().await;
    watchers.iter().for_each(tokio::task::JoinHandle::abort);
    let may_lack_writes = run.has_gap.load(Ordering::Relaxed) || convergence.is_err();
    let outcome = Outcome {
        is_from_outside: true,
        doubt: may_lack_writes.then(|| {
            "the watchers missed some revisions, so the history may lack writes".to_owned()
        }),
        operations: run.recorder.operations(),
        records: run.recorder.take(),
        timeline: Timeline { end_ns: run.now_ns(), ..Timeline::default() },
        convergence: convergence.unwrap_or_else(|reason| Convergence::Missed(Miss::on([], reason))),
        ..Outcome::default()
    };
    if let Err(error) = run.clean_up().await {
        // A failed cleanup does not change the verdict. The parent forwards this warning.
        let _ = writeln!(std::io::stderr(), "warning: {error}");
    }
    Ok((outcome, base))
}

impl Shared {
    fn now_ns(&self) -> u64 {
        (self.place.now_ns)()
    }

    fn members(&self) -> impl Iterator<Item = Member> + Clone + use<> {
        Member::all(self.endpoints)
    }

    fn client(&self, number: ClientNumber) -> Client {
        Client::new(self.place.clone(), number, self.endpoints, self.recorder.clone())
    }

    /// Returns a client whose calls are not recorded in the history.
    fn unrecorded(&self) -> Client {
        Client::new(self.place.clone(), ClientNumber::OPERATOR, self.endpoints, Recorder::default())
    }

    fn leases(&self) -> MutexGuard<'_, BTreeSet<i64>> {
        self.leases.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn has_traffic(&self) -> bool {
        self.now_ns() < self.spec.duration_ns && !self.is_stopped.load(Ordering::Relaxed)
    }

    /// Returns the `key` and `range_end` that cover the prefix.
    fn span(&self) -> Span {
        let end = format!("{}0", &self.prefix[..self.prefix.len() - 1]);
        Span { key: self.prefix[..].into(), range_end: end.into() }
    }

    fn list(&self) -> RangeRequest {
        build::range(self.span())
    }

    /// Returns the retry deadline for the calls that follow the workload.
    fn final_deadline_ns(&self, from_ns: u64) -> u64 {
        let is_stopped = self.is_stopped.load(Ordering::Relaxed);
        let limit_ns = self.spec.converge_ns;
        from_ns + if is_stopped { STOPPING_NS.min(limit_ns) } else { limit_ns }
    }

    /// Tries the endpoints round-robin until one responds. On failure, returns the last error.
    async fn call_with_retries(
        &self,
        client: &mut Client,
        request: impl Fn() -> Request,
        until_ns: impl Fn() -> u64,
    ) -> Result<Response, String> {
        let mut members = self.members().cycle();
        loop {
            let member = members.next().expect("there is an endpoint");
            let called = client.call(member, request(), self.spec.traffic.deadline_ns).await;
            if let Some(response) = called.response() {
                return Ok(response.clone());
            }
            let error = called.error().unwrap_or_default();
            if self.now_ns() >= until_ns() || error.starts_with("NotFound") {
                return Err(error);
            }
            client.pause(RETRY_NS).await;
        }
    }

    async fn first_read(&self) -> Result<i64, HarnessError> {
        let list = || Request::Range(self.list());
        let read = self.call_with_retries(&mut self.unrecorded(), list, || CONNECT_NS).await;
        let (reason, remedy) = match read {
            Ok(Response::Range(range)) if range.count == 0 => {
                return Ok(range.header.unwrap_or_default().revision);
            }
            Ok(_) => (
                format!("keys already exist under {}", self.prefix),
                "run the command again to get a new prefix",
            ),
            Err(error) => (
                format!("cannot read {} from any endpoint: {error}", self.prefix),
                "check --endpoints and the TLS flags, as with `etcdctl endpoint health`",
            ),
        };
        Err(HarnessError::Endpoints { reason, remedy: remedy.to_owned() })
    }

    /// Watches the prefix at one endpoint until the run ends. The events show which revisions belong to this run.
    async fn watch(self: Arc<Self>, member: Member, base: i64) {
        let mut client = self.client(ClientNumber::evidence(member));
        let Span { key, range_end } = self.span();
        // No `prev_kv`: another client's compaction could remove the previous value.
        let mut request =
            WatchCreateRequest { key, range_end, start_revision: base + 1, ..Default::default() };
        loop {
            let (until_ns, open_ns) = (self.now_ns() + WATCH_NS, self.spec.traffic.deadline_ns);
            let listen = WatchSession::of(member, request.clone(), until_ns, open_ns);
            let delivered = |progress: &[WatcherProgress]| {
                self.delivered.fetch_max(progress[0].revision, Ordering::Relaxed);
            };
            let progress = client.listen(listen, delivered).await[0];
            request.start_revision = request.start_revision.max(progress.revision + 1);
            if let WatchOver::Canceled(compacted) = progress.over {
                let has_gap = compacted > self.delivered.load(Ordering::Relaxed) + 1;
                self.has_gap.fetch_or(has_gap, Ordering::Relaxed);
                request.start_revision = request.start_revision.max(compacted);
            }
            if progress.over != WatchOver::Left {
                client.pause(RETRY_NS).await;
            }
        }
    }

    /// Reads all keys, makes a last write, and waits until a watcher has delivered that write.
    async fn last_write(&self) -> Result<Convergence, String> {
        let (mut client, from_ns) = (self.client(ClientNumber::CONVERGER), self.now_ns());
        let until_ns = || self.final_deadline_ns(from_ns);
        let key = format!("{}end", self.prefix);
        let put = || Request::Put(build::put(key[..].into(), self.now_ns().to_string().into()));
        let read =
            self.call_with_retries(&mut client, || Request::Range(self.list()), until_ns).await;
        let written = read.and(self.call_with_retries(&mut client, put, until_ns).await).map_err(
            |error| format!("the final read or write failed at every endpoint: {error}"),
        )?;
        let revision = written.header().unwrap_or_default().revision;
        while self.delivered.load(Ordering::Relaxed) < revision {
            if self.now_ns() >= until_ns() {
                return Err("no watcher received the event for the final write in time".to_owned());
            }
            client.pause(10 * MILLISECOND).await;
        }
        Ok(Convergence::Converged { after_ns: self.now_ns() - from_ns, revision })
    }

    /// Revokes the run's leases and deletes its keys.
    async fn clean_up(&self) -> Result<(), HarnessError> {
        let (mut client, from_ns) = (self.unrecorded(), self.now_ns());
        let until_ns = || self.final_deadline_ns(from_ns);
        let delete = || Request::DeleteRange(build::delete(self.span(), false));
        let leases = std::mem::take(&mut *self.leases());
        for id in leases {
            let revoke = || Request::LeaseRevoke(LeaseRequest { id });
            // If the revocation fails, the lease expires by itself.
            let _ = self.call_with_retries(&mut client, revoke, until_ns).await;
        }
        self.call_with_retries(&mut client, delete, until_ns).await.map(drop).map_err(|error| {
            HarnessError::Endpoints {
                reason: format!("the keys under {} could not be deleted: {error}", self.prefix),
                remedy: format!("run `etcdctl del --prefix {}`", self.prefix),
            }
        })
    }
}
