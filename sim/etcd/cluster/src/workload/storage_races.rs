//! The requests of the `hold_window` faults around the jobs of storage threads. The history checker verifies the results.

use futures_util::future::{join, join_all};
use mettle_checker::history::{
    Blob, CompactRequest, RangeRequest, Request, Response, WatchCreateRequest,
};
use mettle_observe::wait::RunEvent;
use mettle_scenarios::fault::Trigger;
use mettle_scenarios::kinds::window::STORAGE_CONFLICTS;
use mettle_scenarios::plan::PlannedFault;
use mettle_world::host::ClientNumber;
use mettle_world::member::Member;

use super::Workload;
use super::choices::endpoint;
use super::race::{self, Race};
use crate::client::WatchSession;
use crate::context::RunContext;
use crate::generator::build;

pub(super) const WORKLOAD: Workload = Workload {
    is_requested: |run| {
        run.capabilities().reports_events && race::planned(run, &STORAGE_CONFLICTS).next().is_some()
    },
    start: |run, tasks| {
        for planned in race::planned(run, &STORAGE_CONFLICTS) {
            let (run, planned) = (run.clone(), planned.clone());
            tasks.foreground(async move { _ = read_history(&run, &planned).await });
        }
    },
};

/// The writes of a key before the window, so that a compaction has versions to remove.
const VERSIONS: u64 = 3;

/// A key with some history.
struct Subject<'a> {
    run: &'a RunContext,
    key: Blob,
    /// The end of a range that holds only this key.
    range_end: Blob,
}

impl Subject<'_> {
    /// Sends and records a request, unless the traffic has ended.
    async fn call(&self, member: Member, request: Request, deadline_ns: u64) -> Option<Response> {
        (self.run.now_ns() < self.run.spec.duration_ns).then_some(())?;
        let mut client = self.run.client_beside(ClientNumber::auxiliary(71));
        client.call(member, request, deadline_ns).await.response().cloned()
    }

    fn put(&self, version: u64) -> Request {
        let value = format!("{version}.{}", self.key);
        Request::Put(build::put(self.key.clone(), value.into()))
    }

    /// Writes a version, and returns its revision.
    async fn write(&self, member: Member, version: u64) -> Option<i64> {
        let response =
            self.call(member, self.put(version), self.run.spec.traffic.deadline_ns).await;
        Some(response?.header()?.revision)
    }

    /// Reads the key at `revision` and now, by itself and as a range.
    fn reads(&self, revision: i64) -> impl Iterator<Item = Request> {
        let ends = [Blob::default(), self.range_end.clone()];
        let shapes = ends.into_iter().flat_map(move |end| [(end.clone(), revision), (end, 0)]);
        shapes.map(|(range_end, revision)| {
            let serializable = revision > 0;
            Request::Range(RangeRequest {
                range_end,
                revision,
                serializable,
                ..build::get(self.key.clone())
            })
        })
    }

    /// Watches the key from `start_revision`, by itself and as a range.
    async fn watch(&self, member: Member, start_revision: i64, until_ns: u64) {
        let sessions = [Blob::default(), self.range_end.clone()].map(|range_end| async move {
            let key = self.key.clone();
            let watch = WatchCreateRequest { key, range_end, start_revision, ..Default::default() };
            let session =
                WatchSession::of(member, watch, until_ns, self.run.spec.traffic.deadline_ns);
            self.run.client_beside(ClientNumber::auxiliary(71)).listen(session, |_| {}).await;
        });
        join_all(sessions).await;
    }

    /// Compacts all versions but a new one, as soon as the harness's own watchers allow that.
    async fn compact(&self, race: &Race<'_>) -> Option<()> {
        let run = self.run;
        let revision = self.write(race.other, VERSIONS).await?;
        while run.recorder.compactable_for(&run.spec.traffic, &run.model().serving()) < revision {
            (run.now_ns() < race.until_ns).then_some(())?;
            run.sleep_ns(race.gather_ns()).await;
        }
        let request = Request::Compact(CompactRequest { revision, physical: true });
        self.call(race.other, request, run.spec.traffic.deadline_ns).await.map(drop)
    }
}

/// Holds the jobs that serve reads and watches of a key's history, and a write, while the conflict happens.
async fn read_history(run: &RunContext, planned: &PlannedFault) -> Option<()> {
    let mut stream = Race::stream(run, planned);
    let name = format!("window/history-{:x}", stream.below(1 << 40));
    let subject = &Subject { run, range_end: format!("{name}/").into(), key: name.into() };
    let writer = endpoint(run, &mut stream);
    let prepare = async {
        let first = subject.write(writer, 0).await?;
        for version in 1..VERSIONS {
            subject.write(writer, version).await?;
        }
        Some(first)
    };
    let (race, first) = Race::begin(run, planned, run.election_ns() / 2, prepare).await?;
    let conflict = race::conflict(planned);
    let deadline_ns = run.spec.traffic.deadline_ns;
    // A client that gives up does so while its job is held. The others stay to see the result.
    let (patience_ns, until_ns) = match conflict {
        "cancellation" => (3 * race.gather_ns(), run.now_ns() + 3 * race.gather_ns()),
        _ => (deadline_ns, run.spec.duration_ns.min(race.until_ns + 4 * race.gather_ns())),
    };
    let write = race.window.name.ends_with("write_job").then(|| subject.put(VERSIONS + 1));
    let requests = subject.reads(first).chain(write);
    let calls = join_all(requests.map(|request| subject.call(race.member, request, patience_ns)));
    let conflicting = async {
        match conflict {
            "compaction" => _ = subject.compact(&race).await,
            "cancellation" => run.sleep_until(until_ns + race.gather_ns()).await,
            _ => {
                let installed = RunEvent::Trigger(Trigger::Probe("snapshot in place".to_owned()));
                run.event(installed, race.until_ns).await;
            }
        }
    };
    race.run(join(calls, subject.watch(race.member, first, until_ns)), conflicting).await;
    join_all(subject.reads(first).map(|read| subject.call(race.member, read, deadline_ns))).await;
    Some(())
}
