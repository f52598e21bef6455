//! Compares the table of drawn limits with the server's own.

use std::collections::BTreeSet;

use mettle_observe::spec::limits::{self, Drawn, LIMITS, PROBES};
use mettle_server::flags::visit_bounds;
use mettle_server::limits::{AUTH_NAME_BYTES_MAX, Limits, PILE_MAX};

use crate::server::{config, test_plan};

#[test]
fn the_workloads_know_the_servers_constants() {
    assert_eq!((limits::PILE_MAX, limits::AUTH_NAME_BYTES_MAX), (PILE_MAX, AUTH_NAME_BYTES_MAX));
}

#[test]
fn every_limit_of_the_server_is_drawn_or_has_a_reason() {
    let constants = include_str!("../../../../../server/core/src/limits.rs")
        .lines()
        .filter(|it| it.starts_with("pub"));
    let constants = constants.filter_map(|line| line.split_once(" const ")?.1.split(':').next());
    let mut all: BTreeSet<&str> = constants.collect();
    all.extend(["max-txn-ops", "max-request-bytes", "max-concurrent-streams"]);
    visit_bounds(&mut Limits::default(), |flag, _, _| {
        all.insert(flag);
    });
    let listed: BTreeSet<&str> = LIMITS.iter().map(|(name, _)| *name).collect();
    assert_eq!(&all ^ &listed, BTreeSet::new(), "update `LIMITS`");
}

#[test]
fn each_key_sets_its_limit_and_the_swarms_draw_it() {
    let swarm = include_str!("../../../../../scenarios/swarm/everything.toml");
    for (name, drawn) in LIMITS {
        let Drawn::Key(key) = drawn else { continue };
        assert!(swarm.contains(&format!("\n{key} = [")), "{key}");
        let values = [String::new(), format!("[limits]\n{key} = 100")].map(|text| {
            let (mut config, mut value) =
                (config(&test_plan(&text), mettle_world::member::Member::first(), 1), 0);
            visit_bounds(&mut config.limits, |flag, _, field| {
                if flag == *name {
                    value = *field;
                }
            });
            value
        });
        assert_ne!(values[0], values[1], "{name}");
    }
}

#[test]
fn the_probes_exist() {
    for (_, probe) in PROBES {
        let is_refusal = mettle_server::api::refusal_probes().any(|it| it == *probe);
        assert!(is_refusal || mettle_server::probe::is_known(probe), "{probe}");
    }
}
