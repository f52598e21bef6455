//! Each rule with a run that keeps it and one that breaks it, and the sentence that says so.

use std::ops::Range;

use expect_test::{Expect, expect};

use super::*;
use crate::history::{
    ErrorAnswer, Header, KeyValue, OnStream, PutRequest, PutResponse, RangeRequest, RangeResponse,
    Request, Response,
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

/// A run of three members and 60 s.
#[derive(Default)]
struct Told {
    records: Vec<Record>,
    calls: BTreeMap<u64, Call>,
    faults: Vec<FaultSpan>,
    leaders: Vec<LeaderChange>,
    candidacies: Option<Vec<Candidacy>>,
}

impl Told {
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

    /// A put that was acknowledged.
    fn ok(&mut self, member: u64, from_ms: u64, to_ms: u64) {
        let (id, record) = self.put(member, from_ms);
        let header = Some(Header { revision: 2 + id as i64, ..Header::default() });
        let answer = Response::Put(PutResponse { header, ..PutResponse::default() });
        self.ended(id, record.ok(to_ms * MS, answer), to_ms);
    }

    /// A put of unknown outcome.
    fn lost(&mut self, member: u64, from_ms: u64, to_ms: u64) {
        let (id, record) = self.put(member, from_ms);
        let (code, message) = ("Unavailable".to_owned(), "server stopped".to_owned());
        self.ended(id, record.unknown(ErrorAnswer { code, message }), to_ms);
    }

    /// A put that was refused at once.
    fn refused(&mut self, member: u64, at_ms: u64, message: &str) {
        self.refused_after(member, at_ms, 1, message);
    }

    /// A range at m2 whose answer carries so many MiB.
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
        let refused = record.failed((at_ms + took_ms) * MS, ErrorAnswer { code, message });
        self.ended(id, refused, at_ms + took_ms);
    }

    /// A serializable read.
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
        let error = error.map(|message| ErrorAnswer {
            code: "Unavailable".to_owned(),
            message: message.to_owned(),
        });
        self.records.push(Record::watch_end(on, error));
    }

    fn fault(&mut self, what: &str, group: &[u64], rest: &[u64], held_ms: Range<u64>) {
        self.faults.push(FaultSpan {
            what: what.to_owned(),
            group: group.to_vec(),
            rest: rest.to_vec(),
            strikes: Strikes::Members,
            degrades: what.starts_with("slow") || what.starts_with("move_leader"),
            breaks: what.starts_with("reset"),
            hands_over: what.starts_with("move_leader"),
            start_ns: held_ms.start * MS,
            end_ns: held_ms.end * MS,
        });
    }

    fn fault_of_clients(&mut self, strikes: Strikes, group: &[u64], held_ms: Range<u64>) {
        self.fault("trouble of clients", group, &[], held_ms);
        self.faults.last_mut().expect("it was added").strikes = strikes;
    }

    fn leader(&mut self, member: u64, at_ms: u64) {
        let term = 2 + self.leaders.len() as u64;
        self.leaders.push(LeaderChange { at_ns: at_ms * MS, member, term });
    }

    fn judged(&self) -> Vec<ServiceCheck> {
        service(&ServedRun {
            records: &self.records,
            calls: &self.calls,
            members: 3,
            faults: &self.faults,
            leaders: &self.leaders,
            candidacies: self.candidacies.as_deref(),
            end_ns: 60_000 * MS,
            settings: settings(),
        })
    }

    /// The rules that are broken.
    fn broken(&self) -> Vec<&'static str> {
        let judged = self.judged().into_iter();
        judged.filter(|check| check.finding.is_some()).map(|check| check.name).collect()
    }

    /// One rule alone is broken, and says so.
    fn says(&self, name: &str, sentence: &Expect) {
        assert_eq!(self.broken(), [name]);
        let judged = self.judged();
        let check = judged.iter().find(|check| check.name == name).expect("the rule is there");
        let finding = check.finding.as_ref().expect("it is broken");
        sentence.assert_eq(&finding.reason);
        assert!(check.examined > 0, "{name} looked at nothing");
    }
}

