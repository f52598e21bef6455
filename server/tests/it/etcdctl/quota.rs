//! Tests the smallest `--quota-backend-bytes` that is known to be in use.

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
