//! Tests that a member logs its identity, the leader, alarms, and each disconnect and reconnect of a peer.

use super::cluster::{Binary, Cluster, wait_until};

#[test(needs(ETCDCTL))]
fn the_log_names_members_and_reports_each_outage() {
    let mut cluster = Cluster::start(Binary::Mettled, 3);
    let members = cluster.etcdctl(&["member", "list"], "");
    let id_of = |name: &str| {
        let member = members.lines().find(|line| line.contains(&format!(", {name}, ")));
        member.and_then(|line| line.split(',').next()).expect(&members)
    };
    let count = |cluster: &Cluster, text: &str| cluster.log(0).matches(text).count();
    let knows_itself = format!(r#""member":"{}","cluster":""#, id_of("m1"));
    assert_eq!(count(&cluster, &knows_itself), 1, "{}", cluster.log(0));
    let leads = format!(r#""name":"m{}","role":"#, cluster.leader() + 1);
    assert!(count(&cluster, &leads) > 0, "{}", cluster.log(0));
    let [lost, found] = ["peer not reached", "peer reached"]
        .map(|message| format!(r#""msg":"{message}","to":"{}""#, id_of("m3")));
    for _ in 0..2 {
        let before = [&lost, &found].map(|message| count(&cluster, message));
        cluster.kill(2);
        let is_missed = wait_until(|| count(&cluster, &lost) > before[0]);
        assert_eq!(is_missed, Ok(()), "{}", cluster.log(0));
        cluster.start_member(2);
        let is_back = wait_until(|| count(&cluster, &found) > before[1]);
        assert_eq!(is_back, Ok(()), "{}", cluster.log(0));
    }
    cluster.stop(0);
    assert_eq!(count(&cluster, r#""msg":"stopped""#), 1, "{}", cluster.log(0));
}

#[test(needs(ETCDCTL))]
fn an_alarm_is_logged_when_it_changes_and_at_startup() {
    let mut cluster = Cluster::start_some(Binary::Mettled, 1, 0);
    cluster.start_member_with(0, &["--quota-backend-bytes=53248"]);
    cluster.wait_until_serving();
    let expect_logged = |cluster: &Cluster, change: &str, times: usize| {
        let text = format!(r#""msg":"alarm {change}","alarm":"NOSPACE","from":""#);
        let is_logged = wait_until(|| cluster.log(0).matches(&text).count() == times);
        assert_eq!(is_logged, Ok(()), "{}", cluster.log(0));
    };
    let large = "v".repeat(16 << 10);
    let is_full = || cluster.etcdctl(&["put", "k", &large], "").contains("database space exceeded");
    wait_until(is_full).expect("the quota must be enforced");
    expect_logged(&cluster, "raised", 1);
    cluster.stop(0);
    cluster.start_member(0);
    cluster.wait_until_serving();
    expect_logged(&cluster, "raised", 2);
    cluster.etcdctl(&["alarm", "disarm"], "");
    expect_logged(&cluster, "disarmed", 1);
}
