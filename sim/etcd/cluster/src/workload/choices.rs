//! Client choices that depend on the history so far: the member to call, and the revisions to watch and compact.

use mettle_checker::history::WatchCreateRequest;
use mettle_world::member::Member;
use mettle_world::stream::Stream;

use crate::client::recorder::Recorder;
use crate::client::{WatchOver, WatcherProgress};
use crate::generator::{Start, WatchPlan};

/// Returns a random other member, or `member` itself in a single-member cluster.
pub(super) fn another(member: Member, members: u32, stream: &mut Stream) -> Member {
    let steps = 1 + stream.below(u64::from(members).saturating_sub(1));
    member.later(steps, members)
}

/// Returns a random member.
pub(super) fn drawn(members: u32, stream: &mut Stream) -> Member {
    Member::of(1 + stream.below(members.into()) as u32)
}

/// Returns a random machine that serves clients.
#[cfg(madsim)]
pub(super) fn endpoint(run: &crate::context::RunContext, stream: &mut Stream) -> Member {
    let known = run.model().endpoints();
    known[stream.below(known.len() as u64) as usize]
}

/// Returns the start times of up to `most` episodes, spread over the usual length of a swarm's traffic. A quiet
/// workload gets fewer. The times do not depend on the run's duration, so `shrink` can cut it without moving them.
#[cfg(madsim)]
pub(super) fn episodes(
    run: &crate::context::RunContext,
    name: &str,
    most: u64,
) -> Vec<(u64, Stream)> {
    const SPAN_ELECTIONS: u64 = 32;
    let gap_ns =
        (SPAN_ELECTIONS * run.election_ns() / most).max(2 * run.spec.traffic.pace_ns).max(1);
    let episode = |number| {
        let mut stream = run.environment.streams.open(name, run.spec.salt, number);
        (number * gap_ns + stream.below(gap_ns), stream)
    };
    let time = run.now_ns().max(2 * run.election_ns())..run.spec.duration_ns;
    (0..most).map(episode).filter(|(at_ns, _)| time.contains(at_ns)).collect()
}

/// One watcher's create request and its progress.
type Watched = (WatchCreateRequest, WatcherProgress);

/// The client's previous watch stream, with its watchers in request order.
pub(super) struct LastWatch {
    pub(super) watched: Vec<Watched>,
    pub(super) member: Member,
}

/// The member and the watchers for a new watch stream.
pub(super) struct Opening {
    pub(super) member: Member,
    /// In creation order, beginning with the plan's main watcher.
    pub(super) requests: Vec<PlannedWatcher>,
}

/// A watcher to create on a stream.
pub(super) struct PlannedWatcher {
    pub(super) request: WatchCreateRequest,
    /// Delay from the opening of the stream to the create request (ns).
    pub(super) after_ns: u64,
    pub(super) cancel_after_ns: Option<u64>,
}

impl PlannedWatcher {
    fn at_once(request: WatchCreateRequest) -> PlannedWatcher {
        PlannedWatcher { request, after_ns: 0, cancel_after_ns: None }
    }
}

/// Chooses the member and watchers of the next stream: those in `plan`, or the last watchers resumed on another member.
pub(super) fn begin(
    recorder: &Recorder,
    members: u32,
    plan: &WatchPlan,
    last: Option<LastWatch>,
) -> Opening {
    if let Some(LastWatch { watched, member }) = last {
        let broken =
            watched.first().is_some_and(|(_, progress)| progress.over == WatchOver::Broken);
        if broken || (plan.start == Start::Resume && !watched.is_empty()) {
            let elsewhere =
                if plan.member == member { member.later(1, members) } else { plan.member };
            let requests = watched.into_iter().map(resume_request).map(PlannedWatcher::at_once);
            return Opening { member: elsewhere, requests: requests.collect() };
        }
    }
    let first = started(recorder, &plan.request, plan.start);
    let beside = plan.beside.iter().map(|beside| PlannedWatcher {
        request: started(recorder, &beside.request, beside.start),
        after_ns: beside.after_ns,
        cancel_after_ns: beside.cancel_after_ns,
    });
    let mut requests = vec![PlannedWatcher::at_once(first)];
    requests.extend(beside);
    requests.sort_by_key(|planned| planned.after_ns);
    Opening { member: plan.member, requests }
}

/// Returns the request that resumes a watcher after the last revision it received.
fn resume_request((mut request, progress): Watched) -> WatchCreateRequest {
    if progress.revision > 0 {
        request.start_revision = progress.revision + 1;
    }
    request
}

/// Returns `request` with `start` resolved to a concrete start revision.
fn started(recorder: &Recorder, request: &WatchCreateRequest, start: Start) -> WatchCreateRequest {
    let compacted = recorder.compacted().max(1);
    let revision = recorder.revision().max(1);
    let start_revision = match start {
        Start::Now | Start::Resume => request.start_revision,
        Start::Compacted => compacted,
        Start::Past(permille) => {
            compacted + (revision - compacted).max(0) * i64::from(permille) / 1000
        }
        Start::Stale(permille) => 1 + (compacted - 1) * i64::from(permille) / 1000,
        Start::Future(ahead) => revision + i64::from(ahead),
    };
    WatchCreateRequest { start_revision, ..request.clone() }
}