/// A run in which nothing happens to the service.
fn calm() -> Told {
    let mut told = Told::default();
    told.leader(1, 1_200);
    for second in 2..58 {
        told.ok(1 + second % 3, second * 1_000, second * 1_000 + 12);
    }
    told
}

#[test]
fn a_calm_run_keeps_every_rule_and_most_look_at_something() {
    let told = calm();
    assert_eq!(told.broken(), [""; 0]);
    let judged = told.judged();
    let examined = judged.iter().filter(|check| check.examined > 0).map(|check| check.name);
    let examined: Vec<&str> = examined.collect();
    assert_eq!(examined, [ANSWERED, LATENCY, THROUGHPUT, LEADER, RECOVERY]);
}

#[test]
fn an_operation_without_an_answer_needs_a_cause() {
    let mut told = calm();
    told.lost(2, 20_500, 22_500);
    told.says(ANSWERED, &expect![[r#"put a=1 by c56 at m2, called at 20.500000 s, ended with "server stopped" (Unavailable), 20 s after the start, with every member able to serve: nothing that was injected explains that"#]]);
    told.calls.get_mut(&56).expect("the call").cancelled = true;
    assert_eq!(told.broken(), [""; 0], "the client left by itself");
    told.calls.get_mut(&56).expect("the call").cancelled = false;
    told.fault("kill of m2", &[2], &[], 20_600..21_000);
    assert_eq!(told.broken(), [""; 0], "the member was killed meanwhile");
}

#[test]
fn a_fault_excuses_those_whom_it_strikes() {
    let mut told = calm();
    told.fault("kill of m2", &[2], &[], 20_000..40_000);
    told.lost(2, 30_000, 32_000);
    assert_eq!(told.broken(), [""; 0]);
    told.lost(3, 30_000, 32_000);
    told.says(ANSWERED, &expect![[r#"put a=1 by c57 at m3, called at 30.000000 s, ended with "server stopped" (Unavailable), 10 s after the kill of m2 began, with m1 and m3 able to serve: nothing that was injected explains that"#]]);
}

#[test]
fn a_partition_leaves_the_majority_able() {
    let mut told = calm();
    told.fault("partition of m1 | m2 m3", &[1], &[2, 3], 20_000..40_000);
    told.lost(1, 30_000, 32_000);
    assert_eq!(told.broken(), [""; 0]);
    told.lost(2, 30_000, 32_000);
    assert_eq!(told.broken(), [ANSWERED]);
}

/// Nothing takes the lead from a leader that is slow.
#[test]
fn a_slow_leader_makes_all_slow() {
    let slow = |member: u64| {
        let mut told = calm();
        let rest: Vec<u64> = (1..=3).filter(|other| *other != member).collect();
        told.fault("slow link", &[member], &rest, 20_000..40_000);
        told.lost(3, 30_000, 32_000);
        told.broken()
    };
    assert_eq!(slow(1), [""; 0], "m1 leads");
    assert_eq!(slow(2), [ANSWERED], "m1 leads and has m3");
}

/// m2 still hears the slow leader m1, and so gives m3 no vote.
#[test]
fn a_slow_leader_stays_while_cuts_leave_it_a_quorum() {
    let cut = |group: &[u64], rest: &[u64]| {
        let mut told = calm();
        told.fault("slow link", &[1], &[2, 3], 20_000..40_000);
        told.fault("cut", group, rest, 21_000..40_000);
        told.lost(2, 30_000, 32_000);
        told.broken()
    };
    assert_eq!(cut(&[3], &[1]), [""; 0], "m1 has m2");
    assert_eq!(cut(&[1], &[3]), [""; 0], "m1 has m2");
    assert_eq!(cut(&[2, 3], &[1]), [ANSWERED], "m1 hears nobody");
    assert_eq!(cut(&[1], &[1, 2, 3]), [ANSWERED], "m1 is isolated");
    assert_eq!(cut(&[1], &[]), [ANSWERED], "m1 is down");
}

#[test]
fn without_one_largest_quorum_nobody_has_to_serve() {
    let mut told = calm();
    // m1 and m3 are a quorum, and so are m2 and m3.
    told.fault("one way cut of m1 -> m2", &[1], &[2], 20_000..40_000);
    told.lost(1, 30_000, 32_000);
    told.lost(3, 30_000, 32_000);
    assert_eq!(told.broken(), [""; 0]);
    told.faults.clear();
    told.fault("isolation of everybody", &[1, 2, 3], &[1, 2, 3], 20_000..40_000);
    assert_eq!(told.broken(), [""; 0]);
}

#[test]
fn an_answer_needs_a_cause_to_be_late() {
    let mut told = calm();
    told.ok(2, 20_500, 21_600);
    told.says(LATENCY, &expect!["put a=1 by c56 at m2, called at 20.500000 s, was answered after 1.1 s, 20 s after the start, with every member able to serve; the bound is 1 s"]);
}

#[test]
fn a_large_answer_may_take_its_time_on_the_way() {
    let read = |mib: usize| {
        let mut told = calm();
        told.large(mib, 20_500, 21_900);
        told.broken()
    };
    assert_eq!(read(5), [""; 0], "1.4 s with a bound of 1.5 s");
    assert_eq!(read(3), [LATENCY], "the bound is 1.3 s");
}

#[test]
fn a_refusal_needs_a_cause_to_be_late() {
    let mut told = calm();
    told.refused_after(2, 20_500, 900, "etcdserver: key is not provided");
    assert_eq!(told.broken(), [""; 0]);
    told.refused_after(2, 20_500, 1_100, "etcdserver: key is not provided");
    told.says(LATENCY, &expect!["put a=1 by c57 at m2, called at 20.500000 s, was refused after 1.1 s, 20 s after the start, with every member able to serve; the bound is 1 s"]);
}

#[test]
fn a_fault_of_clients_excuses_the_calls_that_it_strikes_and_nothing_else() {
    let with = |tell: &dyn Fn(&mut Told)| {
        let mut told = calm();
        told.fault_of_clients(Strikes::Calls, &[2], 20_000..40_000);
        tell(&mut told);
        told.broken()
    };
    assert_eq!(with(&|told| told.lost(2, 30_000, 32_000)), [""; 0]);
    assert_eq!(with(&|told| told.lost(2, 43_000, 45_000)), [""; 0], "connections settle");
    assert_eq!(with(&|told| told.lost(2, 46_000, 48_000)), [ANSWERED], "it is long over");
    assert_eq!(with(&|told| told.lost(3, 30_000, 32_000)), [ANSWERED], "a client at m3");
    assert_eq!(with(&|told| told.leader(3, 30_000)), [LEADER], "members do not feel it");
    assert_eq!(with(&|told| told.stream_over(2, 30_000, Some("broken"))), [STREAM]);
}

#[test]
fn a_fault_of_watching_clients_excuses_their_streams_and_no_call() {
    for strikes in [Strikes::Streams, Strikes::Clients] {
        let mut told = calm();
        told.fault_of_clients(strikes, &[2], 20_000..40_000);
        told.stream_over(2, 30_000, Some("broken"));
        assert_eq!(told.broken(), [""; 0]);
        told.lost(2, 30_000, 32_000);
        let calls: &[&str] = if strikes == Strikes::Streams { &[ANSWERED] } else { &[] };
        assert_eq!(told.broken(), calls);
    }
}

#[test]
fn a_fault_of_clients_grants_no_election() {
    let mut told = calm();
    told.fault("kill of m1", &[1], &[], 29_000..29_500);
    told.fault_of_clients(Strikes::Clients, &[1, 2, 3], 28_000..33_000);
    told.leader(2, 30_000);
    told.leader(3, 31_000);
    assert_eq!(told.broken(), [""; 0]);
    told.leader(2, 32_000);
    assert_eq!(told.broken(), [ELECTIONS]);
}

#[test]
fn most_answers_come_in_the_usual_time() {
    let mut told = calm();
    for second in 10..20 {
        told.ok(1, second * 1_000 + 100, second * 1_000 + 500);
    }
    told.says(THROUGHPUT, &expect!["of 63 calls in times without a fault 53 were answered within 250 ms; nine of ten have to be"]);
}

#[test]
fn the_usual_time_grows_with_the_answer() {
    let read = |mib: usize| {
        let mut told = calm();
        (10..20).for_each(|second| told.large(mib, second * 1_000 + 100, second * 1_000 + 500));
        told.broken()
    };
    assert_eq!(read(2), [""; 0], "400 ms, and 450 ms are usual");
    assert_eq!(read(1), [THROUGHPUT], "350 ms are usual");
}

#[test]
fn a_refusal_that_a_request_earns_does_not_show_that_no_write_succeeds() {
    let mut told = Told::default();
    told.leader(1, 1_000);
    told.refused(1, 2_000, "etcdserver: key is not provided");
    assert!(!told.broken().contains(&RECOVERY), "{:?}", told.broken());
    let mut told = Told::default();
    told.leader(1, 1_000);
    told.lost(1, 2_000, 4_000);
    assert!(told.broken().contains(&RECOVERY), "{:?}", told.broken());
}

#[test]
fn a_refusal_that_a_request_earns_does_not_slow_the_service() {
    let mut told = calm();
    for second in 10..20 {
        told.refused(1, second * 1_000 + 100, "etcdserver: key is not provided");
    }
    assert_eq!(told.broken(), [""; 0]);
}

#[test]
fn a_stream_ends_by_its_client_or_for_a_cause() {
    let mut told = calm();
    told.stream_over(2, 20_500, None);
    told.fault("kill of m3", &[3], &[], 40_000..41_000);
    told.stream_over(3, 40_001, Some("broken"));
    assert_eq!(told.broken(), [""; 0]);
    told.fault("power_loss of m2", &[2], &[], 45_000..46_000);
    told.stream_over(2, 51_500, Some("connection reset"));
    assert_eq!(told.broken(), [""; 0], "a client may hear late that nobody is there");
    told.stream_over(2, 20_500, Some("server stopped"));
    told.says(STREAM, &expect![[r#"the watch stream of c9 at m2 ended at 20.500000 s with "server stopped" (Unavailable), 20 s after the start, with every member able to serve: nothing that was injected explains that"#]]);
}

#[test]
fn a_leader_needs_a_cause() {
    let mut told = calm();
    told.leader(2, 30_000);
    told.says(LEADER, &expect!["m2 became leader of term 3 at 30.000000 s, 30 s after the start, with every member able to serve: though m1 led, and a quorum with it had been able to serve all the while"]);
    told.fault("kill of m1", &[1], &[], 29_000..29_500);
    assert_eq!(told.broken(), [""; 0]);
}

/// A member that comes back with a higher term unseats a healthy leader, unless it asks first whether
/// it would win.
#[test]
fn a_follower_that_was_cut_off_costs_no_leader_its_office() {
    let mut told = calm();
    told.fault("isolate of m3", &[3], &[1, 2], 20_000..30_000);
    told.leader(2, 30_200);
    told.says(LEADER, &expect!["m2 became leader of term 3 at 30.200000 s, 200 ms after the isolate of m3 was over, with every member able to serve: though m1 led, and a quorum with it had been able to serve all the while"]);
    told.fault("pause of m1", &[1], &[], 28_000..29_000);
    assert_eq!(told.broken(), [""; 0], "the leader was struck as well");
}

/// It may have been a candidate when it was struck, and the later term is on its disk.
#[test]
fn a_leader_gives_way_to_a_term_that_is_older_than_its_office() {
    let mut told = calm();
    told.fault("pause of m1", &[1], &[], 19_000..19_950);
    told.fault("kill of m3", &[3], &[], 19_900..30_000);
    told.leader(1, 20_000);
    told.leader(1, 30_200);
    assert_eq!(told.broken(), [""; 0]);
    told.leader(1, 50_000);
    assert_eq!(told.broken(), [LEADER], "once is enough");
}

/// The heir stored its term and died before anybody heard of that term.
#[test]
fn a_leader_gives_way_to_the_term_of_an_heir_that_comes_back() {
    let story = |asked: &str, member: u64, killed_ms: u64| {
        let mut told = calm();
        told.fault(asked, &[member], &[], 20_000..22_000);
        told.fault("kill of m3", &[3], &[], killed_ms..35_000);
        told.leader(1, 35_200);
        told
    };
    let mut told = story("move_leader of m1", 1, 20_010);
    assert_eq!(told.broken(), [""; 0]);
    told.leader(1, 50_000);
    assert_eq!(told.broken(), [LEADER], "once is enough");
    assert_eq!(story("move_leader of m1", 1, 19_000).broken(), [LEADER], "it was down before");
    assert_eq!(story("move_leader of m1", 1, 23_000).broken(), [LEADER], "the handover was over");
    assert_eq!(story("move_leader of m2", 2, 20_010).broken(), [LEADER], "m2 did not lead");
    assert_eq!(story("slow disk of m1", 1, 20_010).broken(), [LEADER], "nobody was told to");
}

/// The candidate stored its term and died before anybody heard of that term. The leader woke, and went on.
#[test]
fn a_leader_gives_way_to_the_term_of_a_candidate_that_comes_back() {
    let story = |paused: u64, killed_ms: u64| {
        let mut told = calm();
        told.fault("pause", &[paused], &[], 20_000..22_000);
        told.fault("kill of m3", &[3], &[], killed_ms..35_000);
        told.leader(1, 35_200);
        told
    };
    let mut told = story(1, 21_400);
    assert_eq!(told.broken(), [""; 0]);
    told.leader(1, 50_000);
    assert_eq!(told.broken(), [LEADER], "once is enough");
    assert_eq!(story(1, 19_000).broken(), [LEADER], "it was down before");
    assert_eq!(story(1, 23_000).broken(), [LEADER], "the leader was back");
    assert_eq!(story(2, 21_400).broken(), [LEADER], "m2 did not lead");
}

#[test]
fn a_member_that_comes_back_without_a_later_term_explains_no_election() {
    let story = |candidate: u64, at_ms: u64| {
        let mut told = calm();
        told.fault("pause of m1", &[1], &[], 20_000..22_000);
        told.fault("kill of m3", &[3], &[], 21_400..35_000);
        let term = told.leaders.last().expect("somebody leads").term + 1;
        told.candidacies = Some(vec![Candidacy { at_ns: at_ms * MS, member: candidate, term }]);
        told.leader(1, 35_200);
        told.broken()
    };
    assert_eq!(story(3, 21_399), [""; 0], "m3 died with the term");
    assert_eq!(story(3, 35_010), [""; 0], "pre-votes waited for m3");
    assert_eq!(story(2, 35_100), [LEADER], "m2 began the term, with no fault left");
}

/// A member that was paused while it stood for election hears of its votes when another one leads already.
#[test]
fn a_leader_of_a_term_that_is_over_has_no_office_to_lose() {
    let mut told = calm();
    told.fault("pause of m1", &[1], &[], 19_000..20_100);
    told.leader(2, 20_000);
    told.leaders.push(LeaderChange { at_ns: 20_101 * MS, member: 1, term: 2 });
    told.fault("pause of m2", &[2], &[], 30_000..31_000);
    told.leader(3, 30_900);
    assert_eq!(told.broken(), [""; 0]);
}

/// In a long crash loop the member leads now and then, and dies again.
#[test]
fn a_leader_may_follow_one_that_a_fault_strikes() {
    let mut told = calm();
    told.fault("crash_loop of m1", &[1], &[], 20_000..40_000);
    told.leader(2, 21_000);
    told.leader(1, 23_000);
    told.leader(2, 24_000);
    assert_eq!(told.broken(), [""; 0]);
    told.leader(3, 35_000);
    assert_eq!(told.broken(), [LEADER], "m2 led, and nothing struck it");
}

#[test]
fn a_fault_grants_a_few_elections() {
    let mut told = calm();
    told.fault("kill of m1", &[1], &[], 29_000..29_500);
    told.leader(2, 30_000);
    told.leader(3, 31_000);
    assert_eq!(told.broken(), [""; 0]);
    told.leader(2, 32_000);
    told.says(ELECTIONS, &expect!["from 29.000000 s on, when the kill of m1 began, 3 members became leader within 5.5 s; 2 are granted by 1 fault that held for 500 ms"]);
}

#[test]
fn a_write_that_failed_early_shows_nothing_when_nobody_tried_again() {
    let mut told = Told::default();
    told.leader(1, 1_000);
    told.lost(1, 2_000, 3_000);
    assert!(!told.broken().contains(&RECOVERY), "{:?}", told.broken());
}

#[test]
fn writes_succeed_soon_after_a_fault() {
    let mut told = Told::default();
    told.fault("pause of m1 m2", &[1, 2], &[], 10_000..20_000);
    told.ok(1, 2_000, 2_010);
    told.lost(3, 21_000, 23_000);
    told.lost(3, 23_000, 24_900);
    told.says(RECOVERY, &expect!["no write at a member able to serve succeeded until 25.000000 s, 5 s after the pause of m1 m2 was over, with every member able to serve; put a=1 by c2 at m3, called at 23.000000 s, was one that was tried"]);
    told.ok(3, 24_000, 24_950);
    assert_eq!(told.broken(), [""; 0]);
}

#[test]
fn a_write_that_waited_for_an_election_is_answered_soon() {
    let mut told = calm();
    told.fault("kill of m1", &[1], &[], 20_000..30_000);
    told.leader(2, 21_500);
    told.ok(3, 20_100, 22_400);
    assert_eq!(told.broken(), [""; 0]);
    told.ok(3, 20_100, 22_600);
    told.says(PENDING, &expect!["put a=1 by c57 at m3, called at 20.100000 s, was neither answered nor refused until 22.600000 s, 1.1 s after m2 became leader of term 3; the bound is 1 s"]);
}

#[test]
fn a_write_on_a_connection_that_breaks_is_answered_soon() {
    let mut told = calm();
    told.fault("reset of m1", &[1], &[2, 3], 20_000..20_000);
    told.ok(3, 19_990, 20_900);
    assert_eq!(told.broken(), [""; 0]);
    told.ok(3, 19_990, 21_100);
    told.says(PENDING, &expect!["put a=1 by c57 at m3, called at 19.990000 s, was neither answered nor refused until 21.100000 s, 1.1 s after the reset of m1; the bound is 1 s"]);
    told.fault("pause of m2", &[2], &[], 20_500..20_600);
    assert!(!told.broken().contains(&PENDING), "the pause may be the cause");
}

#[test]
fn what_happens_to_others_excuses_no_wait() {
    let waits_while = |group: &[u64]| {
        let mut told = calm();
        told.fault("kill of m1", &[1], &[], 20_000..21_900);
        told.fault("pause", group, &[], 21_950..22_000);
        told.leader(2, 21_500);
        told.ok(3, 20_100, 22_600);
        told.broken()
    };
    assert_eq!(waits_while(&[1]), [PENDING]);
    assert_eq!(waits_while(&[2]), [""; 0], "the leader was struck");
    assert_eq!(waits_while(&[3]), [""; 0], "the member of the client was struck");
}

/// What was sent into a partition is sent again some time after it.
#[test]
fn a_write_may_wait_longer_just_after_a_healing() {
    let healed = |at_ms| {
        let mut told = calm();
        told.fault("partition of m3 | m1 m2", &[3], &[1, 2], 20_000..at_ms);
        told.fault("kill of m1", &[1], &[], 30_000..31_000);
        told.leader(2, 31_500);
        told.ok(3, 30_900, 32_700);
        told.broken()
    };
    assert_eq!(healed(29_900), [""; 0]);
    assert_eq!(healed(25_000), [PENDING]);
}

#[test]
fn a_member_left_alone_is_not_old() {
    let mut told = calm();
    // The put at second s made revision s.
    told.read(2, 20_500, 19);
    assert_eq!(told.broken(), [""; 0]);
    let mut quiet = calm();
    let id = quiet.records.len() as u64;
    quiet.records.push(Record::quiesced(id, 57_500 * MS, 59_900 * MS));
    quiet.read(3, 59_500, 56);
    assert_eq!(quiet.broken(), [STALE], "too near the end for a steady window");
    told.read(2, 20_500, 18);
    told.says(STALE, &expect!["serializable get a by c57 at m2, called at 20.500000 s, was answered from revision 18, 1.4 s after put a=1 by c17 was acknowledged at revision 19, 20 s after the start, with every member able to serve"]);
}

#[test]
fn an_answer_names_the_term_of_the_leader() {
    let answered_in = |raft_term| {
        let mut told = calm();
        let (id, record) = told.put(2, 20_500);
        let header = Some(Header { revision: 99, raft_term, ..Header::default() });
        let answer = Response::Put(PutResponse { header, ..PutResponse::default() });
        told.ended(id, record.ok(20_512 * MS, answer), 20_512);
        told
    };
    assert_eq!(answered_in(0).broken(), [""; 0], "no term was recorded");
    assert_eq!(answered_in(2).broken(), [""; 0]);
    assert_eq!(answered_in(3).broken(), [""; 0], "the next election has begun");
    answered_in(1).says(TERM, &expect!["put a=1 by c56 at m2, called at 20.500000 s, was answered in term 1, and m1 leads term 2 since 1.200000 s"]);
}

#[test]
fn a_member_that_is_cut_off_answers_serializable_reads() {
    let refused = |told: &mut Told, member| {
        let id = told.records.len() as u64;
        let range = RangeRequest { key: "a".into(), serializable: true, ..Default::default() };
        let record = Record::called(id, id, member, 30_500 * MS, Request::Range(range));
        let (code, message) = ("Unavailable".to_owned(), "etcdserver: no leader".to_owned());
        let refused = record.failed(30_501 * MS, ErrorAnswer { code, message });
        told.ended(id, refused, 30_501);
    };
    let mut told = calm();
    told.fault("partition of m2", &[2], &[1, 3], 30_000..40_000);
    told.read(2, 30_400, 20);
    assert_eq!(told.broken(), [""; 0]);
    refused(&mut told, 2);
    told.says(LOCAL, &expect![[r#"serializable get a by c57 at m2, called at 30.500000 s, ended with "etcdserver: no leader" (Unavailable), 500 ms after m2 was cut off from others: a serializable read needs none of them"#]]);
    told.fault("kill of m2", &[2], &[], 30_100..30_200);
    assert_eq!(told.broken(), [""; 0], "it started since, and may know nothing");
}

#[test]
fn too_many_requests_needs_many_requests() {
    let broken = |unknown: u64| {
        let mut told = calm();
        told.fault("kill of m2", &[2], &[], 20_100..20_900);
        for _ in 0..unknown {
            told.lost(2, 20_200, 20_300);
        }
        told.refused(2, 20_500, "etcdserver: too many requests");
        told.broken().contains(&PENDING)
    };
    assert!(broken(0) && broken(10));
    assert!(!broken(40), "writes whose clients left may wait still");
}
