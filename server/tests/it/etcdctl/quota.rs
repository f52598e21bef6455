//! Tests `--quota-backend-bytes`: the smallest value that is known to be in use, and the remedy for NOSPACE.

use super::cluster::{Binary, Cluster, wait_until};

/// etcd's end-to-end alarm test sets the quota to 13 pages of 4 KiB.
#[test(needs(ETCDCTL))]
fn an_empty_state_fits_into_a_quota_of_53248_bytes() {
    let mut cluster = Cluster::start_some(Binary::Mettled, 1, 0);
    cluster.start_member_with(0, &["--quota-backend-bytes=53248"]);
    cluster.wait_until_serving();
    for key in ["a", "b"] {
        assert_eq!(cluster.etcdctl(&["put", key, "small"], ""), "OK\n");
    }
    assert_eq!(cluster.etcdctl(&["alarm", "list"], ""), "");
    let large = "v".repeat(16 << 10);
    let is_full = || cluster.etcdctl(&["put", "c", &large], "").contains("database space exceeded");
    wait_until(is_full).expect("the quota must be enforced");
}

#[test(needs(ETCDCTL))]
fn a_compaction_frees_the_quota_without_a_defragmentation() {
    let mut cluster = Cluster::start_some(Binary::Mettled, 1, 0);
    cluster.start_member_with(0, &["--quota-backend-bytes=100000"]);
    cluster.wait_until_serving();
    let (large, mut revision) = ("v".repeat(16 << 10), 1);
    let is_full = || {
        let output = cluster.etcdctl(&["put", "k", &large], "");
        revision += u32::from(output == "OK\n");
        output.contains("database space exceeded")
    };
    wait_until(is_full).expect("the quota must be enforced");
    assert!(cluster.etcdctl(&["compact", &revision.to_string()], "").starts_with("compacted"));
    // The records are removed in the background, and until then a put raises the alarm again.
    let takes_puts = || {
        cluster.etcdctl(&["alarm", "disarm"], "");
        cluster.etcdctl(&["put", "k", "small"], "") == "OK\n"
    };
    wait_until(takes_puts).expect("the compaction must free the quota");
}
