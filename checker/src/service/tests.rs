//! Tests each availability check with a passing and a failing run, and pins its violation message.

mod after_faults;
mod leaders;

use std::ops::Range;

use expect_test::{Expect, expect};

use super::*;
use crate::history::{
    Header, KeyValue, OnStream, PutRequest, PutResponse, RangeRequest, RangeResponse, Request,
    Response, RpcError,
};

const MS: u64 = 1_000_000;

fn settings() -> ServiceSettings {
    ServiceSettings {
        latency_ns: 1_000 * MS,
        usual_ns: 250 * MS,
        mib_ns: 100 * MS,
        recovery_ns: 5_000 * MS,
        silence_ns: 6_000 * MS,
        pending_ns: 1_000 * MS,
        changes_per_fault: 2,
        change_every_ns: 2_000 * MS,
        has_waiting_room: true,
    }
}

fn check_three_voters(run: &Run<'_>) -> Availability {
    check(run, &[(0, vec![1, 2, 3])], None)
}

/// A builder for a 60 s run of three members.
#[derive(Default)]
struct RunBuilder {
    records: Vec<Record>,
    calls: BTreeMap<u64, Call>,
    faults: Vec<Exemption>,
    leaders: Vec<LeaderChange>,
    candidacies: Option<Vec<Candidacy>>,
}

impl RunBuilder {
    fn put(&mut self, member: u64, from_ms: u64) -> (u64, Record) {
        let id = self.records.len() as u64;
        let put = PutRequest { key: "a".into(), value: "1".into(), ..PutRequest::default() };
        (id, Record::called(id, id, member, from_ms * MS, Request::Put(put)))
    }

    fn ended(&mut self, id: u64, record: Record, to_ms: u64) {
        let call = Call { deadline_ns: 2_000 * MS, ended_ns: to_ms * MS, cancelled: false };
        self.calls.insert(id, call);
        self.records.push(record);
    }

    /// Adds an acknowledged put.
    fn ok(&mut self, member: u64, from_ms: u64, to_ms: u64) {
        let (id, record) = self.put(member, from_ms);
        let header = Some(Header { revision: 2 + id as i64, ..Header::default() });
        let answer = Response::Put(PutResponse { header, ..PutResponse::default() });
        self.ended(id, record.ok(to_ms * MS, answer), to_ms);
    }

    /// Adds a put with an unknown outcome.
    fn lost(&mut self, member: u64, from_ms: u64, to_ms: u64) {
        let (id, record) = self.put(member, from_ms);
        let (code, message) = ("Unavailable".to_owned(), "server stopped".to_owned());
        self.ended(id, record.unknown(RpcError { code, message }), to_ms);
    }

    /// Adds a put that is rejected after 1 ms.
    fn refused(&mut self, member: u64, at_ms: u64, message: &str) {
        self.refused_after(member, at_ms, 1, message);
    }

    /// Adds a range on m2 whose response carries `mib` MiB.
    fn large(&mut self, mib: usize, from_ms: u64, to_ms: u64) {
        let id = self.records.len() as u64;
        let range = Request::Range(RangeRequest { key: "a".into(), ..Default::default() });
        let kv =
            KeyValue { key: "a".into(), value: vec![0; mib << 20].into(), ..Default::default() };
        let answer = RangeResponse { kvs: vec![kv], ..RangeResponse::default() };
        let record = Record::called(id, id, 2, from_ms * MS, range);
        self.ended(id, record.ok(to_ms * MS, Response::Range(answer)), to_ms);
    }

    fn refused_after(&mut self, member: u64, at_ms: u64, took_ms: u64, message: &str) {
        let (id, record) = self.put(member, at_ms);
        let (code, message) = ("InvalidArgument".to_owned(), message.to_owned());
        let refused = record.failed((at_ms + took_ms) * MS, RpcError { code, message });
        self.ended(id, refused, at_ms + took_ms);
    }

    /// Adds a serializable read.
    fn read(&mut self, member: u64, at_ms: u64, revision: i64) {
        let id = self.records.len() as u64;
        let range = RangeRequest { key: "a".into(), serializable: true, ..Default::default() };
        let header = Some(Header { revision, ..Header::default() });
        let answer = Response::Range(RangeResponse { header, ..RangeResponse::default() });
        let record = Record::called(id, id, member, at_ms * MS, Request::Range(range));
        self.records.push(record.ok(at_ms * MS + 1, answer));
    }

