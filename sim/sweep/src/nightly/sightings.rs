//! Tells new failures from those of earlier nights, by their signatures.

use mettle_reports::sweep::{self, Group};
use serde::{Deserialize, Serialize};

use super::Night;

/// The number of signatures that are remembered. The oldest are forgotten first.
const SIGNATURES_MAX: usize = 1000;

/// Begins the part of a signature that only a complete shrink reveals.
const NEEDS: &str = " (needs ";

/// The night that first had a signature.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sighting {
    date: String,
    commit: Option<String>,
    /// When one of its shards began.
    #[serde(default)]
    begun_ms: Option<u64>,
}

impl Sighting {
    fn of(night: &Night) -> Sighting {
        let Night { date, commit, begun_ms, .. } = night;
        Sighting { date: date.clone(), commit: commit.clone(), begun_ms: begun_ms.first().copied() }
    }

    fn is_of(&self, night: &Night) -> bool {
        self.begun_ms.is_some_and(|time| night.begun_ms.contains(&time))
    }
}

/// Carries the sightings of the recorded nights, oldest first, over to `night`, and adds its own.
pub(super) fn update<'a>(night: &mut Night, recorded: impl Iterator<Item = &'a Night>) {
    let mut all = std::collections::BTreeMap::new();
    let mut add = |other: &Night| {
        let groups = sweep::groups(&other.groups).into_iter();
        let own = groups.map(|group| (group.signature, Sighting::of(other)));
        for (signature, first) in other.sightings.clone().into_iter().chain(own) {
            all.entry(signature).or_insert(first);
        }
    };
    recorded.for_each(&mut add);
    add(night);
    let mut all = Vec::from_iter(all);
    all.sort_by(|one, other| other.1.date.cmp(&one.1.date));
    night.sightings = all.into_iter().take(SIGNATURES_MAX).collect();
}

/// Returns whether two signatures may be of one bug. A shrink can end in time on one night, and not on another.
fn agree(one: &str, other: &str) -> bool {
    let extends = |long: &str, short| long.split_once(NEEDS).is_some_and(|parts| parts.0 == short);
    one == other || extends(one, other) || extends(other, one)
}

/// A group of failures, with a remark on when it was first seen.
type Dated = (Group, String);

/// Returns the groups that are new in this night, and those that were seen before.
pub(super) fn groups(night: &Night) -> (Vec<Dated>, Vec<Dated>) {
    let mut new = Vec::new();
    let mut seen = Vec::new();
    let own = Sighting::of(night);
    for group in sweep::groups(&night.groups) {
        let earlier = night.sightings.iter().filter(|(signature, sighting)| {
            !sighting.is_of(night) && agree(signature, &group.signature)
        });
        let earlier = earlier.map(|(_, sighting)| sighting).min_by_key(|sighting| &sighting.date);
        let Sighting { date, commit, .. } = earlier.unwrap_or(&own);
        let commit = commit.as_ref().map(|commit| format!(", at commit {commit}"));
        let remark = format!("— first seen on {date}{}", commit.unwrap_or_default());
        if earlier.is_some() { &mut seen } else { &mut new }.push((group, remark));
    }
    (new, seen)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn night(day: u64, checks: &[&str], recorded: &[Night]) -> Night {
        let failure = |check| {
            serde_json::from_value(serde_json::json!({ "checker": check, "count": 1 })).unwrap()
        };
        let mut night = Night {
            date: format!("2027-01-0{day}"),
            begun_ms: vec![day],
            commit: Some(format!("c{day}")),
            groups: checks.iter().map(failure).collect(),
            ..Night::default()
        };
        update(&mut night, recorded.iter());
        night
    }

    #[test]
    fn a_failure_is_new_once_and_keeps_its_first_commit() {
        let quiet = night(2, &[], &[night(1, &["header"], &[])]);
        // The first night's record is gone by now, and this night's was already written once.
        let written = night(3, &["header", "lease"], std::slice::from_ref(&quiet));
        let (new, seen) = groups(&night(3, &["header", "lease"], &[quiet, written]));
        let lines = |groups: &[Dated]| -> Vec<String> {
            let line = |(group, remark): &Dated| format!("{} {remark}", group.messages[0].checker);
            groups.iter().map(line).collect()
        };
        assert_eq!(lines(&new), ["lease — first seen on 2027-01-03, at commit c3"]);
        assert_eq!(lines(&seen), ["header — first seen on 2027-01-01, at commit c1"]);
    }

    #[test]
    fn only_two_complete_shrinks_tell_one_symptom_apart() {
        let symptom = "broken kv: lost write";
        let crash = format!("{symptom} (needs crash)");
        assert!(agree(symptom, &crash) && agree(&crash, symptom));
        assert!(!agree(&crash, &format!("{symptom} (needs damage)")));
        assert!(!agree("broken kv: stale read", &crash));
    }
}
