//! Members come and go while the cluster runs, as an operator does it.

use std::time::{Duration, Instant};

use super::cluster::{Cluster, Program, wait_until};

/// Runs `etcdctl member`, again while the members have not been connected for long enough.
fn change(cluster: &Cluster, words: &[&str]) -> String {
    let mut said = String::new();
    let is_decided = wait_until(|| {
        said = cluster.etcdctl(&[&["member"], words].concat(), "");
        !said.contains("unhealthy cluster")
    });
    assert_eq!(is_decided, Ok(()), "{said}");
    said
}

/// Adds a member and starts it; answers its number.
pub(super) fn join(cluster: &mut Cluster, how: &[&str]) -> usize {
    let (n, url) = cluster.declare_another();
    let urls = format!("peer-urls={url}");
    let said = change(cluster, &[&["add", "new", &urls], how].concat());
    assert!(said.contains("ETCD_INITIAL_CLUSTER_STATE=\"existing\""), "{said}");
    cluster.start_member(n);
    n
}

/// The lines of `member list` as a member tells them: id, standing, name, and whether it is a learner.
fn list(cluster: &Cluster, n: usize) -> Vec<[String; 4]> {
    let endpoint = format!("endpoints={}", cluster.client_addr(n));
    let members = cluster.etcdctl(&[&endpoint, "member", "list"], "");
    let line = |line: &str| {
        let fields: Vec<_> = line.split(", ").map(str::to_owned).collect();
        [0, 1, 2, 5].map(|at| fields[at].clone())
    };
    members.lines().map(line).collect()
}

/// The id of a member, once the member that is asked has heard of the name.
fn id(cluster: &Cluster, asked: usize, name: &str) -> String {
    let mut members = Vec::new();
    let is_known = wait_until(|| {
        members = list(cluster, asked);
        members.iter().any(|member| member[2] == name)
    });
    assert_eq!(is_known, Ok(()), "{members:?} has no {name}");
    members.iter().find(|member| member[2] == name).map(|member| member[0].clone()).unwrap()
}

