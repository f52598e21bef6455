//! A list of faults, as `--faults`, a test or a system file gives it: kinds, families, and `all`.

use super::{Kind, named};
use crate::kinds::Declaration;
use crate::nearest;

/// Stands for every kind that damages no data.
pub const ALL: &str = "all";

/// The families whose faults need nothing from the system under test.
const FAMILIES: [&str; 4] = ["network", "process", "disk", "clock"];
/// The kinds of those families that reach into `mettled`.
const ONLY_METTLED: [&str; 2] = ["stall_task", "alter_state"];

/// The faults that a healthy machine can meet. None changes bytes that a program did not write. Those of a group test
/// the same code.
const GROUPS: [&[&str]; 7] = [
    &[
        "partition",
        "partition_one_way",
        "isolate",
        "isolate_client",
        "partition_bridge",
        "partition_ring",
        "flap",
        "swizzle",
        "slow_link",
        "reset",
        "clog",
        "bandwidth",
        "loss",
        "duplicate",
        "reorder",
        "connect_refused",
        "connect_hang",
    ],
    &[
        "kill",
        "power_loss",
        "power_loss_many",
        "lost_unsynced",
        "torn_write",
        "lost_rename",
        "crash_loop",
        "crash_at",
    ],
    &["pause", "slow_cpu", "slow_disk", "slow_sync", "stalled_disk"],
    &["stop"],
    &["read_error", "write_error", "sync_error"],
    &["disk_full", "no_space"],
    &["clock_offset", "clock_step", "clock_freeze", "clock_strobe", "clock_drift"],
];

fn family(kind: &str) -> &'static str {
    named(kind).map_or("", |(family, _)| family.name)
}

/// Returns whether a kind applies to any system, and not only to a server of etcd's API.
pub fn applies_to_any_system(kind: &Kind) -> bool {
    FAMILIES.contains(&family(kind.word))
        && !ONLY_METTLED.contains(&kind.word)
        && Declaration::named(kind.word).is_none()
}

/// Splits a list at its commas.
pub fn words(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|word| !word.is_empty())
}

/// Returns the kinds that a word stands for. A family stands for its kinds that damage no data.
pub fn kinds(word: &str) -> Result<Vec<&'static str>, String> {
    if let Some((_, kind)) = named(word) {
        return Ok(vec![kind.word]);
    }
    if word == ALL || FAMILIES.contains(&word) {
        return Ok(GROUPS
            .concat()
            .into_iter()
            .filter(|kind| word == ALL || family(kind) == word)
            .collect());
    }
    Err(match nearest(word, &[&super::words()[..], &FAMILIES].concat()) {
        Some(similar) => format!("unknown fault `{word}`: did you mean `{similar}`?"),
        None => format!(
            "unknown fault `{word}`; write {ALL}, {}, or a kind that `mettle faults` lists",
            FAMILIES.join(", ")
        ),
    })
}

/// Describes each group of `all` that has none of the kinds for which `was_drawn` holds.
pub fn missing(was_drawn: impl Fn(&str) -> bool) -> Vec<String> {
    let absent = GROUPS.iter().filter(|kinds| !kinds.iter().any(|kind| was_drawn(kind)));
    let examples: Vec<&str> = absent.map(|kinds| kinds[0]).collect();
    let describe = |name: &&str| {
        let own: Vec<&str> =
            examples.iter().copied().filter(|kind| family(kind) == *name).collect();
        (!own.is_empty()).then(|| format!("{name} faults such as {}", own.join(" or ")))
    };
    FAMILIES.iter().filter_map(describe).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_is_the_sum_of_the_families_and_damages_no_data() {
        let all = kinds(ALL).unwrap();
        assert_eq!(
            FAMILIES.map(|name| kinds(name).unwrap().len()).iter().sum::<usize>(),
            all.len()
        );
        let is_harmless = |kind: &Kind| applies_to_any_system(kind) && !kind.damages;
        assert!(all.iter().all(|word| is_harmless(named(word).unwrap().1)));
        assert!(kinds("netwrok").unwrap_err().contains("did you mean `network`"));
    }

    #[test]
    fn a_group_is_missing_only_without_any_of_its_kinds() {
        let drawn = ["flap", "kill", "slow_disk", "no_space"];
        let expected = [
            "process faults such as stop",
            "disk faults such as read_error",
            "clock faults such as clock_offset",
        ];
        assert_eq!(missing(|kind| drawn.contains(&kind)), expected);
    }
}
