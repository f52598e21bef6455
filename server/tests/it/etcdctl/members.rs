//! Tests membership changes on a running cluster with `etcdctl member`.

use std::time::{Duration, Instant};

use super::cluster::{Binary, Cluster, wait_until};

/// Runs `etcdctl member`, retrying while the members have not been connected long enough to accept a change.
pub(super) fn change(cluster: &Cluster, args: &[&str]) -> String {
    let mut output = String::new();
    let is_decided = wait_until(|| {
        output = cluster.etcdctl(&[&["member"], args].concat(), "");
        !output.contains("unhealthy cluster")
    });
    assert_eq!(is_decided, Ok(()), "{output}");
    output
}

/// Adds a member, starts it and returns its index.
pub(super) fn join(cluster: &mut Cluster, how: &[&str]) -> usize {
    let (n, url) = cluster.declare_another();
    let urls = format!("peer-urls={url}");
    let output = change(cluster, &[&["add", "new", &urls], how].concat());
    assert!(output.contains("ETCD_INITIAL_CLUSTER_STATE=\"existing\""), "{output}");
    cluster.start_member(n);
    n
}

/// Returns `member list` as reported by member `n`: each member's id, status, name and learner flag.
fn list(cluster: &Cluster, n: usize) -> Vec<[String; 4]> {
    let endpoint = format!("endpoints={}", cluster.client_addr(n));
    let members = cluster.etcdctl(&[&endpoint, "member", "list"], "");
    let line = |line: &str| {
        let fields: Vec<_> = line.split(", ").map(str::to_owned).collect();
        [0, 1, 2, 5].map(|at| fields[at].clone())
    };
    members.lines().map(line).collect()
}

/// Waits until member `via` lists a member called `name`, and returns that member's id.
pub(super) fn id(cluster: &Cluster, via: usize, name: &str) -> String {
    let mut members = Vec::new();
    let is_known = wait_until(|| {
        members = list(cluster, via);
        members.iter().any(|member| member[2] == name)
    });
    assert_eq!(is_known, Ok(()), "{name} is not in the member list {members:?}");
    members.iter().find(|member| member[2] == name).map(|member| member[0].clone()).unwrap()
}

#[test(needs(ETCDCTL), slow)]
fn a_cluster_grows_from_one_to_three_and_removes_its_leader() {
    let mut cluster = Cluster::start(Binary::Mettled, 1);
    assert_eq!(cluster.etcdctl(&["put", "k", "early"], ""), "OK\n");
    join(&mut cluster, &[]);
    cluster.wait_until_serving();
    let learner = join(&mut cluster, &["--learner"]);
    cluster.wait_until_serving();
    let promoted = id(&cluster, 0, "m3");
    let mut output = String::new();
    let is_promoted = wait_until(|| {
        output = cluster.etcdctl(&["member", "promote", &promoted], "");
        output.contains("promoted in cluster")
    });
    assert_eq!(is_promoted, Ok(()), "{output}");
    assert!(list(&cluster, learner).iter().all(|member| member[1] == "started"));

    let (leader, name) = (cluster.leader(), ["m1", "m2", "m3"]);
    let other = (leader + 1) % 3;
    let endpoint = format!("endpoints={}", cluster.client_addr(other));
    let gone = id(&cluster, other, name[leader]);
    // Send the request to the leader itself, which must respond before it exits.
    let own = format!("endpoints={}", cluster.client_addr(leader));
    let output = change(&cluster, &["remove", &gone, &own]);
    assert!(output.contains("removed from cluster"), "{output}");
    assert_eq!(cluster.exit_code(leader), Some(0), "{}", cluster.log(leader));
    let last = cluster.log(leader);
    assert!(last.contains("permanently removed from the cluster"), "{last}");
    assert_eq!(cluster.etcdctl(&[&endpoint, "put", "k", "late"], ""), "OK\n");
    assert_eq!(cluster.etcdctl(&[&endpoint, "get", "k", "--print-value-only"], ""), "late\n");
    assert_eq!(list(&cluster, other).len(), 2);

    // The removed member must exit again when it is restarted.
    cluster.start_member(leader);
    assert!(cluster.wait_for_exit(leader).matches("permanently removed").count() > 1);
    // The remaining members must find each other after all of them restart.
    let left: Vec<usize> = (0..3).filter(|n| *n != leader).collect();
    for n in &left {
        cluster.kill(*n);
    }
    for n in &left {
        cluster.start_member(*n);
    }
    cluster.wait_until_serving();
    assert_eq!(cluster.etcdctl(&[&endpoint, "get", "k", "--print-value-only"], ""), "late\n");
}

