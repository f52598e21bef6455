//! Tests that a swarm draws every allowed fault and no other, and that enough seeds leave some faults out.

use std::collections::BTreeSet;

use super::fault_rules::{DEPOSING, REPEATED_OVERLOAD_BYTES};
use super::leader_churn::RESET_INTERVAL;
use super::*;
use crate::fault::{Between, ClientFault, Fault, Group, Target};
use crate::settings::{OpWeights, Traffic};

/// The random streams of one seed.
struct Seed(u64);

/// A minimal pseudo-random generator.
struct TestRng(u64);

impl Sources for Seed {
    type Source = TestRng;

    fn source(&self, purpose: &str, ordinal: u64) -> TestRng {
        let stir = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        let name = purpose.bytes().chain(ordinal.to_le_bytes()).chain(self.0.to_le_bytes());
        TestRng(name.fold(0xcbf2_9ce4_8422_2325, stir))
    }
}

impl Random for TestRng {
    fn between(&mut self, low: u64, high: u64) -> u64 {
        self.0 = (self.0 ^ (self.0 >> 31)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        self.0 ^= self.0 >> 29;
        low + (u128::from(self.0) % (u128::from(high - low) + 1)) as u64
    }
}

const MINUTE: u64 = 60_000_000_000;

fn swarm(text: &str) -> Result<Swarm, LoadError> {
    let text = format!("title='t'\nwhy='w'\n[cluster]\n[swarm]\n{text}");
    crate::parse("x", "test/x", &text, &[])
        .map(|scenario| scenario.swarm.expect("the text has [swarm]"))
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn each_fault_is_drawn_by_some_seed_and_none_that_is_left_out() {
    let swarm = swarm("faults = 6\nunrest_permille = 0\nwithout = ['kill', 'wipe']").unwrap();
    for members in [1, 3, 5] {
        let mut drawn = BTreeSet::new();
        for seed in 0..1000 {
            let rules = swarm.faults(members, MINUTE, &["a probe"], &Seed(seed));
            assert_eq!(
                rules.len() % 6,
                0,
                "expected all faults, or none if every family is omitted"
            );
            let possible = rules.iter().filter(|rule| rule.fits(members));
            drawn.extend(possible.map(|rule| rule.fault.word()));
        }
        let possible = fault::all().map(|(_, kind)| kind).filter(|kind| {
            // A swarm corrupts only peer traffic.
            let needs_peers = kind.targets.needs_peers || kind.word == "corrupt_bytes";
            kind.targets.needs_members <= members
                && (members > 1 || !needs_peers)
                && !fault::Maintenance::has_word(kind.word)
                && !fault::executable::FAULTS.contains(&kind.word)
        });
        let possible: BTreeSet<&str> = possible.map(|kind| kind.word).collect();
        let missing: Vec<&&str> = possible.difference(&drawn).collect();
        // Only `kubernetes_permille` draws that workload.
        assert_eq!(missing, [&"kill", &"kubernetes", &"wipe"], "of {members} members");
    }
}

#[test]
fn maintenance_is_drawn_only_by_name_and_with_its_follow_up() {
    let swarm = swarm("faults = 1\nleft_out_permille = 0\nonly = ['found', 'put_back']").unwrap();
    for seed in 0..50 {
        let rules = swarm.faults(5, MINUTE, &[], &Seed(seed));
        let words: Vec<_> = rules.iter().map(|rule| rule.fault.word()).collect();
        assert_eq!(words, ["copy_data", "found"]);
        assert_eq!(rules[0].then.last().unwrap().fault.word(), "put_back");
    }
}

#[test]
fn a_repeating_overload_has_small_values() {
    let swarm = swarm("faults = 6\nrepeated_permille = 500\nleft_out_permille = 0").unwrap();
    let mut floods = BTreeSet::new();
    for rule in (0..300).flat_map(|seed| swarm.faults(3, MINUTE, &["a probe"], &Seed(seed))) {
        if let Fault::Client(ClientFault::Overload { bytes, .. }) = rule.fault {
            floods.insert((rule.every.is_some(), bytes));
        }
    }
    assert_eq!(floods, [(false, 4096), (true, REPEATED_OVERLOAD_BYTES)].into());
}

/// Excluding a fault kind is equivalent to removing it from the catalog, so this also covers adding a kind.
#[test]
fn adding_a_fault_kind_changes_only_the_draws_that_it_wins() {
    let with = swarm("faults = 6\nleft_out_permille = 0").unwrap();
    let without = swarm("faults = 6\nleft_out_permille = 0\nwithout = ['pause']").unwrap();
    let mut taken = 0;
    for seed in 0..200 {
        let [with, without] =
            [&with, &without].map(|swarm| swarm.faults(3, MINUTE, &["a"], &Seed(seed)));
        for (with, without) in with.iter().zip(&without) {
            if with.fault.word() == "pause" {
                taken += 1;
            } else {
                assert_eq!(with, without);
            }
        }
    }
    assert!((10..60).contains(&taken), "{taken} of 1200");
}

#[test]
fn families_and_operations_are_left_out_and_never_all_operations() {
    let all = swarm("left_out_permille = 1000").unwrap();
    assert!(all.faults(3, MINUTE, &[], &Seed(7)).is_empty());
    let mut traffic = Traffic::default();
    all.mix(&mut traffic, &Seed(7));
    assert_eq!((traffic.weights.put, traffic.weights.total()), (1, 1));
    let none = swarm("left_out_permille = 0\nunrest_permille = 0\nfaults = [3, 9]").unwrap();
    for seed in 0..20 {
        assert!([3, 9].contains(&none.faults(3, MINUTE, &["a"], &Seed(seed)).len()));
    }
    let mut traffic = Traffic::default();
    none.mix(&mut traffic, &Seed(7));
    assert_eq!(traffic.weights, OpWeights::usual());
}

#[test]
fn leader_faults_repeat_and_damaging_faults_do_not() {
    let swarm =
        swarm("repeated_permille = 1000\nunrest_permille = 1000\nleft_out_permille = 0").unwrap();
    let mut relapses = 0;
    for seed in 0..200 {
        let rules = swarm.faults(3, MINUTE, &["a"], &Seed(seed));
        let unrest = rules.last().expect("`unrest_permille` is 1000");
        assert_eq!(unrest.target, Target::Group(Group::Leader));
        assert!(DEPOSING.contains(&unrest.fault.word()), "{unrest:?}");
        relapses += unrest.then.iter().filter(|step| step.after.is_none()).count();
        let again = rules.iter().filter(|rule| rule.every.is_some() && deposes_leader(rule));
        assert_eq!(again.count(), 1, "only one fault may repeatedly depose the leader");
        for rule in rules.iter().filter(|rule| !deposes_leader(rule)) {
            assert_eq!(rule.every.is_none(), rule.fault.kind().damages, "{rule:?}");
            assert!(rule.every.is_none_or(|every| every.min_ns > rule.lasts.max_ns), "{rule:?}");
        }
    }
    assert!((30..100).contains(&relapses), "{relapses} of 200");
}

#[test]
fn connections_break_now_and_then_with_time_between() {
    let swarm = swarm("faults = 0\nunrest_permille = 1000\nleft_out_permille = 0").unwrap();
    let broken = |seed| {
        let rules = swarm.faults(3, MINUTE, &["a"], &Seed(seed));
        let breaks = rules.into_iter().find(|rule| rule.fault.word() == "reset");
        breaks.inspect(|rule| assert_eq!(rule.every, Some(RESET_INTERVAL))).is_some()
    };
    let count = (0..200).filter(|seed| broken(*seed)).count();
    assert!((60..140).contains(&count), "{count} of 200");
}

#[test]
fn bits_flip_between_members_only() {
    let swarm = swarm("only = ['corrupt_bytes']\nleft_out_permille = 0").unwrap();
    let rules = (0..50).flat_map(|seed| swarm.faults(3, MINUTE, &[], &Seed(seed)));
    let mut links = rules.filter_map(|rule| match rule.fault {
        Fault::Link(fault) => Some(fault.between()),
        _ => None,
    });
    assert!(links.all(|between| between == Between::Peers));
}

#[test]
fn an_unknown_fault_is_refused_by_name() {
    let error = swarm("without = ['kil']").unwrap_err().to_string();
    assert!(error.contains("kil") && error.contains("kill"), "{error}");
}

#[test]
fn only_small_workloads_without_leases_run_without_evidence() {
    let swarm = swarm("left_out_permille = 0").unwrap();
    let is_ever_unwatched = |clients, lease| {
        (0..100).any(|seed| {
            let weights = OpWeights { lease, ..OpWeights::usual() };
            let mut traffic = Traffic { clients, weights, ..Traffic::default() };
            swarm.mix(&mut traffic, &Seed(seed));
            !traffic.evidence
        })
    };
    assert!(is_ever_unwatched(4, 0));
    assert!(!is_ever_unwatched(5, 0) && !is_ever_unwatched(4, 1));
}

#[test]
fn compact_ahead_is_disabled_under_high_concurrency() {
    let swarm = swarm("").unwrap();
    let is_ever_ahead = |clients, rate| {
        (0..50).any(|seed| {
            let mut traffic = Traffic { clients, rate, ..Traffic::default() };
            swarm.mix(&mut traffic, &Seed(seed));
            traffic.compact_ahead
        })
    };
    assert!(is_ever_ahead(24, 0));
    assert!(!is_ever_ahead(25, 0) && !is_ever_ahead(4, 1));
}