#[test(needs(ETCDCTL), slow)]
fn a_cluster_grows_from_one_to_three_and_its_leader_goes() {
    let mut cluster = Cluster::start(Program::Mettled, 1);
    assert_eq!(cluster.etcdctl(&["put", "k", "early"], ""), "OK\n");
    join(&mut cluster, &[]);
    cluster.wait_until_serving();
    let learner = join(&mut cluster, &["--learner"]);
    cluster.wait_until_serving();
    let promoted = id(&cluster, 0, "m3");
    let mut said = String::new();
    let is_promoted = wait_until(|| {
        said = cluster.etcdctl(&["member", "promote", &promoted], "");
        said.contains("promoted in cluster")
    });
    assert_eq!(is_promoted, Ok(()), "{said}");
    assert!(list(&cluster, learner).iter().all(|member| member[1] == "started"));

    let (leader, name) = (cluster.leader(), ["m1", "m2", "m3"]);
    let other = (leader + 1) % 3;
    let endpoint = format!("endpoints={}", cluster.client_addr(other));
    let gone = id(&cluster, other, name[leader]);
    // The leader itself is asked, and says yes.
    let own = format!("endpoints={}", cluster.client_addr(leader));
    let said = change(&cluster, &["remove", &gone, &own]);
    assert!(said.contains("removed from cluster"), "{said}");
    let last = cluster.last_words(leader);
    assert!(last.contains("permanently removed from the cluster"), "{last}");
    assert_eq!(cluster.etcdctl(&[&endpoint, "put", "k", "late"], ""), "OK\n");
    assert_eq!(cluster.etcdctl(&[&endpoint, "get", "k", "--print-value-only"], ""), "late\n");
    assert_eq!(list(&cluster, other).len(), 2);

    // It comes back as nobody, with its disk and without.
    cluster.start_member(leader);
    assert!(cluster.last_words(leader).matches("permanently removed").count() > 1);
    // Members that joined know each other after a restart of all.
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

/// An operator may ask at once, and be refused: members that have just met may be about to leave again.
#[test(needs(ETCD, ETCDCTL), slow)]
#[expect(clippy::disallowed_methods, reason = "real processes take real time")]
fn members_change_once_they_have_been_connected_for_five_seconds() {
    for program in [Program::Mettled, Program::Etcd] {
        let before = Instant::now();
        let mut cluster = Cluster::start(program, 3);
        let (_, url) = cluster.declare_another();
        let said = change(&cluster, &["add", "m4", "--learner", &format!("peer-urls={url}")]);
        assert!(said.contains("added to cluster"), "{said}");
        let took = before.elapsed();
        assert!(took >= Duration::from_secs(5), "{program:?} took the change after {took:?}");
    }
}

/// The third member never starts, so a fourth voter leaves no quorum. The flag of the member that is asked counts.
#[test(needs(ETCD, ETCDCTL))]
fn without_the_strict_check_a_change_goes_through_that_costs_the_quorum() {
    for program in [Program::Mettled, Program::Etcd] {
        let mut cluster = Cluster::start_some(program, 3, 0);
        cluster.start_member(0);
        cluster.start_member_with(1, &["--strict-reconfig-check=false"]);
        cluster.wait_until_serving();
        let urls = format!("peer-urls={}", cluster.declare_another().1);
        let add = |asked: usize| {
            let endpoint = format!("endpoints={}", cluster.client_addr(asked));
            // With this format etcdctl does not list the members afterwards, which may take a quorum.
            cluster.etcdctl(&[&endpoint, "write-out=json", "member", "add", "m4", &urls], "")
        };
        let refused = add(0);
        // etcd counts every founder as started, and misses the connection.
        let why = if program == Program::Etcd { "unhealthy" } else { "not enough started members" };
        assert!(refused.contains(why), "{program:?}: {refused}");
        let added = add(1);
        let (_, members) = added.split_once(r#""members""#).unwrap_or_default();
        assert_eq!(members.matches("peerURLs").count(), 4, "{program:?}: {added}");
    }
}

#[test(needs(ETCDCTL))]
fn what_the_flags_say_of_the_cluster_counts_at_the_first_start_only() {
    let mut cluster = Cluster::start(Program::Mettled, 3);
    assert_eq!(cluster.etcdctl(&["put", "k", "early"], ""), "OK\n");
    (0..3).for_each(|n| cluster.kill(n));
    let others = ["--initial-cluster-state=existing", "--initial-cluster-token=another"];
    (0..3).for_each(|n| cluster.start_member_with(n, &others));
    cluster.wait_until_serving();
    assert_eq!(cluster.etcdctl(&["get", "k", "--print-value-only"], ""), "early\n");
}

/// Many manifests say `existing` of every member but the first.
#[test(needs(ETCDCTL), slow)]
fn a_founder_that_comes_back_as_existing_is_a_founder() {
    let mut cluster = Cluster::start(Program::Mettled, 3);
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
    assert_eq!(serves, Ok(()), "two founders of three are a quorum");
}

#[test(needs(ETCDCTL))]
fn a_learner_that_has_caught_up_votes_by_itself_where_that_is_wanted() {
    let mut cluster = Cluster::start(Program::Mettled, 1);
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
fn a_member_whose_cluster_is_lost_goes_on_alone() {
    let mut cluster = Cluster::start(Program::Mettled, 3);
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
    // An old member is nobody any more, and a new one is welcome.
    cluster.start_member(0);
    cluster.wait_until_serving();
    cluster.start_member(2);
    let last = cluster.last_words(2);
    assert!(last.contains("permanently removed from the cluster"), "{last}");
    let new = join(&mut cluster, &[]);
    cluster.wait_until_serving();
    let endpoint = format!("endpoints={}", cluster.client_addr(new));
    assert_eq!(cluster.etcdctl(&[&endpoint, "get", "d", "--print-value-only"], ""), "later\n");
}

#[test(needs(ETCDCTL))]
fn changes_that_do_not_fit_are_refused_in_etcds_words() {
    let mut cluster = Cluster::start(Program::Mettled, 3);
    let (_, url) = cluster.declare_another();
    let urls = format!("peer-urls={url}");
    let m1 = id(&cluster, 0, "m1");
    let unknown = "Error: etcdserver: member not found\n";
    assert_eq!(change(&cluster, &["remove", "abcd"]), unknown);
    assert_eq!(change(&cluster, &["promote", "abcd"]), unknown);
    assert_eq!(change(&cluster, &["update", "abcd", &urls]), unknown);
    let said = change(&cluster, &["promote", &m1]);
    assert_eq!(said, "Error: etcdserver: can only promote a learner member\n");
    assert!(change(&cluster, &["add", "x", &urls, "--learner"]).contains("added to cluster"));
    let members = cluster.etcdctl(&["member", "list"], "");
    let taken = members.lines().find(|line| line.starts_with(&m1)).unwrap().split(", ").nth(3);
    let taken = format!("peer-urls={}", taken.unwrap());
    let said = change(&cluster, &["add", "y", &taken]);
    assert_eq!(said, "Error: etcdserver: Peer URLs already exists\n");
    let said = change(&cluster, &["add", "y", "peer-urls=http://127.0.0.1:1", "--learner"]);
    assert_eq!(said, "Error: etcdserver: too many learner members in cluster\n");
    // One of three is down: a fourth voter could cost the quorum.
    cluster.kill(2);
    let is_refused = wait_until(|| {
        let add = ["member", "add", "y", "peer-urls=http://127.0.0.1:1"];
        cluster.etcdctl(&add, "").contains("unhealthy cluster")
    });
    assert_eq!(is_refused, Ok(()));
}