/// A change right after startup is rejected, because a connection that has just been established may be unstable.
#[test(needs(ETCD, ETCDCTL), slow)]
#[expect(clippy::disallowed_methods, reason = "real processes need the real clock")]
fn members_change_once_they_have_been_connected_for_five_seconds() {
    for binary in [Binary::Mettled, Binary::Etcd] {
        let before = Instant::now();
        let mut cluster = Cluster::start(binary, 3);
        let (_, url) = cluster.declare_another();
        let output = change(&cluster, &["add", "m4", "--learner", &format!("peer-urls={url}")]);
        assert!(output.contains("added to cluster"), "{output}");
        let took = before.elapsed();
        assert!(
            took >= Duration::from_secs(5),
            "{binary:?} accepted the change after only {took:?}"
        );
    }
}

/// The third member never starts, so adding a fourth voter loses the quorum. Only the flag on the member that
/// receives the request matters.
#[test(needs(ETCD, ETCDCTL))]
fn without_the_strict_check_a_change_goes_through_that_costs_the_quorum() {
    for binary in [Binary::Mettled, Binary::Etcd] {
        let mut cluster = Cluster::start_some(binary, 3, 0);
        let quorum: &[_] = if binary == Binary::Etcd { &[] } else { &["--found-with-quorum"] };
        cluster.start_member_with(0, quorum);
        cluster.start_member_with(1, &[quorum, &["--strict-reconfig-check=false"]].concat());
        cluster.wait_until_serving();
        let urls = format!("peer-urls={}", cluster.declare_another().1);
        let add = |via: usize| {
            let endpoint = format!("endpoints={}", cluster.client_addr(via));
            // With JSON output etcdctl skips its follow-up member list, which may need a quorum.
            cluster.etcdctl(&[&endpoint, "write-out=json", "member", "add", "m4", &urls], "")
        };
        let refused = add(0);
        // etcd counts every initial member as started, so it reports the missing connection instead.
        let why = if binary == Binary::Etcd { "unhealthy" } else { "not enough started members" };
        assert!(refused.contains(why), "{binary:?}: {refused}");
        let added = add(1);
        let (_, members) = added.split_once(r#""members""#).unwrap_or_default();
        assert_eq!(members.matches("peerURLs").count(), 4, "{binary:?}: {added}");
    }
}

#[test(needs(ETCDCTL))]
fn initial_cluster_flags_apply_only_to_the_first_start() {
    let mut cluster = Cluster::start(Binary::Mettled, 3);
    assert_eq!(cluster.etcdctl(&["put", "k", "early"], ""), "OK\n");
    (0..3).for_each(|n| cluster.kill(n));
    let others = ["--initial-cluster-state=existing", "--initial-cluster-token=another"];
    (0..3).for_each(|n| cluster.start_member_with(n, &others));
    cluster.wait_until_serving();
    assert_eq!(cluster.etcdctl(&["get", "k", "--print-value-only"], ""), "early\n");
}

/// Many manifests set `--initial-cluster-state=existing` on every member except the first.
#[test(needs(ETCDCTL), slow)]
fn a_wiped_initial_member_can_rejoin_as_existing() {
    let mut cluster = Cluster::start(Binary::Mettled, 3);
    for n in [1, 2] {
        assert_eq!(cluster.etcdctl(&["put", "k", "early"], ""), "OK\n");
        cluster.kill(n);
        cluster.wipe(n);
        cluster.start_member_with(n, &["--initial-cluster-state=existing"]);
        cluster.wait_until_serving();
    }
    let endpoint = format!("endpoints={}", cluster.client_addr(2));
    let url = "--peer-urls=http://127.0.0.1:1";
    let added = change(&cluster, &["add", "m4", "--learner", url, &endpoint]);
    assert!(added.contains("added to cluster"), "{added}");
    assert_eq!(list(&cluster, 2).len(), 4);
    cluster.kill(0);
    let serves = wait_until(|| cluster.etcdctl(&[&endpoint, "put", "k", "late"], "") == "OK\n");
    assert_eq!(serves, Ok(()), "two of the three initial members must form a quorum");
}

#[test(needs(ETCDCTL))]
fn promote_learners_promotes_a_learner_that_has_caught_up() {
    let mut cluster = Cluster::start(Binary::Mettled, 1);
    cluster.kill(0);
    cluster.start_member_with(0, &["--promote-learners"]);
    cluster.wait_until_serving();
    assert_eq!(cluster.etcdctl(&["put", "k", "early"], ""), "OK\n");
    join(&mut cluster, &["--learner"]);
    let votes = wait_until(|| list(&cluster, 0).iter().all(|member| member[3] == "false"));
    assert_eq!(votes, Ok(()), "{:?}", list(&cluster, 0));
    assert_eq!(list(&cluster, 0).len(), 2);
}

#[test(needs(ETCDCTL))]
fn force_new_cluster_continues_with_a_single_member() {
    let mut cluster = Cluster::start(Binary::Mettled, 3);
    for key in ["a", "b", "c"] {
        assert_eq!(cluster.etcdctl(&["put", key, "early"], ""), "OK\n");
    }
    for n in 0..3 {
        cluster.kill(n);
    }
    cluster.wipe(1);
    for is_again in [false, true] {
        cluster.start_member_with(0, &["--force-new-cluster"]);
        cluster.wait_until_serving();
        assert_eq!(list(&cluster, 0).len(), 1);
        assert_eq!(cluster.etcdctl(&["get", "a", "--prefix", "--print-value-only"], ""), "early\n");
        let late = if is_again { "later" } else { "late" };
        assert_eq!(cluster.etcdctl(&["put", "d", late], ""), "OK\n");
        cluster.kill(0);
    }
    // A member of the old cluster is rejected as removed, and a new member can join.
    cluster.start_member(0);
    cluster.wait_until_serving();
    cluster.start_member(2);
    let last = cluster.wait_for_exit(2);
    assert!(last.contains("permanently removed from the cluster"), "{last}");
    let new = join(&mut cluster, &[]);
    cluster.wait_until_serving();
    let endpoint = format!("endpoints={}", cluster.client_addr(new));
    assert_eq!(cluster.etcdctl(&[&endpoint, "get", "d", "--print-value-only"], ""), "later\n");
}

#[test(needs(ETCDCTL), slow)]
fn invalid_changes_are_rejected_with_etcds_messages() {
    let mut cluster = Cluster::start(Binary::Mettled, 3);
    let (_, url) = cluster.declare_another();
    let urls = format!("peer-urls={url}");
    let m1 = id(&cluster, 0, "m1");
    let unknown = "Error: etcdserver: member not found\n";
    assert_eq!(change(&cluster, &["remove", "abcd"]), unknown);
    assert_eq!(change(&cluster, &["promote", "abcd"]), unknown);
    assert_eq!(change(&cluster, &["update", "abcd", &urls]), unknown);
    let output = change(&cluster, &["promote", &m1]);
    assert_eq!(output, "Error: etcdserver: can only promote a learner member\n");
    assert!(change(&cluster, &["add", "x", &urls, "--learner"]).contains("added to cluster"));
    let members = cluster.etcdctl(&["member", "list"], "");
    let taken = members.lines().find(|line| line.starts_with(&m1)).unwrap().split(", ").nth(3);
    let taken = format!("peer-urls={}", taken.unwrap());
    let output = change(&cluster, &["add", "y", &taken]);
    assert_eq!(output, "Error: etcdserver: Peer URLs already exists\n");
    let output = change(&cluster, &["add", "y", "peer-urls=http://127.0.0.1:1", "--learner"]);
    assert_eq!(output, "Error: etcdserver: too many learner members in cluster\n");
    // With one of three members down, adding a fourth voter could lose the quorum.
    cluster.kill(2);
    let is_refused = wait_until(|| {
        let add = ["member", "add", "y", "peer-urls=http://127.0.0.1:1"];
        cluster.etcdctl(&add, "").contains("unhealthy cluster")
    });
    assert_eq!(is_refused, Ok(()));
}