    fn stream_over(&mut self, member: u64, at_ms: u64, error: Option<&str>) {
        let id = self.records.len() as u64;
        let on = OnStream { id, process: 9, member, at_ns: at_ms * MS, stream: id };
        let error = error.map(|message| RpcError {
            code: "Unavailable".to_owned(),
            message: message.to_owned(),
        });
        self.records.push(Record::watch_end(on, error));
    }

    fn fault(&mut self, what: &str, group: &[u64], rest: &[u64], held_ms: Range<u64>) {
        let impact = match what.split([' ', '_']).next() {
            Some("move") => Impact::Transfer,
            Some("slow") => Impact::Slowdown,
            Some("reset") => Impact::Reset,
            _ => Impact::Outage,
        };
        self.faults.push(Exemption {
            scope: Scope::links(group.to_vec(), rest.to_vec()),
            interval: held_ms.start * MS..held_ms.end * MS,
            cause: Cause { what: what.to_owned(), impact, fault: None },
        });
    }

    fn fault_of_clients(&mut self, scope: Scope, held_ms: Range<u64>) {
        self.fault("client fault", &[], &[], held_ms);
        self.faults.last_mut().expect("the fault was just added").scope = scope;
    }

    fn leader(&mut self, member: u64, at_ms: u64) {
        let term = 2 + self.leaders.len() as u64;
        self.leaders.push(LeaderChange { at_ns: at_ms * MS, member, term });
    }

    fn checks(&self) -> Vec<ServiceCheck> {
        check_three_voters(&Run {
            records: &self.records,
            calls: &self.calls,
            members: 3,
            exemptions: &self.faults,
            leaders: &self.leaders,
            candidacies: self.candidacies.as_deref(),
            end_ns: 60_000 * MS,
            settings: settings(),
        })
        .checks
    }

    /// Returns the names of the violated checks.
    fn broken(&self) -> Vec<&'static str> {
        let checks = self.checks().into_iter();
        checks.filter(|check| check.finding.is_some()).map(|check| check.name).collect()
    }

    /// Asserts that `name` is the only violated check, and that its message matches.
    fn assert_violation(&self, name: &str, sentence: &Expect) {
        assert_eq!(self.broken(), [name]);
        let checks = self.checks();
        let check = checks.iter().find(|check| check.name == name).expect("the check exists");
        let finding = check.finding.as_ref().expect("the check is violated");
        sentence.assert_eq(&finding.reason);
        assert!(check.examined > 0, "{name} examined nothing");
    }
}

/// Returns a fault-free run with one put per second.
fn healthy_run() -> RunBuilder {
    let mut run = RunBuilder::default();
    run.leader(1, 1_200);
    for second in 2..58 {
        run.ok(1 + second % 3, second * 1_000, second * 1_000 + 12);
    }
    run
}

#[test]
fn healthy_run_passes_without_being_vacuous() {
    let run = healthy_run();
    assert_eq!(run.broken(), [""; 0]);
    let checks = run.checks();
    let examined = checks.iter().filter(|check| check.examined > 0).map(|check| check.name);
    let examined: Vec<&str> = examined.collect();
    assert_eq!(examined, [ANSWERED, LATENCY, THROUGHPUT, LEADER, RECOVERY]);
}

#[test]
fn an_indirect_client_gets_time_to_leave_each_failed_member() {
    for (at_ms, broken) in [(17_000, &[][..]), (18_000, &[ANSWERED])] {
        let mut run = healthy_run();
        run.fault("pause of m3", &[3], &[], 10_000..40_000);
        run.lost(0, at_ms, at_ms + 10);
        assert_eq!(run.broken(), broken);
        run.fault_of_clients(Scope::Clients(vec![0]), 16_000..19_000);
        assert_eq!(run.broken(), [""; 0]);
        run.lost(1, at_ms, at_ms + 10);
        assert_eq!(run.broken(), [ANSWERED]);
    }
}

