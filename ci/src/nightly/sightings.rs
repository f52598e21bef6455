//! Tells new failures from those of earlier nights, by their signatures.

use mettle_reports::sweep::{self, Group};
use serde::{Deserialize, Serialize};

use super::record::NightlyRun;

/// The number of signatures that are remembered. The oldest are forgotten first.
const SIGNATURES_MAX: usize = 1000;

/// The nightly run that first had a signature.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Sighting {
    date: String,
    commit: Option<String>,
    seed_base: String,
}

impl Sighting {
    fn of(nightly: &NightlyRun) -> Sighting {
        let NightlyRun { date, commit, seed_base, .. } = nightly;
        Sighting { date: date.clone(), commit: commit.clone(), seed_base: seed_base.clone() }
    }
}

/// Carries the sightings of the recorded runs, oldest first, over to `nightly`, and adds its own.
pub(super) fn update(nightly: &mut NightlyRun, recorded: &[NightlyRun]) {
    let mut all = std::mem::take(&mut nightly.sightings);
    for run in recorded.iter().chain([&*nightly]) {
        let own =
            sweep::groups(&run.groups).into_iter().map(|it| (it.signature, Sighting::of(run)));
        for (signature, first) in run.sightings.clone().into_iter().chain(own) {
            all.entry(signature).or_insert(first);
        }
    }
    let mut all = Vec::from_iter(all);
    all.sort_by(|a, b| b.1.date.cmp(&a.1.date));
    nightly.sightings = all.into_iter().take(SIGNATURES_MAX).collect();
}

/// A group of failures, with a remark on when it was first seen.
type Dated = (Group, String);

/// Returns the groups that are new in this run, and those that were seen before.
pub(super) fn groups(nightly: &NightlyRun) -> (Vec<Dated>, Vec<Dated>) {
    let (own, mut new, mut seen) = (Sighting::of(nightly), Vec::new(), Vec::new());
    for group in sweep::groups(&nightly.groups) {
        let first = nightly.sightings.get(&group.signature).unwrap_or(&own);
        let commit = first.commit.as_deref().unwrap_or("unknown");
        let remark = format!("— first seen on {}, at commit {commit}", first.date);
        if *first == own { &mut new } else { &mut seen }.push((group, remark));
    }
    (new, seen)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn night(day: u32, checks: &[&str], recorded: &[NightlyRun]) -> NightlyRun {
        let failure = |check| {
            serde_json::from_value(serde_json::json!({ "checker": check, "count": 1 })).unwrap()
        };
        let mut nightly = NightlyRun {
            date: format!("2027-01-0{day}"),
            commit: Some(format!("c{day}")),
            groups: checks.iter().map(failure).collect(),
            ..NightlyRun::default()
        };
        update(&mut nightly, recorded);
        nightly
    }

    #[test]
    fn a_failure_is_new_once_and_keeps_its_first_commit() {
        let quiet = night(2, &[], &[night(1, &["header"], &[])]);
        // The first night's record is gone by now, and this night's was already written once.
        let written = night(3, &["header", "lease"], std::slice::from_ref(&quiet));
        let (new, seen) = groups(&night(3, &["header", "lease"], &[quiet, written]));
        let told = |groups: &[Dated]| -> Vec<String> {
            groups
                .iter()
                .map(|(it, remark)| format!("{} {remark}", it.messages[0].checker))
                .collect()
        };
        assert_eq!(told(&new), ["lease — first seen on 2027-01-03, at commit c3"]);
        assert_eq!(told(&seen), ["header — first seen on 2027-01-01, at commit c1"]);
    }
}
