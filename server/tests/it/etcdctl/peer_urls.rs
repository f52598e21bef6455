//! Tests members with several peer URLs, of which only the last one works.

use std::net::TcpListener;

use super::cluster::{Binary, Cluster, wait_until};
use crate::ports::free_addrs;

/// Runs etcdctl on member `n` until it succeeds, and returns its output.
fn eventually(cluster: &Cluster, n: usize, line: &str) -> String {
    let endpoint = format!("endpoints={}", cluster.client_addr(n));
    let arguments: Vec<_> = [&endpoint[..]].into_iter().chain(line.split(' ')).collect();
    let mut output = String::new();
    let done = wait_until(|| {
        output = cluster.etcdctl(&arguments, "");
        !output.contains("Error")
    });
    assert_eq!(done, Ok(()), "{line}: {output}");
    output
}

#[test(needs(ETCDCTL), slow)]
fn peers_are_reached_behind_urls_that_hang_or_refuse() {
    let mut cluster = Cluster::start(Binary::Mettled, 3);
    let members = eventually(&cluster, 0, "member list");
    let (mut sockets, mut flags) = (Vec::new(), Vec::new());
    for n in 0..3 {
        // URLs are sorted, and the lowest port must be the one that hangs.
        let mut addrs = free_addrs(3);
        addrs.sort();
        sockets.push(TcpListener::bind(addrs[0]).unwrap());
        let urls: Vec<_> = addrs.iter().map(|addr| format!("http://{addr}")).collect();
        let listed = members.lines().find(|line| line.contains(&cluster.peer_url(n))).unwrap();
        let (id, _) = listed.split_once(',').unwrap();
        eventually(&cluster, 0, &format!("member update {id} peer-urls={}", urls.join(",")));
        flags.push(format!("--listen-peer-urls={}", urls[2]));
    }
    // The members still advertise their old URLs, where nothing listens from now on.
    let restart = |cluster: &mut Cluster, n: usize| {
        cluster.start_member_with(n, &[&flags[n]]);
    };
    for n in 0..3 {
        eventually(&cluster, n, "get k");
    }
    for n in 0..3 {
        cluster.stop(n);
    }
    restart(&mut cluster, 0);
    restart(&mut cluster, 1);
    for value in 0..10 {
        eventually(&cluster, 0, &format!("put k {value}"));
    }
    restart(&mut cluster, 2);
    let granted = eventually(&cluster, 2, "lease grant 600");
    let lease = granted.split(' ').nth(1).unwrap();
    for n in 0..3 {
        assert_eq!(eventually(&cluster, n, "get k"), "k\n9\n");
        let renewed = eventually(&cluster, n, &format!("lease keep-alive --once {lease}"));
        assert!(renewed.contains("TTL(600)"), "{renewed}");
    }
}
