//! Tests the Lock and Election services.

use super::*;

pub(super) fn lease(user: &User, id: i64) -> Value {
    user.ok("lease/grant", json!({ "ID": id, "TTL": 600 }));
    json!({ "name": b64("b/lock"), "lease": id, "value": b64(&format!("value-{id}")) })
}

pub(super) fn wait_for_queue(user: &User, length: usize) {
    let queue = json!({ "key": b64("b/lock/"), "range_end": b64("b/lock0") });
    let now = || user.ok("kv/range", queue.clone())["kvs"].as_array().map_or(0, Vec::len);
    wait_until(|| now() == length)
        .unwrap_or_else(|()| panic!("the queue has {} keys, not {length}", now()));
}

#[test(needs(ETCDCTL))]
fn etcdctl_waits_in_the_same_queue() {
    let cluster = start(Binary::Mettled, 1, &[]);
    let user = User::anonymous(&cluster, 0);
    let held = user.ok("lock/lock", lease(&user, 0x1f));
    assert_eq!(held["key"], b64("b/lock/1f"));
    let endpoint = format!("--endpoints={}", user.to);
    let mut etcdctl =
        std::process::Command::new(crate::etcdctl::cluster::which("etcdctl").unwrap());
    let mut waiter = etcdctl.args([&endpoint, "lock", "b/lock", "true"]).spawn().unwrap();
    wait_for_queue(&user, 2);
    let third = user.begin("lock/lock", &lease(&user, 2));
    wait_for_queue(&user, 3);
    assert!(waiter.try_wait().unwrap().is_none());
    user.ok("lock/unlock", json!({ "key": held["key"] }));
    assert!(waiter.wait().unwrap().success());
    assert!(receive(third).1.contains(&b64("b/lock/2")));
}

#[test]
fn a_waiter_leaves_the_queue_when_it_is_cancelled_or_its_lease_ends() {
    let cluster = start(Binary::Mettled, 1, &[]);
    enable(&cluster);
    let alice = User::log_in(&cluster, 0, "alice");
    alice.ok("lock/lock", lease(&alice, 1));
    for (id, path) in [(2, "lock/lock"), (3, "election/campaign")] {
        let request = lease(&alice, id);
        let cancelled = alice.begin(path, &request);
        wait_for_queue(&alice, 2);
        drop(cancelled);
        wait_for_queue(&alice, 1);
        let waiter = alice.begin(path, &request);
        wait_for_queue(&alice, 2);
        alice.ok("lease/revoke", json!({ "ID": id }));
        assert!(receive(waiter).1.contains("mutex: session is expired"), "{path}");
    }
    for name in ["r", "w"] {
        assert_eq!(alice.result("lock/lock", json!({ "name": b64(name) })), DENIED);
    }
}

#[test]
fn an_observer_sees_each_leader_and_its_values() {
    let cluster = start(Binary::Mettled, 1, &[]);
    let (user, name) = (User::anonymous(&cluster, 0), json!({ "name": b64("b/lock") }));
    assert_eq!(user.result("election/leader", name.clone()), "election: no leader");
    let mut observed = Lines::of(user.begin("election/observe", &name));
    let first = user.ok("election/campaign", lease(&user, 1))["leader"].take();
    assert_eq!(observed.next()["kv"]["value"], b64("value-1"));
    let second = user.begin("election/campaign", &lease(&user, 2));
    wait_for_queue(&user, 2);
    let proclaim =
        || user.result("election/proclaim", json!({ "leader": first, "value": b64("new") }));
    assert_eq!(proclaim(), OK);
    assert_eq!(observed.next()["kv"]["value"], b64("new"));
    user.ok("election/resign", json!({ "leader": first }));
    receive(second);
    assert_eq!(observed.next()["kv"]["value"], b64("value-2"));
    assert_eq!(user.ok("election/leader", name)["kv"]["lease"], "2");
    assert_eq!(proclaim(), "election: not leader");
}

#[test]
fn a_waiter_that_retries_and_gives_up_leaves_the_queue() {
    let mut cluster = start(Binary::Mettled, 1, &[]);
    let user = User::anonymous(&cluster, 0);
    user.ok("lock/lock", lease(&user, 1));
    let request = lease(&user, 2);
    let _first = user.begin("lock/lock", &request);
    wait_for_queue(&user, 2);
    cluster.kill(0);
    restart(&mut cluster, 0, &[]);
    wait_until_ready(&cluster, [0]);
    let second = user.begin("lock/lock", &request);
    let own = || user.ok("kv/range", json!({ "key": b64("b/lock/2") }));
    wait_until(|| own()["kvs"][0]["version"] == "2").unwrap();
    drop(second);
    wait_for_queue(&user, 1);
}

#[test]
fn a_proclamation_leaves_no_key_without_a_lease() {
    let cluster = start(Binary::Mettled, 1, &[]);
    let user = User::anonymous(&cluster, 0);
    let mut leader = user.ok("election/campaign", lease(&user, 1))["leader"].take();
    leader["lease"] = 0.into();
    user.ok("election/proclaim", json!({ "leader": leader, "value": b64("new") }));
    let kv = user.ok("election/leader", json!({ "name": b64("b/lock") }))["kv"].take();
    assert!(kv["lease"] == "1" && kv["value"] == b64("new"), "{kv}");
    let absent = json!({ "leader": { "key": b64("b/lock/9") } });
    assert_eq!(user.result("election/proclaim", absent), "election: not leader");
}

#[test(slow)]
fn without_a_quorum_an_observer_ends_and_a_cancelled_waiter_leaves_later() {
    let mut cluster = start(Binary::Mettled, 2, &[]);
    let user = User::anonymous(&cluster, 0);
    user.ok("election/campaign", lease(&user, 1));
    let waiter = user.begin("lock/lock", &lease(&user, 2));
    wait_for_queue(&user, 2);
    let (header, name) = ("Grpc-Metadata-hasleader: true\r\n", json!({ "name": b64("b/lock") }));
    let mut observed = Lines::of(send(user.to, "/v3/election/observe", header, &name.to_string()));
    assert_eq!(observed.next()["kv"]["lease"], "1");
    cluster.kill(1);
    assert!(observed.next().to_string().contains("etcdserver: no leader"));
    drop(waiter);
    // This takes as long to fail as the waiter's first attempt to leave.
    assert_ne!(user.put("k"), OK);
    restart(&mut cluster, 1, &[]);
    wait_until_ready(&cluster, 0..2);
    wait_for_queue(&user, 1);
}

#[test]
fn a_waiter_keeps_its_user_on_a_member_that_has_not_applied_auth_enable() {
    let mut cluster = start(Binary::Mettled, 3, &[]);
    assert_eq!(User::anonymous(&cluster, 2).put("k"), OK);
    cluster.stop(2);
    wait_until_ready(&cluster, 0..2);
    enable(&cluster);
    let alice = User::log_in(&cluster, 0, "alice");
    let held = alice.ok("lock/lock", lease(&alice, 1));
    let request = lease(&alice, 2);
    for n in 0..2 {
        cluster.signal(n, "-STOP");
    }
    restart(&mut cluster, 2, &[]);
    wait_until(|| TcpStream::connect(cluster.client_addr(2)).is_ok()).unwrap();
    let waiter = alice.at(&cluster, 2).begin("lock/lock", &request);
    for n in 0..2 {
        cluster.signal(n, "-CONT");
    }
    wait_for_queue(&alice, 2);
    alice.ok("lock/unlock", json!({ "key": held["key"] }));
    let response = Lines::of(waiter).next();
    assert_eq!(response["key"], b64("b/lock/2"), "{response}");
}
