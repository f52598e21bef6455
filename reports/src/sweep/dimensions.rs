//! The dimensions of the coverage matrix, and the combinations that are expected to be empty.

use mettle_scenarios::fault::{FAMILIES, Family};

use crate::verdict::SINGLE_MEMBER;

/// Stands for any feature or fault.
pub(super) const ANY: &str = "any";
/// Stands in place of a check family, in a cell that counts runs.
pub(super) const RUNS: &str = "runs";

/// The features that a sweep of the swarm should reach.
pub(super) const FEATURES: [&str; 10] = [
    "auth",
    "proxy",
    "caches",
    "arbiter",
    "replicas",
    "regions",
    "redb",
    SINGLE_MEMBER,
    "new_epoch",
    "directed_tests",
];

/// The pairs that no run is expected to combine, with the reason.
pub(super) const NEEDS: [([&str; 2], &str); 3] = [
    ([SINGLE_MEMBER, "arbiter"], "An arbiter holds no data, so it needs other members."),
    ([SINGLE_MEMBER, "replicas"], "A replica follows another member."),
    ([SINGLE_MEMBER, "regions"], "Regions differ in the latency between members."),
];

/// Returns why a cell of the matrix is expected to be empty.
pub(super) fn need(cell: [&str; 3]) -> Option<&'static str> {
    NEEDS.iter().find(|(pair, _)| pair.iter().all(|it| cell.contains(it))).map(|(_, why)| *why)
}

/// Returns `runs` and the families of checks.
pub(super) fn columns() -> Vec<&'static str> {
    [RUNS].into_iter().chain(crate::checks::FAMILIES.map(|(name, _)| name)).collect()
}

pub(super) fn fault_family(family: &Family) -> String {
    format!("{} faults", family.name)
}

/// Returns `any` and the families of faults.
pub(super) fn fault_rows() -> Vec<String> {
    let mut all = vec![ANY.to_owned()];
    for name in FAMILIES.map(fault_family) {
        if !all.contains(&name) {
            all.push(name);
        }
    }
    all
}