/// Chooses a revision to compact: usually a valid one, and occasionally one that the server must reject.
pub(super) fn compact_revision(
    recorder: &Recorder,
    compactable: i64,
    stream: &mut Stream,
) -> Option<i64> {
    let compacted = recorder.compacted();
    let newest = recorder.revision();
    let headroom = (compactable - compacted).max(0) as u64;
    let kind = stream.below(20);
    let forward = 1 + stream.below(headroom.max(1)) as i64;
    match kind {
        0 if compacted > 0 => Some(compacted),
        1 => Some(newest + 1_000_000),
        _ if headroom == 0 => None,
        _ => recorder.deleted_between(compacted, compacted + forward).or(Some(compacted + forward)),
    }
}

#[cfg(test)]
mod tests {
    use mettle_checker::history::{CompactRequest, Header, PutResponse, Request, Response};
    use mettle_world::stream::Streams;

    use super::*;
    use crate::client::recorder::CallResult;
    use crate::target::test_plan;

    const M1: Member = Member::new(1);

    fn stream() -> Stream {
        Streams::new(1).open("test", 0, 0)
    }

    /// Returns a recorder whose history has reached `revision` and is compacted up to `compacted`.
    fn recorder(revision: i64, compacted: i64) -> Recorder {
        let recorder = Recorder::default();
        let header = Some(Header { revision, ..Header::default() });
        let response = Response::Put(PutResponse { header, prev_kv: None });
        let compact = Request::Compact(CompactRequest { revision: compacted, physical: false });
        let id = recorder.called(1, M1, 0, compact.clone());
        recorder.ended(id, 1, &CallResult::Answered(response));
        recorder.called(1, M1, 2, compact);
        recorder
    }

    fn watch(start: Start) -> WatchPlan {
        WatchPlan {
            request: WatchCreateRequest { prev_kv: true, ..WatchCreateRequest::default() },
            start,
            member: M1,
            listen_ns: 1,
            progress_ns: Vec::new(),
            cancel: false,
            beside: Vec::new(),
            stops_reading: None,
            needs_leader: false,
        }
    }

    /// Returns the start revision of the stream's first watcher.
    fn first(opening: &Opening) -> i64 {
        opening.requests[0].request.start_revision
    }

    fn last(watched: Vec<Watched>) -> LastWatch {
        LastWatch { watched, member: M1 }
    }

    #[test]
    fn another_member_is_another_as_long_as_there_is_one() {
        let mut stream = stream();
        for _ in 0..50 {
            assert_ne!(another(M1, 3, &mut stream), M1);
        }
        assert_eq!(another(M1, 1, &mut stream), M1);
    }

    #[test]
    fn a_watch_begins_where_the_plan_says() {
        let recorder = recorder(110, 10);
        let start = |start| first(&begin(&recorder, 3, &watch(start), None));
        assert_eq!(start(Start::Now), 0);
        assert_eq!(start(Start::Resume), 0, "there is no previous stream to resume");
        assert_eq!(start(Start::Compacted), 10);
        assert_eq!(start(Start::Past(500)), 60);
        assert_eq!(start(Start::Future(4)), 114);
        assert_eq!(start(Start::Stale(500)), 5, "a stale start is below the compact revision");
    }

    #[test]
    fn a_broken_watch_resumes_on_another_member() {
        let recorder = recorder(110, 10);
        let broken =
            WatcherProgress { revision: 42, over: WatchOver::Broken, ..WatcherProgress::default() };
        let before = WatchCreateRequest { start_revision: 7, ..WatchCreateRequest::default() };
        let watched = (before.clone(), broken);
        let begun =
            begin(&recorder, 3, &watch(Start::Now), Some(last(vec![watched.clone(), watched])));
        let request = &begun.requests[0].request;
        assert_eq!(request.start_revision, 43);
        assert!(!request.prev_kv, "the previous request is reused");
        assert_eq!(begun.member, Member::new(2));
        assert_eq!(begun.requests.len(), 2, "both watchers resume");
        let unheard = WatcherProgress { over: WatchOver::Broken, ..WatcherProgress::default() };
        let watched = vec![(before, unheard)];
        let again = begin(&recorder, 3, &watch(Start::Now), Some(last(watched)));
        assert_eq!(first(&again), 7, "a watcher that received nothing keeps its start revision");
    }

    #[test]
    fn nothing_is_compacted_that_an_evidence_watcher_has_not_delivered() {
        let (recorder, plan) = (recorder(110, 10), test_plan("members = 3"));
        assert!(plan.traffic.evidence && !plan.traffic.compact_ahead);
        let mut stream = stream();
        let mut drawn = |recorder: &Recorder| -> Vec<i64> {
            let limit = recorder.compactable(&plan);
            (0..200).filter_map(|_| compact_revision(recorder, limit, &mut stream)).collect()
        };
        let known = |revision: &i64| *revision != 10 && *revision < 1_000_000;
        assert!(!drawn(&recorder).iter().any(known), "no event has been delivered yet");
        for member in Member::all(3) {
            recorder.delivered(member, 30 + i64::from(member.number()));
        }
        let compacted: Vec<i64> = drawn(&recorder).into_iter().filter(known).collect();
        assert!(compacted.iter().all(|revision| (11..=31).contains(revision)), "{compacted:?}");
        assert!(
            compacted.contains(&31),
            "compaction must reach the slowest watcher's revision: {compacted:?}"
        );
    }
}
