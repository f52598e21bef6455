//! Checks for corruption. An operator has restored one member from another snapshot than the rest. Every checksum of that
//! member is right, and no client writes: only a check can find the difference.

use super::cluster::{Cluster, Program, wait_until};

/// Members whose key `k` has these values at revision 2.
fn restored(values: &[&str], flags: &[&str]) -> Cluster {
    let mut cluster = Cluster::start_some(Program::Mettled, values.len(), 0);
    for (n, value) in values.iter().enumerate() {
        let file = cluster.path(&format!("{value}.db"));
        if !values[..n].contains(value) {
            let source = Cluster::start(Program::Mettled, 1);
            assert_eq!(source.etcdctl(&["put", "k", value], ""), "OK\n");
            source.etcdctl(&["snapshot", "save", &file], "");
        }
        cluster.restore_member(n, Program::Mettled, &file, &[]);
    }
    (0..values.len()).for_each(|n| cluster.start_member_with(n, flags));
    cluster
}

fn has(cluster: &Cluster, n: usize, value: &str) -> Result<(), ()> {
    let endpoint = format!("endpoints={}", cluster.client_addr(n));
    let get = [&endpoint, "get", "k", "--print-value-only"];
    wait_until(|| cluster.etcdctl(&get, "").trim_end() == value)
}

#[test(needs(ETCDCTL), slow)]
fn a_member_that_differs_is_mended_at_its_start_or_in_time() {
    for flag in ["--experimental-initial-corrupt-check", "--experimental-corrupt-check-time=1s"] {
        let cluster = restored(&["right", "right", "wrong"], &[flag]);
        assert_eq!(has(&cluster, 2, "right"), Ok(()), "{flag}: {}", cluster.log(2));
        assert_eq!(cluster.etcdctl(&["alarm", "list"], ""), "");
    }
}

#[test(needs(ETCDCTL))]
fn a_member_that_differs_is_mended_after_a_compaction() {
    let flags = ["--feature-gates=CompactHashCheck=true", "--compact-hash-check-time=200ms"];
    let cluster = restored(&["right", "right", "wrong"], &flags);
    has(&cluster, 2, "wrong").expect("nothing is compared yet");
    wait_until(|| cluster.etcdctl(&["compact", "2"], "").contains("compacted")).unwrap();
    assert_eq!(has(&cluster, 2, "right"), Ok(()), "{}", cluster.log(2));
}

#[test(needs(ETCDCTL))]
fn the_alarm_is_raised_when_no_quorum_agrees() {
    let cluster = restored(&["one", "other"], &["--initial-corrupt-check"]);
    let is_raised = || cluster.etcdctl(&["alarm", "list"], "").contains("alarm:CORRUPT");
    assert_eq!(wait_until(is_raised), Ok(()), "{}", cluster.log(0));
    let refused = cluster.etcdctl(&["put", "k", "new"], "");
    assert!(refused.contains("etcdserver: corrupt cluster"), "{refused}");
}
