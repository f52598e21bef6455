//! The lists of faults that apply to any system.

use mettle_scenarios::fault::{self, list};

/// The faults of a swarm that names none. Any system that promises to survive crashes and partitions survives these.
pub(crate) const DEFAULT: &str = "partition, partition_one_way, isolate, slow_link, reset, partition_bridge, flap, clog, loss, \
    kill, power_loss, power_loss_many, lost_unsynced, lost_rename, crash_loop, pause, slow_disk, slow_sync";

/// Lets a torn sector hold garbage. It is no kind, but changes each power loss.
const GARBAGE: &str = "garbage";

pub(crate) fn supported() -> Vec<&'static str> {
    fault::all()
        .filter(|(_, kind)| list::applies_to_any_system(kind))
        .map(|(_, kind)| kind.word)
        .collect()
}

pub(crate) fn require_supported(word: &str) -> Result<(), String> {
    let unsupported = list::kinds(word)?.into_iter().find(|kind| !supported().contains(kind));
    unsupported.map_or(Ok(()), |kind| {
        Err(format!("the fault `{kind}` is not supported for your own system"))
    })
}

/// Returns the kinds that a list names.
pub(crate) fn kinds(text: &str) -> Result<Vec<&'static str>, String> {
    let of_word = |word| require_supported(word).and_then(|()| list::kinds(word));
    Ok(list::words(text)
        .filter(|word| *word != GARBAGE)
        .map(of_word)
        .collect::<Result<Vec<_>, _>>()?
        .concat())
}

pub(crate) fn has_garbage(text: &str) -> bool {
    list::words(text).any(|word| word == GARBAGE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_has_the_defaults_but_no_garbage() {
        let all = kinds(list::ALL).unwrap();
        assert!(list::words(DEFAULT).all(|word| all.contains(&word)));
        assert!(!has_garbage(list::ALL) && has_garbage("all, garbage"));
    }
}
