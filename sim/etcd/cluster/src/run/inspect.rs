//! Stops a run at a chosen event, and captures the state of the members, faults and clients.

use std::collections::BTreeMap;

use mettle_checker::display;
use mettle_checker::history::{Outcome, Record};
use mettle_checker::service::Call;
use mettle_observe::status::StatusTracker;
use mettle_platform::hook::{Follower, MemberStatus};
use mettle_reports::timeline::FaultSpan;
use mettle_world::host::Host;
use mettle_world::member::Member;
use mettle_world::trace::Trace;
use tokio::sync::oneshot;

use crate::client::recorder::Recorder;
use crate::context::RunContext;
use crate::outcome::{MemberDump, Row, StateDump};
use crate::transcript::Transcript;

/// Runs `stages` until it completes or the run reaches its stop point. Tasks that are runnable at that moment still
/// run, so that no member is captured in the middle of a step.
pub(super) async fn until_stop(trace: &Trace, stages: impl Future<Output = ()>) {
    if !trace.stops() {
        return stages.await;
    }
    let (stop, stopped) = oneshot::channel();
    trace.on_stop(move || {
        let _ = stop.send(());
    });
    tokio::select! {
        biased;
        _ = stopped => {}
        () = stages => {}
    }
}

/// Captures the current state of the run.
pub(super) fn look_around(run: &RunContext) -> StateDump {
    let now_ns = run.now_ns();
    let transcript = Transcript::of(run.model());
    // A drill begins after the run's members have stopped.
    let (standings, members) = match transcript.machines() {
        spares if spares.is_empty() => {
            (run.observer.standings(), Member::all(run.spec.members).collect())
        }
        spares => (run.observer.spare_standings(), spares),
    };
    let spans = run.ledger.spans().into_iter().chain(transcript.parts());
    let latest = transcript.course(now_ns, None);
    let clients = if latest.is_empty() {
        clients(now_ns, &run.recorder.take(), &run.recorder.calls(), &run.recorder)
    } else {
        let ago = |at_ns| display::duration(now_ns - at_ns);
        latest.iter().rev().map(|it| format!("{:>7} ago {}", ago(it.at_ns), it.words)).collect()
    };
    StateDump {
        at_ns: now_ns,
        events: run.environment.trace.events(),
        members: members.into_iter().map(|it| of_member(run, &standings, it)).collect(),
        faults: spans.filter(|span| span.end_ns.is_none()).map(|it| held(&it)).collect(),
        clients,
    }
}

fn held(span: &FaultSpan) -> String {
    format!("{} {} since {}", span.name, span.shown_target(), display::time(span.start_ns))
}

fn of_member(run: &RunContext, standings: &StatusTracker, member: Member) -> MemberDump {
    let status = standings.of(member).cloned().unwrap_or_default();
    let MemberStatus { role, term, first, last, compact_revision, .. } = status;
    let disk = run.environment.disk.with(member, mettle_world::disk::Volume::standing);
    let off_ns = run.environment.clock.wall_error_ns(Host::Member(member));
    let row = |name, is_set, value| Row { name, value: if is_set { value } else { String::new() } };
    // Leave the cells empty for a member that has not reported its status since it started.
    let has_status = !role.is_empty();
    let reported = |name, value| row(name, has_status, value);
    // `Status` does not have these.
    let internal = |name, value| row(name, has_status && run.capabilities().reports_events, value);
    let unless_0 = |name, number: u64, unit: &str| row(name, number > 0, format!("{number}{unit}"));
    let process = if u32::from(member) <= run.spec.members {
        run.cluster.process(member)
    } else {
        if run.environment.is_alive(member) { "up" } else { "down" }.to_owned()
    };
    let rows = vec![
        row("process", true, process),
        reported("role", format!("{role} t{term}")),
        reported("leader", standings.called(status.leader)),
        internal("vote", standings.called(status.vote)),
        internal("log", format!("{first}..{last}")),
        internal("durable", status.durable.to_string()),
        reported("commit", status.commit.to_string()),
        reported("applied", status.applied.to_string()),
        reported("revision", status.revision.to_string()),
        row("compacted", has_status && compact_revision > 0, compact_revision.to_string()),
        internal("watchers", status.watchers.to_string()),
        unless_0("unsynced", disk.unsynced_bytes, " B"),
        // A journal commits names without a sync of their directory.
        unless_0(
            "dirty dir",
            if run.capabilities().syncs_directories { disk.unsynced_names as u64 } else { 0 },
            " entries",
        ),
        unless_0("damaged", disk.damaged_sectors as u64, " sectors"),
        row("clock", off_ns != 0, format!("{:+} ms", off_ns / 1_000_000)),
    ];
    let followers = status.peers.iter().map(|follower| {
        let Follower { id, matched, in_flight, sending } = follower;
        let sending = if *sending == "replicate" { String::new() } else { format!(" ({sending})") };
        format!("{} at {matched}, {in_flight} in flight{sending}", standings.called(*id))
    });
    MemberDump { member, rows, followers: followers.collect() }
}

/// Describes each client: first those that are waiting, longest first, then the idle ones, most recently active first.
fn clients(
    now_ns: u64,
    records: &[Record],
    calls: &BTreeMap<u64, Call>,
    names: &Recorder,
) -> Vec<String> {
    let mut latest: BTreeMap<u64, &Record> = BTreeMap::new();
    for record in records.iter().filter(|record| record.request.op().is_operation()) {
        latest.insert(record.process, record);
    }
    let mut clients: Vec<(bool, u64, String)> = Vec::new();
    for (process, record) in latest {
        let (who, what) = (display::who(process), display::request(&record.request));
        let ended_ns = calls.get(&record.id).map_or(0, |call| call.ended_ns);
        if ended_ns == 0 {
            let since = display::duration(now_ns - record.call_ns);
            let line = format!("{who:<5} waits {since:>7} for {}: {what}", names.receiver(record));
            clients.push((false, record.call_ns, line));
        } else if record.outcome != Outcome::Unknown {
            let since = display::duration(now_ns - ended_ns);
            let line = format!("{who:<5} idle  {since:>7} after {what}");
            clients.push((true, now_ns - ended_ns, line));
        }
    }
    clients.sort();
    clients.into_iter().map(|(_, _, line)| line).collect()
}

#[cfg(test)]
mod tests {
    use mettle_checker::history::{PutRequest, PutResponse, Request, Response, RpcError};

    use super::*;

    #[test]
    fn clients_are_sorted_by_wait_and_ended_processes_are_omitted() {
        let put = |key: &str| Request::Put(PutRequest { key: key.into(), ..PutRequest::default() });
        let done = Response::Put(PutResponse::default());
        let lost = RpcError { code: "Unavailable".to_owned(), message: String::new() };
        let records = [
            Record::called(0, 1, 1, 1_000_000, put("a")).ok(2_000_000, done),
            Record::called(1, 2, 1, 5_000_000, put("b")),
            Record::called(2, 3, 2, 3_000_000, put("c")),
            Record::called(3, 4, 2, 3_000_000, put("d")).unknown(lost),
        ];
        let ended = |ended_ns| Call { ended_ns, ..Call::default() };
        let calls = [(0, ended(2_000_000)), (3, ended(4_000_000))].into();
        let expected = [
            "c3    waits    7 ms for m2: put c=\"\"",
            "c2    waits    5 ms for m1: put b=\"\"",
            "c1    idle     8 ms after put a=\"\"",
        ];
        assert_eq!(clients(10_000_000, &records, &calls, &Recorder::default()), expected);
    }
}
