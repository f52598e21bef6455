//! A list of faults, as a test, a system file or `--faults` gives it.

use mettle_scenarios::fault::{self, Kind};
use mettle_scenarios::kinds::Declaration;
use mettle_scenarios::nearest;

/// The families of faults that need nothing from the system, and their kinds that do.
const SUPPORTED_FAMILIES: [&str; 4] = ["network", "process", "disk", "clock"];
const ONLY_METTLE: [&str; 2] = ["stall_task", "alter_state"];

/// The faults of a swarm that names none. Any system that promises to survive crashes and partitions survives these.
pub(crate) const DEFAULT: &str = "partition, partition_one_way, isolate, slow_link, reset, partition_bridge, flap, clog, loss, \
                                  kill, power_loss, power_loss_many, lost_unsynced, lost_rename, crash_loop, pause, slow_disk, slow_sync";

/// Stands for the kinds of all [`FAMILIES`].
const ALL: &str = "all";
/// Lets a torn sector hold garbage. It is no kind, but changes each power loss.
const GARBAGE: &str = "garbage";

/// The faults that a healthy machine can meet, by what they test. None changes bytes that a program did not write.
const FAMILIES: [(&str, &[&str]); 7] = [
    (
        "network faults",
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
    ),
    (
        "crashes",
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
    ),
    ("delays", &["pause", "slow_cpu", "slow_disk", "slow_sync", "stalled_disk"]),
    ("graceful stops", &["stop"]),
    ("disk errors", &["read_error", "write_error", "sync_error"]),
    ("full disks", &["disk_full", "no_space"]),
    (
        "clock faults",
        &["clock_offset", "clock_step", "clock_freeze", "clock_strobe", "clock_drift"],
    ),
];

pub(crate) fn supported() -> Vec<&'static str> {
    let is_supported = |(family, kind): &(&fault::Family, &Kind)| {
        SUPPORTED_FAMILIES.contains(&family.name)
            && !ONLY_METTLE.contains(&kind.word)
            && Declaration::named(kind.word).is_none()
    };
    fault::all().filter(is_supported).map(|(_, kind)| kind.word).collect()
}

pub(crate) fn require_supported(word: &str) -> Result<(), String> {
    let supported = supported();
    if supported.contains(&word) {
        return Ok(());
    }
    Err(match (fault::named(word), nearest(word, &supported)) {
        (Some(_), _) => format!("the fault `{word}` is not supported for your own system"),
        (None, Some(similar)) => format!("unknown fault `{word}`: did you mean `{similar}`?"),
        (None, None) => format!("unknown fault `{word}`; allowed: {ALL}, {}", supported.join(", ")),
    })
}

pub(crate) fn words(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|word| !word.is_empty())
}

/// Returns the kinds that a list names.
pub(crate) fn kinds(list: &str) -> Result<Vec<&str>, String> {
    let mut kinds = Vec::new();
    for word in words(list) {
        match word {
            ALL => kinds.extend(FAMILIES.iter().flat_map(|(_, kinds)| kinds.iter().copied())),
            GARBAGE => {}
            _ => kinds.push(require_supported(word).map(|()| word)?),
        }
    }
    Ok(kinds)
}

pub(crate) fn has_garbage(list: &str) -> bool {
    words(list).any(|word| word == GARBAGE)
}

/// Returns the families of `all` that have none of the kinds for which `was_drawn` holds.
pub(crate) fn families_without(was_drawn: impl Fn(&str) -> bool) -> Vec<&'static str> {
    let absent = FAMILIES.iter().filter(|(_, kinds)| !kinds.iter().any(|kind| was_drawn(kind)));
    absent.map(|(name, _)| *name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_has_the_defaults_and_damages_no_data() {
        let all = kinds(ALL).unwrap();
        assert!(words(DEFAULT).all(|word| all.contains(&word)));
        for word in all {
            require_supported(word).unwrap();
            assert!(!fault::named(word).unwrap().1.damages, "{word}");
        }
        assert!(!has_garbage(ALL) && has_garbage("all, garbage"));
    }
}
