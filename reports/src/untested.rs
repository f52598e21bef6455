//! Tells the promises that a run has tested from those that had no case.

use std::collections::BTreeSet;

use mettle_scenarios::checks;

use crate::checks::{AVAILABILITY, FAMILIES, OTHER_FAMILY, family};
use crate::guarantees::examined;
use crate::verdict::{LEADER_CHANGES, SINGLE_MEMBER, Verdict};

/// Returns the families whose checks had cases. Checks of no family go by the first part of their id.
///
/// The simulator's own final requests are no test of availability, because they follow the faults.
pub(crate) fn tested_families(verdict: &Verdict) -> Vec<&str> {
    let all = examined(verdict);
    let names = all.iter().filter_map(|it| match family(it.id) {
        OTHER_FAMILY => it.id.split_once('.').map(|(first, _)| first),
        family => Some(family),
    });
    let mut left: BTreeSet<&str> = names.collect();
    if verdict.availability_requests() == Some(0) {
        left.remove(AVAILABILITY);
    }
    let mut names: Vec<&str> = FAMILIES.iter().filter_map(|(name, _)| left.take(*name)).collect();
    names.extend(left);
    names
}

/// Returns the promises that a run of etcd's API has not tested: families of checks, and a change of leader.
pub(crate) fn promises(verdict: &Verdict) -> Vec<&'static str> {
    if verdict.availability_requests().is_none() {
        return Vec::new();
    }
    let tested = tested_families(verdict);
    let families = FAMILIES.iter().map(|(name, _)| *name);
    let families = families.filter(|name| *name != OTHER_FAMILY && !tested.contains(name));
    let has_kept_its_leader = verdict.seen.get(LEADER_CHANGES) == Some(&0)
        && verdict.features().all(|feature| feature != SINGLE_MEMBER);
    families.chain(has_kept_its_leader.then_some("a change of leader")).collect()
}

/// Returns the ids of the checks that had no case in a run of etcd's API, in alphabetical order.
pub(crate) fn checks(verdict: &Verdict) -> Vec<&str> {
    if verdict.availability_requests().is_none() {
        return Vec::new();
    }
    let listed = verdict.examined.keys().map(|name| checks::id(name));
    let mut ids: BTreeSet<&str> = listed.chain(checks::all().map(|check| check.id)).collect();
    for check in examined(verdict) {
        ids.remove(check.id);
    }
    ids.into_iter().collect()
}
