//! Large clusters, roles, late nodes, and conditions on what they publish.

use std::collections::{BTreeMap, BTreeSet};
use std::net::UdpSocket;

use mettle::{Error, Node, Role, Sim};

use crate::systems::{Remote, fails, idle, ms, rejects, request, serve, short, tool};

type Numbers = BTreeMap<u64, u64>;

fn announce(node: Node) -> Result<(), Error> {
    node.publish("id", node.id());
    idle()
}

/// Counts the nodes that it has heard from. It greets them in the first `rounds` rounds.
fn gossip(node: &Node, rounds: u32) -> Result<(), Error> {
    let (socket, mut heard) = (UdpSocket::bind(node.addr(4000))?, BTreeSet::new());
    socket.set_nonblocking(true)?;
    for round in 0..u32::MAX {
        std::thread::sleep(ms(200));
        for peer in node.cluster().iter().filter(|_| round < rounds) {
            socket.send_to(&[0], peer.addr(4000))?;
        }
        heard.extend(std::iter::from_fn(|| socket.recv_from(&mut [0]).ok()));
        node.publish("heard", heard.len());
    }
    Ok(())
}

fn gossiping(rounds: u32) -> Sim {
    let cluster = Sim::processes(4, move |node| gossip(&node, rounds)).without_model();
    cluster
        .single_process()
        .eventually("heard", |heard: &Numbers| heard.values().all(|count| *count == 4))
}

#[test]
fn gossip_needs_no_client() {
    let summary = gossiping(u32::MAX).duration(ms(3000)).seeds(0..2).twice().try_run().unwrap();
    assert!(summary.checks == 2 && summary.operations == 0 && summary.faults > 0, "{summary}");
}

#[test]
fn gossip_that_ends_does_not_converge() {
    let sim = short(gossiping(2), 4, "{ kind = 'kill', target = 'm2', at = '1s', for = '10ms' }");
    fails(sim, "converge", &["1 on m2, 4 on m1 m3 m4", "4 threads blocked", "gossip"]);
}

#[test]
fn the_largest_cluster_is_checked_and_replayed() {
    let mut was_complete = false;
    let sim =
        Sim::processes(128, announce).without_model().invariant("id", move |ids: &Numbers| {
            was_complete |= ids.len() == 128;
            !was_complete || ids.contains_key(&128)
        });
    let faults = "{ kind = 'kill', target = 'm128', at = '1s' }, \
                  { kind = 'kill', target = 'm70', at = '1s', for = '1ms' }";
    let found = fails(short(sim, 128, faults), "invariant", &["after a change on m70"]);
    tool("replay", &found, "the same as recorded");
}

#[test]
fn an_invariant_sees_a_state_that_lasts_no_time() {
    let main = |node: Node| {
        node.publish("id", 0);
        announce(node)
    };
    let sim = Sim::processes(2, main).without_model().allow_panics();
    let sim = sim.invariant("id", |ids: &Numbers| ids.values().all(|id| 2 / id > 0));
    fails(short(sim, 2, ""), "invariant", &["\"id\" panicked", "divide by zero"]);
}

#[test]
fn a_test_may_try_several_sizes() {
    for nodes in [2, 6] {
        let sim = Sim::processes(nodes, announce)
            .without_model()
            .invariant("id", |it: &Numbers| it.len() <= 6);
        assert_eq!(short(sim, nodes, "").try_run().unwrap().checks, u64::from(nodes));
    }
}

#[test]
fn a_run_that_checks_nothing_does_not_pass() {
    let sim = Sim::processes(1, announce).without_model().blocking_setup(|_| Ok(()));
    fails(short(sim, 1, ""), "floor", &["nothing was checked"]);
}

#[test]
fn a_misspelt_key_is_an_error() {
    let sim = Sim::processes(1, announce).without_model().invariant("id", |_: &Numbers| true);
    rejects(short(sim.invariant("di", |_: &Numbers| true), 1, ""), "no node published \"di\"");
}

#[test]
fn a_state_of_another_type_is_an_error() {
    let sim = Sim::processes(1, announce).without_model();
    rejects(
        short(sim.invariant("id", |_: &BTreeMap<u64, bool>| true), 1, ""),
        "expected a boolean",
    );
}

#[test]
fn a_misspelt_role_is_an_error() {
    let sim = Sim::processes(1, |node| announce(node.with_role("nod").remove(0))).without_model();
    rejects(short(sim, 1, ""), "unknown role `nod`; the roles are: node");
}

fn tiers() -> Sim {
    let store = Role::new("store", 1, |node| {
        node.set_applied(7);
        serve(node)
    });
    let proxy = Role::new("proxy", 1, serve);
    Sim::roles([store, proxy.clone(), proxy.joins_after(ms(500))])
        .clients::<Remote>(2)
        .keys(2)
        .pace(ms(300))
}

#[test]
fn a_node_joins_after_the_setup() {
    let sim = tiers().setup(async |it| request(&it.nodes()[0], 9, 5).await.map(drop)).script(
        "late",
        async |context| {
            let late = &context.with_role("proxy")[1];
            tokio::time::sleep(ms(400)).await;
            assert!(late.joins_later() && !late.has_joined());
            tokio::time::sleep(ms(200)).await;
            assert_eq!((late.has_joined(), request(late, 9, 0).await?), (true, 5));
            Ok(())
        },
    );
    let sim = short(
        sim,
        3,
        "{ kind = 'power_loss', keep = 'none', target = 'all', at = '0s', for = '250ms' }",
    )
    .pace(ms(9000));
    assert_eq!(sim.clone().twice().try_run().unwrap().restarts, 2);
    rejects(sim.duration(ms(500)), "the role `proxy` joins after 500ms");
}

#[test]
fn damage_spares_a_majority_of_each_role() {
    rejects(
        short(tiers(), 3, "{ kind = 'wipe', target = 'm1', at = '1s' }"),
        "none of 1 planned fault fired",
    );
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn the_tools_keep_the_roles_and_the_setup() {
    let faults = "{ kind = 'pause', at = '100ms', for = '10ms' }, \
                  { kind = 'power_loss', keep = 'none', target = 'm1', after = 'probe:file written', \
                  delay = '300ms', at = '600ms' }";
    let sim = short(tiers().blocking_setup(|_| Ok(())), 3, faults).shrink_for(ms(60_000));
    let found = fails(sim, "linearizability", &["to 1 fault, 1 operation, 3 nodes"]);
    assert!(!std::fs::read_to_string(found.report.join("plan.json")).unwrap().contains("probe:"));
    tool("replay", &found, "the same as recorded");
    tool("why", &found, "cause: removing it lets the run pass");
}
