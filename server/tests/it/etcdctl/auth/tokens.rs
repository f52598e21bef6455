//! Tests the validity and expiry of simple tokens and JWTs, and that passwords and tokens never leak.

use super::*;

#[test]
fn a_simple_token_ends_with_its_password_its_user_and_authentication() {
    let cluster = start(Binary::Mettled, 1, &[]);
    let root = enable(&cluster);
    let alice = || User::log_in(&cluster, 0, "alice");
    let (first, bearer) =
        (alice(), User { token: format!("Bearer {}", alice().token), ..root.clone() });
    assert_eq!([first.get("r"), bearer.get("r")], [OK; 2]);
    root.ok("auth/user/changepw", json!({ "name": "alice", "password": PASSWORD }));
    let second = alice();
    assert_eq!([first.get("r"), second.get("r")], [INVALID, OK]);
    root.ok("auth/user/delete", json!({ "name": "alice" }));
    assert_eq!(second.get("r"), INVALID);
    // A token ends in a log index. Given one this far ahead, etcd would wait for it until the request times out.
    assert_eq!(User { token: "abcdefghijklmnop.999999".into(), ..second }.get("r"), INVALID);
    root.ok("auth/disable", json!({}));
    root.ok("auth/enable", json!({}));
    assert_eq!(root.get("r"), INVALID);
}

#[test]
fn no_login_succeeds_with_an_empty_token_flag() {
    let cluster = start(Binary::Mettled, 1, &["--auth-token="]);
    let admin = User::anonymous(&cluster, 0);
    let login = json!({ "name": "root", "password": PASSWORD });
    admin.ok("auth/user/add", login.clone());
    admin.ok("auth/user/grant", json!({ "user": "root", "role": "root" }));
    admin.ok("auth/enable", json!({}));
    let result = admin.result("auth/authenticate", login);
    assert!(result.contains("authentication failed"), "{result}");
}

#[test]
fn a_new_password_is_hashed_at_the_configured_cost() {
    let mut cluster = start(Binary::Mettled, 1, &["--bcrypt-cost=5"]);
    let admin = User::anonymous(&cluster, 0);
    admin.ok("auth/user/add", json!({ "name": "alice", "password": PASSWORD }));
    cluster.stop(0);
    let wal = std::fs::read_dir(cluster.data_dir(0).join("wal")).unwrap();
    let mut segments = wal.map(|it| std::fs::read(it.unwrap().path()).unwrap());
    assert!(segments.any(|it| String::from_utf8_lossy(&it).contains("$2a$05$")));
}

/// etcd#12385: the client must learn from the cancellation that it has to log in again.
#[test]
fn an_unused_simple_token_expires() {
    let cluster = start(Binary::Mettled, 1, &["--auth-token-ttl=1"]);
    let root = enable(&cluster);
    // Polling would renew the token.
    std::process::Command::new("sleep").arg("1.2").status().unwrap();
    assert_eq!(root.watch("k", ""), format!("rpc error: code = Unauthenticated desc = {INVALID}"));
    assert_eq!(User::log_in(&cluster, 0, "root").watch("k", ""), OK);
}

/// etcd#9695: lease expiry crashed a member that used JWT.
#[test]
fn a_jwt_ages_with_the_policy_and_expires() {
    let mut cluster = Cluster::start_some(Binary::Mettled, 1, 0);
    std::fs::write(cluster.path("secret"), "a shared secret").unwrap();
    let flag =
        format!("--auth-token=jwt,sign-method=HS256,priv-key={},ttl=5s", cluster.path("secret"));
    restart(&mut cluster, 0, &[&flag]);
    wait_until_ready(&cluster, [0]);
    let root = enable(&cluster);
    let alice = User::log_in(&cluster, 0, "alice");
    assert_eq!([alice.put("w"), alice.put("r")], [OK, DENIED]);
    root.ok("auth/role/add", json!({ "name": "other" }));
    assert_eq!([alice.put("w"), alice.get("r")], ["etcdserver: revision of auth store is old"; 2]);
    alice.ok("lease/grant", json!({ "ID": 2, "TTL": 600 }));
    alice.ok("lease/revoke", json!({ "ID": 2 }));
    alice.ok("lease/grant", json!({ "ID": 1, "TTL": 1 }));
    wait_until(|| alice.get("r") == INVALID).expect("the token must expire");
    let root = User::log_in(&cluster, 0, "root");
    assert_eq!(root.ok("lease/timetolive", json!({ "ID": 1 }))["TTL"], "-1");
}

