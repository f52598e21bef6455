//! Failures that say the same are one group: the checker, and the clause that the sweep gives.

use serde::{Deserialize, Serialize};

use super::small::Small;

/// Failures that say the same and had the same kinds of faults, as the JSON of a sweep lists them.
#[derive(Clone, Debug, Default, Deserialize)]
pub(super) struct Bucket {
    pub(super) checker: String,
    pub(super) clause: String,
    pub(super) count: u64,
    pub(super) first: Failure,
}

/// The example of a bucket.
#[derive(Clone, Debug, Default, Deserialize)]
pub(super) struct Failure {
    pub(super) seed: u64,
    pub(super) verdict: String,
    pub(super) reason: String,
    pub(super) report: Option<String>,
    pub(super) repro: String,
}

/// Failures that say the same.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Group {
    pub(super) verdict: String,
    pub(super) checker: String,
    /// The clause of their buckets.
    pub(super) sentence: String,
    pub(super) count: u64,
    pub(super) first_seed: u64,
    /// What the first of them said.
    pub(super) reason: String,
    /// The command that makes the first of them again.
    pub(super) repro: String,
    /// The report of the first, below the folder of nights.
    pub(super) report: Option<String>,
    /// What is left of the first when it is made small.
    #[serde(default)]
    pub(super) small: Option<Small>,
}

impl Group {
    /// Whether the judge could not decide, which is no failure of the server.
    pub(super) fn is_undecided(&self) -> bool {
        self.verdict == "unknown"
    }
}

/// Adds a bucket to its group; answers the group if the bucket is its first.
pub(super) fn add<'a>(groups: &'a mut Vec<Group>, bucket: &Bucket) -> Option<&'a mut Group> {
    let Bucket { checker, clause, count, first } = bucket;
    let same = |group: &&mut Group| {
        (&group.verdict, &group.checker, &group.sentence) == (&first.verdict, checker, clause)
    };
    if let Some(group) = groups.iter_mut().find(same) {
        group.count += count;
        return None;
    }
    groups.push(Group {
        verdict: first.verdict.clone(),
        checker: checker.clone(),
        sentence: clause.clone(),
        count: *count,
        first_seed: first.seed,
        reason: first.reason.clone(),
        repro: first.repro.clone(),
        report: None,
        small: None,
    });
    groups.last_mut()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bucket(seed: u64, checker: &str, clause: &str) -> Bucket {
        let object = serde_json::json!({
            "checker": checker, "clause": clause, "faults": [format!("fault {seed}")], "count": 2,
            "first": {
                "seed": seed, "verdict": "broken", "reason": format!("revision {seed} is gone"),
                "report": null, "repro": format!("--seed {seed}"),
            },
        });
        serde_json::from_value(object).unwrap()
    }

    #[test]
    fn the_first_bucket_of_a_group_stands_for_it() {
        let mut groups = Vec::new();
        assert!(add(&mut groups, &bucket(5, "header", "is gone")).is_some());
        assert!(add(&mut groups, &bucket(6, "header", "is gone")).is_none());
        assert!(add(&mut groups, &bucket(7, "session", "is gone")).is_some());
        assert!(add(&mut groups, &bucket(8, "header", "came back")).is_some());
        let counts: Vec<_> = groups.iter().map(|it| (it.count, it.first_seed)).collect();
        assert_eq!(counts, [(4, 5), (2, 7), (2, 8)]);
        assert_eq!(groups[0].repro, "--seed 5");
    }
}
