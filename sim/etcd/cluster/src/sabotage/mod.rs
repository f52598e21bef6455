//! The names of all sabotages: deliberate defects in the simulator and the harness. See [`mettle_world::sabotage`].
//!
//! `sim/etcd/tests/sabotages` enables them one at a time, and a small sweep or a unit test must fail each time. Names that
//! begin with `leak` are sources of nondeterminism.

#[cfg(madsim)]
pub(crate) mod leak;

pub use mettle_world::sabotage::VARIABLE;
pub use mettle_world::sabotaged;

/// Every sabotage. `sabotaged!` rejects any other name at compile time.
pub const NAMES: &[&str] = &[
    "refusals are recorded as unknown",
    "times are blurred by a millisecond",
    "the quiet time is not recorded",
    "answers lose their header",
    "watchers are not told what was compacted",
    "watchers leave when the traffic ends",
    "no transaction in a transaction",
    "clients have the usual mix",
    "isolation cuts one direction",
    "a cut loses no acknowledgement",
    "a power loss keeps nothing",
    "no sector is torn",
    "a sync takes effect at once",
    "every member has served again",
    "every end is explained",
    "no fact is heard",
    "no last look at the disks",
    "no copy is opened",
    "hashes never contradict",
    "the service is not judged",
    "broken guarantees are left out",
    "both surroundings are alike",
    "leak: unbiased select",
    "leak: hash order",
    "leak: thread",
    "leak: real clock",
    "leak: environment",
    "leak: address order",
    "leak: static counter",
    "leak: raw entropy",
];

/// Returns the sabotages that are enabled in this process.
///
/// # Panics
/// If [`VARIABLE`] has an unknown name.
pub fn enabled() -> &'static [String] {
    let names = mettle_world::sabotage::enabled();
    let unknown = names.iter().find(|name| !NAMES.contains(&name.as_str()));
    assert_eq!(unknown, None, "{VARIABLE} names an unknown sabotage");
    names
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_sabotages_of_the_world_and_the_observer_are_listed() {
        for name in mettle_world::sabotage::NAMES.iter().chain(mettle_observe::sabotage::NAMES) {
            assert!(super::NAMES.contains(name), "{name}");
        }
    }
}