#[test]
fn a_jwt_ends_with_the_password_of_its_user() {
    let mut cluster = Cluster::start_some(Binary::Mettled, 1, 0);
    std::fs::write(cluster.path("secret"), "a shared secret").unwrap();
    let flag = format!("--auth-token=jwt,sign-method=HS256,priv-key={}", cluster.path("secret"));
    restart(&mut cluster, 0, &[&flag]);
    wait_until_ready(&cluster, [0]);
    let root = enable(&cluster);
    root.ok("auth/user/changepw", json!({ "name": "root", "password": "another" }));
    let back = root.result("auth/user/changepw", json!({ "name": "root", "password": PASSWORD }));
    assert_eq!(back, INVALID);
}

/// CVE-2021-28235, etcd#20941 and etcd#11943: passwords and tokens reached the log and the WAL.
#[test]
fn passwords_and_tokens_reach_no_file_metric_or_error() {
    let flags = ["--log-level=debug", "--warning-unary-request-duration=1ns"];
    let mut cluster = start(Binary::Mettled, 1, &flags);
    let root = enable(&cluster);
    root.ok("auth/user/changepw", json!({ "name": "alice", "password": PASSWORD }));
    let mut outputs = vec![
        root.call("auth/authenticate", json!({ "name": "absent", "password": PASSWORD }))
            .to_string(),
        root.call("auth/authenticate", json!({ "name": "root", "password": [PASSWORD] }))
            .to_string(),
        root.call("auth/user/add", json!({ "name": "u", "options": PASSWORD })).to_string(),
        cluster.metrics(0),
    ];
    cluster.stop(0);
    outputs.push(cluster.log(0));
    let wal =
        std::fs::read_dir(cluster.data_dir(0).join("wal")).unwrap().map(|it| it.unwrap().path());
    let files = wal.chain([cluster.data_dir(0).join("state.redb")]);
    outputs.extend(
        files.map(|path| String::from_utf8_lossy(&std::fs::read(path).unwrap()).into_owned()),
    );
    assert!(
        outputs.iter().filter(|it| it.contains("alice")).count() >= 2,
        "the files must have been read"
    );
    assert!(!outputs.iter().any(|it| it.contains(PASSWORD) || it.contains(&root.token[..16])));
}

/// CVE-2021-28235 and etcd#20941: etcd logged the passwords of gRPC calls, and the tokens that it rejected.
#[test(needs(ETCDCTL))]
fn grpc_calls_and_rejected_tokens_leave_no_secret_in_the_log() {
    for kind in ["simple", "jwt,sign-method=HS256,priv-key=FILE"] {
        let mut cluster = Cluster::start_some(Binary::Mettled, 1, 0);
        std::fs::write(cluster.path("secret"), "a shared secret").unwrap();
        let tokens = format!("--auth-token={}", kind.replace("FILE", &cluster.path("secret")));
        let flags = [&tokens, "--log-level=debug", "--warning-unary-request-duration=1ns"];
        restart(&mut cluster, 0, &flags);
        wait_until_ready(&cluster, [0]);
        let root = enable(&cluster);
        let alice = User::log_in(&cluster, 0, "alice");
        root.ok("auth/user/changepw", json!({ "name": "alice", "password": PASSWORD }));
        assert_ne!(alice.get("r"), OK);
        assert_eq!(User { token: format!("{}x", alice.token), ..root }.get("r"), INVALID);
        let (user, bob) = (format!("--user=root:{PASSWORD}"), format!("bob:{PASSWORD}"));
        assert_eq!(cluster.etcdctl(&[&user, "user", "add", &bob], ""), "User bob created\n");
        cluster.stop(0);
        let log = cluster.log(0);
        assert!(log.contains("Auth/Authenticate") && log.contains("Auth/UserAdd"), "{log}");
        assert!(!log.contains(PASSWORD) && !log.contains(&alice.token[..16]), "{log}");
    }
}

#[test(slow)]
fn a_flood_of_logins_deposes_no_leader() {
    let cluster = start(Binary::Mettled, 3, &["--bcrypt-cost=10"]);
    let root = enable(&cluster);
    let status = || root.ok("maintenance/status", json!({}));
    let before = status();
    let leader = (0..3).map(|n| root.at(&cluster, n));
    let leads = |it: &User| {
        it.ok("maintenance/status", json!({}))["header"]["member_id"] == before["leader"]
    };
    let leader = leader.into_iter().find(leads).unwrap();
    let login = json!({ "name": "alice", "password": "wrong" });
    let flood: Vec<_> = (0..400).map(|_| leader.begin("auth/authenticate", &login)).collect();
    assert_eq!(leader.put("k"), OK);
    let responses: Vec<_> = flood.into_iter().map(|call| receive(call).1).collect();
    assert!(responses.iter().any(|it| it.contains("too many requests")));
    assert_eq!(status()["raftTerm"], before["raftTerm"]);
}
