//! Counts what the faults of a plan did to the network and the disks, under names such as `isolate bytes_held`.
//!
//! `effects` decides whether a fault had any effect. These counters show that each part of a fault works: for example,
//! that both directions of a link were cut, or that some sectors were torn and others lost.

use std::collections::BTreeMap;

use mettle_scenarios::plan::PlannedFault;
use mettle_world::disk::DiskHandle;
use mettle_world::net::NetEffect;
use mettle_world::stream::FaultId;
use serde::Serialize;
use serde_json::Value;

/// Returns the non-zero counters, keyed by the kind of fault and the counter's name.
pub(crate) fn of(
    actions: &[PlannedFault],
    net: &dyn Fn(FaultId) -> NetEffect,
    disks: &DiskHandle,
) -> BTreeMap<String, u64> {
    let mut sums = BTreeMap::new();
    for planned in actions {
        let (id, word) = (FaultId(planned.id), planned.fault.word());
        add(&mut sums, word, &net(id));
        add(&mut sums, word, &disks.effect(id));
        for loss in disks.power_losses(id) {
            add(&mut sums, word, &loss);
        }
    }
    sums
}

/// Adds each numeric field of `effect` to `sums`.
fn add(sums: &mut BTreeMap<String, u64>, word: &str, effect: &impl Serialize) {
    let Ok(Value::Object(counters)) = serde_json::to_value(effect) else { return };
    for (name, count) in counters {
        let count = count.as_u64().unwrap_or(0);
        if count > 0 {
            *sums.entry(format!("{word} {name}")).or_default() += count;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_are_added_up_under_their_own_names() {
        let mut sums = BTreeMap::new();
        for bytes_held in [3, 4] {
            add(&mut sums, "isolate", &NetEffect { bytes_held, ..NetEffect::default() });
        }
        assert_eq!(sums, BTreeMap::from([("isolate bytes_held".to_owned(), 7)]));
    }
}
