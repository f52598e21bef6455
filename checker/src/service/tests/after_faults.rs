//! Tests how soon writes must complete after a fault.

use expect_test::expect;

use super::*;

#[test]
fn invalid_request_does_not_fail_recovery() {
    let mut run = RunBuilder::default();
    run.leader(1, 1_000);
    run.refused(1, 2_000, "etcdserver: key is not provided");
    assert!(!run.broken().contains(&RECOVERY), "{:?}", run.broken());
    let mut run = RunBuilder::default();
    run.leader(1, 1_000);
    run.lost(1, 2_000, 4_000);
    assert!(run.broken().contains(&RECOVERY), "{:?}", run.broken());
}

#[test]
fn invalid_requests_do_not_fail_throughput() {
    let mut run = healthy_run();
    for second in 10..20 {
        run.refused(1, second * 1_000 + 100, "etcdserver: key is not provided");
    }
    assert_eq!(run.broken(), [""; 0]);
}

#[test]
fn early_failure_without_retry_does_not_fail_recovery() {
    let mut run = RunBuilder::default();
    run.leader(1, 1_000);
    run.lost(1, 2_000, 3_000);
    assert!(!run.broken().contains(&RECOVERY), "{:?}", run.broken());
}

#[test]
fn writes_succeed_soon_after_a_fault() {
    let mut run = RunBuilder::default();
    run.fault("pause of m1 m2", &[1, 2], &[], 10_000..20_000);
    run.ok(1, 2_000, 2_010);
    run.lost(3, 21_000, 23_000);
    run.lost(3, 23_000, 24_900);
    run.assert_violation(RECOVERY, &expect!["no write on a healthy member succeeded by 25.000000 s, 5 s after the pause of m1 m2 ended, with all members healthy; one attempt was put a=1 by c2 on m3, called at 23.000000 s"]);
    run.ok(3, 24_000, 24_950);
    assert_eq!(run.broken(), [""; 0]);
}

#[test]
fn pending_write_completes_soon_after_an_election() {
    let mut run = healthy_run();
    run.fault("kill of m1", &[1], &[], 20_000..30_000);
    run.leader(2, 21_500);
    run.ok(3, 20_100, 22_400);
    assert_eq!(run.broken(), [""; 0]);
    run.ok(3, 20_100, 22_600);
    run.assert_violation(PENDING, &expect!["put a=1 by c57 on m3, called at 20.100000 s, was still pending until 22.600000 s, 1.1 s after m2 became leader of term 3; the limit is 1 s"]);
}

#[test]
fn pending_write_completes_soon_after_a_reset() {
    let mut run = healthy_run();
    run.fault("reset of m1", &[1], &[2, 3], 20_000..20_000);
    run.ok(3, 19_990, 20_900);
    assert_eq!(run.broken(), [""; 0]);
    run.ok(3, 19_990, 21_100);
    run.assert_violation(PENDING, &expect!["put a=1 by c57 on m3, called at 19.990000 s, was still pending until 21.100000 s, 1.1 s after the reset of m1; the limit is 1 s"]);
    run.fault("pause of m2", &[2], &[], 20_500..20_600);
    assert!(!run.broken().contains(&PENDING), "the pause may be the cause");
}

#[test]
fn faults_on_other_members_do_not_exempt_pending_writes() {
    let waits_while = |group: &[u64]| {
        let mut run = healthy_run();
        run.fault("kill of m1", &[1], &[], 20_000..21_900);
        run.fault("pause", group, &[], 21_950..22_000);
        run.leader(2, 21_500);
        run.ok(3, 20_100, 22_600);
        run.broken()
    };
    assert_eq!(waits_while(&[1]), [PENDING]);
    assert_eq!(waits_while(&[2]), [""; 0], "the leader was paused");
    assert_eq!(waits_while(&[3]), [""; 0], "the client's member was paused");
}

/// Data sent during a partition is retransmitted only some time after the partition heals.
#[test]
fn a_write_may_wait_longer_just_after_a_healing() {
    let healed = |at_ms| {
        let mut run = healthy_run();
        run.fault("partition of m3 | m1 m2", &[3], &[1, 2], 20_000..at_ms);
        run.fault("kill of m1", &[1], &[], 30_000..31_000);
        run.leader(2, 31_500);
        run.ok(3, 30_900, 32_700);
        run.broken()
    };
    assert_eq!(healed(29_900), [""; 0]);
    assert_eq!(healed(25_000), [PENDING]);
}

#[test]
fn a_stream_that_never_answered_counts_from_its_first_request() {
    // The stream closes long after the fault. It was opened during the fault, or after the recovery.
    let broken = |opened_ms: u64, is_answered: bool| {
        let mut run = healthy_run();
        run.fault("kill of m3", &[3], &[], 30_000..31_000);
        let (id, at_ns) = (run.records.len() as u64, opened_ms * MS);
        let stream = id + 1 + u64::from(is_answered);
        let create = crate::history::WatchCreateRequest { stream, ..Default::default() };
        run.records.push(Record::sent(id, 9, 3, at_ns, Request::WatchCreate(create)));
        let on = OnStream { id: id + 1, process: 9, member: 3, at_ns, stream };
        let created = crate::history::WatchResponse { created: true, ..Default::default() };
        run.records.extend(is_answered.then(|| Record::watch_response(on, created)));
        run.stream_over(3, 45_000, Some("connection reset"));
        run.broken().contains(&STREAM)
    };
    assert!(!broken(30_500, false));
    assert!(broken(30_500, true) && broken(44_000, false));
}