#[test]
fn missing_response_needs_a_fault() {
    let mut run = healthy_run();
    run.lost(2, 20_500, 22_500);
    run.assert_violation(ANSWERED, &expect![[r#"put a=1 by c56 on m2, called at 20.500000 s, failed with "server stopped" (Unavailable), 20 s after the run started, with all members healthy: no injected fault explains this"#]]);
    run.calls.get_mut(&56).expect("the call").cancelled = true;
    assert_eq!(run.broken(), [""; 0], "the client canceled the call");
    run.calls.get_mut(&56).expect("the call").cancelled = false;
    run.fault("kill of m2", &[2], &[], 20_600..21_000);
    assert_eq!(run.broken(), [""; 0], "the member was killed during the call");
}

#[test]
fn fault_exempts_only_affected_members() {
    let mut run = healthy_run();
    run.fault("kill of m2", &[2], &[], 20_000..40_000);
    run.lost(2, 30_000, 32_000);
    assert_eq!(run.broken(), [""; 0]);
    run.lost(3, 30_000, 32_000);
    run.assert_violation(ANSWERED, &expect![[r#"put a=1 by c57 on m3, called at 30.000000 s, failed with "server stopped" (Unavailable), 10 s after the kill of m2 began, with m1 and m3 healthy: no injected fault explains this"#]]);
}

#[test]
fn partition_leaves_the_majority_healthy() {
    let mut run = healthy_run();
    run.fault("partition of m1 | m2 m3", &[1], &[2, 3], 20_000..40_000);
    run.lost(1, 30_000, 32_000);
    assert_eq!(run.broken(), [""; 0]);
    run.lost(2, 30_000, 32_000);
    assert_eq!(run.broken(), [ANSWERED]);
}

/// A slow leader keeps its leadership, so the whole cluster is exempt.
#[test]
fn slow_leader_exempts_all_members() {
    let slow = |member: u64| {
        let mut run = healthy_run();
        let rest: Vec<u64> = (1..=3).filter(|other| *other != member).collect();
        run.fault("slow link", &[member], &rest, 20_000..40_000);
        run.lost(3, 30_000, 32_000);
        run.broken()
    };
    assert_eq!(slow(1), [""; 0], "the slow member is the leader");
    assert_eq!(slow(2), [ANSWERED], "leader m1 has a healthy quorum with m3");
}

/// m2 still receives heartbeats from the slow leader m1, so it does not vote for m3.
#[test]
fn a_slow_leader_stays_while_cuts_leave_it_a_quorum() {
    let cut = |group: &[u64], rest: &[u64]| {
        let mut run = healthy_run();
        run.fault("slow link", &[1], &[2, 3], 20_000..40_000);
        run.fault("cut", group, rest, 21_000..40_000);
        run.lost(2, 30_000, 32_000);
        run.broken()
    };
    assert_eq!(cut(&[3], &[1]), [""; 0], "m1 still has a quorum with m2");
    assert_eq!(cut(&[1], &[3]), [""; 0], "m1 still has a quorum with m2");
    assert_eq!(cut(&[2, 3], &[1]), [ANSWERED], "m1 receives from no peer");
    assert_eq!(cut(&[1], &[1, 2, 3]), [ANSWERED], "m1 is isolated");
    assert_eq!(cut(&[1], &[]), [ANSWERED], "m1 is down");
}

#[test]
fn a_quorum_with_the_leader_must_serve_while_one_link_is_cut() {
    let mut run = healthy_run();
    // m1 and m3 are a quorum, and so are m2 and m3.
    run.fault("one way cut of m1 -> m2", &[1], &[2], 20_000..40_000);
    run.lost(1, 30_000, 32_000);
    run.lost(3, 30_000, 32_000);
    assert_eq!(run.broken(), [ANSWERED]);
    run.faults.clear();
    run.fault("isolation of all members", &[1, 2, 3], &[1, 2, 3], 20_000..40_000);
    assert_eq!(run.broken(), [""; 0]);
}

#[test]
fn late_response_needs_a_fault() {
    let mut run = healthy_run();
    run.ok(2, 20_500, 21_600);
    run.assert_violation(LATENCY, &expect!["put a=1 by c56 on m2, called at 20.500000 s, returned after 1.1 s, 20 s after the run started, with all members healthy; the latency limit is 1 s"]);
}

#[test]
fn latency_limit_grows_with_response_size() {
    let read = |mib: usize| {
        let mut run = healthy_run();
        run.large(mib, 20_500, 21_900);
        run.broken()
    };
    assert_eq!(read(5), [""; 0], "1.4 s is within the limit of 1.5 s");
    assert_eq!(read(3), [LATENCY], "1.4 s exceeds the limit of 1.3 s");
}

#[test]
fn late_rejection_needs_a_fault() {
    let mut run = healthy_run();
    run.refused_after(2, 20_500, 900, "etcdserver: key is not provided");
    assert_eq!(run.broken(), [""; 0]);
    run.refused_after(2, 20_500, 1_100, "etcdserver: key is not provided");
    run.assert_violation(LATENCY, &expect!["put a=1 by c57 on m2, called at 20.500000 s, was rejected after 1.1 s, 20 s after the run started, with all members healthy; the latency limit is 1 s"]);
}

#[test]
fn client_fault_exempts_only_targeted_calls() {
    let with = |tell: &dyn Fn(&mut RunBuilder)| {
        let mut run = healthy_run();
        run.fault_of_clients(Scope::Calls(vec![2]), 20_000..40_000);
        tell(&mut run);
        run.broken()
    };
    assert_eq!(with(&|run| run.lost(2, 30_000, 32_000)), [""; 0]);
    assert_eq!(with(&|run| run.lost(2, 43_000, 45_000)), [""; 0], "clients are reconnecting");
    assert_eq!(with(&|run| run.lost(2, 46_000, 48_000)), [ANSWERED], "the fault ended long ago");
    assert_eq!(with(&|run| run.lost(3, 30_000, 32_000)), [ANSWERED], "m3 is not targeted");
    assert_eq!(with(&|run| run.leader(3, 30_000)), [LEADER], "members are unaffected");
    assert_eq!(with(&|run| run.stream_over(2, 30_000, Some("broken"))), [STREAM]);
}

#[test]
fn stream_fault_exempts_streams_but_not_calls() {
    for (scope, calls) in
        [(Scope::Streams(vec![2]), &[ANSWERED][..]), (Scope::Clients(vec![2]), &[])]
    {
        let mut run = healthy_run();
        run.fault_of_clients(scope, 20_000..40_000);
        run.stream_over(2, 30_000, Some("broken"));
        assert_eq!(run.broken(), [""; 0]);
        run.lost(2, 30_000, 32_000);
        assert_eq!(run.broken(), calls);
    }
}

#[test]
fn client_fault_allows_no_extra_election() {
    let mut run = healthy_run();
    run.fault("kill of m1", &[1], &[], 29_000..29_500);
    run.fault_of_clients(Scope::Clients(vec![1, 2, 3]), 28_000..33_000);
    run.leader(2, 30_000);
    run.leader(3, 31_000);
    assert_eq!(run.broken(), [""; 0]);
    run.leader(2, 32_000);
    assert_eq!(run.broken(), [ELECTIONS]);
}

#[test]
fn most_calls_must_meet_the_typical_latency() {
    let mut run = healthy_run();
    for second in 10..20 {
        run.ok(1, second * 1_000 + 100, second * 1_000 + 500);
    }
    run.assert_violation(
        THROUGHPUT,
        &expect![
            "only 53 of 63 calls in fault-free periods completed within 250 ms; at least 90% must"
        ],
    );
}

#[test]
fn typical_latency_grows_with_response_size() {
    let read = |mib: usize| {
        let mut run = healthy_run();
        (10..20).for_each(|second| run.large(mib, second * 1_000 + 100, second * 1_000 + 500));
        run.broken()
    };
    assert_eq!(read(2), [""; 0], "400 ms is within the limit of 450 ms");
    assert_eq!(read(1), [THROUGHPUT], "400 ms exceeds the limit of 350 ms");
}

#[test]
fn a_stream_ends_by_its_client_or_for_a_cause() {
    let mut run = healthy_run();
    run.stream_over(2, 20_500, None);
    run.fault("kill of m3", &[3], &[], 40_000..41_000);
    run.stream_over(3, 40_001, Some("broken"));
    assert_eq!(run.broken(), [""; 0]);
    run.fault("power_loss of m2", &[2], &[], 45_000..46_000);
    run.stream_over(2, 51_500, Some("connection reset"));
    assert_eq!(run.broken(), [""; 0], "a client may be slow to detect a dead member");
    run.stream_over(2, 20_500, Some("server stopped"));
    run.assert_violation(STREAM, &expect![[r#"the watch stream of c9 on m2 closed at 20.500000 s with "server stopped" (Unavailable), 20 s after the run started, with all members healthy: no injected fault explains this"#]]);
}

#[test]
fn healthy_member_is_not_stale() {
    let mut run = healthy_run();
    // The put at second s produced revision s.
    run.read(2, 20_500, 19);
    assert_eq!(run.broken(), [""; 0]);
    let mut quiet = healthy_run();
    let id = quiet.records.len() as u64;
    quiet.records.push(Record::quiesced(id, 57_500 * MS, 59_900 * MS));
    quiet.read(3, 59_500, 56);
    assert_eq!(quiet.broken(), [STALE], "too near the end for a steady window");
    run.read(2, 20_500, 18);
    run.assert_violation(STALE, &expect!["serializable get a by c57 on m2, called at 20.500000 s, returned stale revision 18, 1.4 s after put a=1 by c17 was acknowledged at revision 19, 20 s after the run started, with all members healthy"]);
}

#[test]
fn a_cache_need_follow_only_the_keys_that_are_read() {
    let mut run = healthy_run();
    run.read(0, 20_500, 18);
    assert_eq!(run.broken(), [STALE]);
    let Request::Range(read) = &mut run.records.last_mut().unwrap().request else {
        panic!("not a read")
    };
    read.key = "idle".into();
    assert_eq!(run.broken(), [""; 0]);
}

#[test]
fn response_carries_the_leader_term() {
    let answered_in = |raft_term| {
        let mut run = healthy_run();
        let (id, record) = run.put(2, 20_500);
        let header = Some(Header { revision: 99, raft_term, ..Header::default() });
        let answer = Response::Put(PutResponse { header, ..PutResponse::default() });
        run.ended(id, record.ok(20_512 * MS, answer), 20_512);
        run
    };
    assert_eq!(answered_in(0).broken(), [""; 0], "no term was recorded");
    assert_eq!(answered_in(2).broken(), [""; 0]);
    assert_eq!(answered_in(3).broken(), [""; 0], "the next election has begun");
    answered_in(1).assert_violation(TERM, &expect!["put a=1 by c56 on m2, called at 20.500000 s, returned term 1, but m1 has been leader of term 2 since 1.200000 s"]);
}

#[test]
fn partitioned_member_serves_serializable_reads() {
    let refused = |run: &mut RunBuilder, member| {
        let id = run.records.len() as u64;
        let range = RangeRequest { key: "a".into(), serializable: true, ..Default::default() };
        let record = Record::called(id, id, member, 30_500 * MS, Request::Range(range));
        let (code, message) = ("Unavailable".to_owned(), "etcdserver: no leader".to_owned());
        let refused = record.failed(30_501 * MS, RpcError { code, message });
        run.ended(id, refused, 30_501);
    };
    let mut run = healthy_run();
    run.fault("partition of m2", &[2], &[1, 3], 30_000..40_000);
    run.read(2, 30_400, 20);
    assert_eq!(run.broken(), [""; 0]);
    refused(&mut run, 2);
    run.assert_violation(LOCAL, &expect![[r#"serializable get a by c57 on m2, called at 30.500000 s, failed with "etcdserver: no leader" (Unavailable), 500 ms after m2 was partitioned from its peers: a serializable read needs no quorum"#]]);
    run.fault("kill of m2", &[2], &[], 30_100..30_200);
    assert_eq!(run.broken(), [""; 0], "m2 restarted and may have no state");
}

#[test]
fn too_many_requests_needs_many_requests() {
    let broken = |unknown: u64| {
        let mut run = healthy_run();
        run.fault("kill of m2", &[2], &[], 20_100..20_900);
        for _ in 0..unknown {
            run.lost(2, 20_200, 20_300);
        }
        run.refused(2, 20_500, "etcdserver: too many requests");
        run.broken().contains(&PENDING)
    };
    assert!(broken(0) && broken(10));
    assert!(!broken(40), "abandoned writes may still be queued");
}

#[test]
fn the_exempt_share_counts_the_start_the_fault_and_the_recovery() {
    let share = |exemptions: &[Exemption]| {
        let (calls, leaders) = (&BTreeMap::new(), &[LeaderChange { at_ns: 0, member: 1, term: 2 }]);
        let (end_ns, settings) = (100_000 * MS, settings());
        check_three_voters(&Run {
            records: &[],
            calls,
            members: 3,
            exemptions,
            leaders,
            candidacies: None,
            end_ns,
            settings,
        })
        .exempt_permille
    };
    assert_eq!(share(&[]), 50, "the first five seconds");
    let kill = |members| {
        Exemption::of_members(members, 20_000 * MS..55_000 * MS, "kill".into(), Impact::Outage)
    };
    assert_eq!(share(&[kill(vec![1, 2])]), 450, "no quorum for 35 s, and 5 s to recover");
    assert_eq!(share(&[kill(vec![2])]), 250, "5 s at each of three edges, and one member for 30 s");
}
