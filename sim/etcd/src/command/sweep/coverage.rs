//! The coverage gaps of a sweep: checks never exercised, responses that no client saw, probes never reached and gRPC
//! methods never called.

use std::collections::BTreeMap;

use mettle_checker::history::REFUSALS;
use mettle_reports::sweep::page::list;
use mettle_scenarios::checks;
use mettle_scenarios::fault::MemberState;
use mettle_server::api::{method_probes, refusal_probes};
use mettle_server::probe::{NAMES, covering_test, reason_for_gap};
use serde::Serialize;

use mettle_cluster::verdict::responses::{ANSWERS, recovery_rows, refusal};

/// Authentication errors. They occur only in access control runs, whose calls are not in the history.
const NOT_SERVED: [&str; 4] = [
    "etcdserver: revision of auth store is old",
    "etcdserver: permission denied",
    "etcdserver: user name is empty",
    "etcdserver: invalid auth token",
];

/// Errors for requests that the history format cannot represent. Probes with the same text cover them instead.
const NOT_RECORDED: [&str; 1] = ["etcdserver: invalid sort option"];

/// Checks of a field that only imported histories have. The simulator's clients derive it from the revisions.
const RECORDED_ELSEWHERE: [&str; 1] = ["watch.is_create"];

/// From this many runs on, the summary lists every kind of coverage gap.
const NAMED_FROM: u64 = 200;

/// The scenario that is expected to reach full coverage.
pub(super) const EVERYTHING: &str = "swarm/everything";

/// From this many runs of [`EVERYTHING`] on, a sweep that lacks the basic coverage has an unknown result.
const DEMANDED_FROM: u64 = 200;

/// From this many runs of [`EVERYTHING`] on, every run-time check must have been exercised and every method called. The
/// rarest check is exercised about once in 450 runs.
const RULES_DEMANDED_FROM: u64 = 3000;

/// From this many runs of the default portfolio on, a probe that was never reached needs a stated reason. That is about
/// an hour on two cores.
const PROBES_DEMANDED_FROM: u64 = 10_000;

/// The probe that is reached when a snapshot has more than one chunk.
const CHUNKED: &str = "snapshot takes another chunk";

/// The coverage gaps of a sweep, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Unreached {
    /// History checks that were never exercised.
    guarantees: Vec<String>,
    /// Run-time checks that were never exercised: those of the observer, the clients and the directed tests.
    rules: Vec<String>,
    /// Errors and responses that no client saw.
    answers: Vec<String>,
    /// Probes never reached, including the probe for each of the server's error messages.
    probes: Vec<String>,
    /// Errors of the server's table that no member returned.
    refusals: Vec<String>,
    /// Limits that no member was seen to reach.
    limits: Vec<String>,
    /// Rows of the manual's recovery tables that no run decided.
    recovery_rows: Vec<String>,
    /// gRPC methods never called.
    methods: Vec<String>,
    /// Descriptions of the gaps in the basic coverage that a long sweep requires.
    demanded: Vec<String>,
}

/// Begins the ids of the checks that need etcd, a script or `raft_core`, so that no swarm of the built-in server has a case.
const NOT_DRAWN: [&str; 3] = ["database.", "rpc.", "raft.core_cases"];

impl Unreached {
    /// Computes the gaps from a sweep's counters.
    pub(super) fn of(
        probes: &BTreeMap<String, u64>,
        examined: &BTreeMap<String, u64>,
        seen: &BTreeMap<String, u64>,
    ) -> Unreached {
        let has_no_case =
            |name: &&String| examined[*name] == 0 && !RECORDED_ELSEWHERE.contains(&name.as_str());
        let guarantees: Vec<String> = examined.keys().filter(has_no_case).cloned().collect();
        let drawn =
            checks::all().filter(|check| !NOT_DRAWN.iter().any(|id| check.id.starts_with(id)));
        let rules = drawn.map(|check| checks::long_name(check.rule));
        let served = REFUSALS.iter().map(|(_, text)| *text);
        let refusals = served
            .filter(|text| !NOT_SERVED.contains(text) && !NOT_RECORDED.contains(text))
            .map(refusal);
        let answers = refusals.chain(ANSWERS.map(ToOwned::to_owned));
        // Only the built-in server reports its probes.
        let reports =
            !probes.keys().any(|name| mettle_scenarios::fault::executable::is_probe(name));
        let missed = |name: &str| (reports && !has(probes, name)).then(|| name.to_owned());
        Unreached {
            demanded: demanded(&guarantees, probes, seen),
            guarantees,
            rules: rules.filter(|name| !has(examined, name)).collect(),
            answers: answers.filter(|name| !has(seen, name)).collect(),
            probes: NAMES.iter().copied().chain(refusal_probes()).filter_map(missed).collect(),
            refusals: refusal_probes().filter_map(missed).collect(),
            limits: mettle_cluster::target::limits::unreached(|name| !reports || has(probes, name)),
            recovery_rows: recovery_rows()
                .filter(|it| !has(seen, &it.1))
                .map(|it| it.0.to_owned())
                .collect(),
            methods: method_probes().filter_map(missed).collect(),
        }
    }

    /// Returns the required coverage that is missing, for a sweep with `runs` runs of [`EVERYTHING`].
    pub(super) fn missing(self, runs: u64) -> Vec<String> {
        let demanded = self.demanded.into_iter().filter(|_| runs >= DEMANDED_FROM);
        let rules = self
            .rules
            .into_iter()
            .map(|name| format!("a case for the check {}", checks::id(&name)));
        let is_of_access = |path: &str| path.starts_with("/v3") || path.contains(".Auth/");
        // Only runs that test access control call these services.
        let calls = self
            .methods
            .into_iter()
            .filter(|path| !is_of_access(path))
            .map(|path| format!("a call of {path}"));
        demanded.chain(rules.chain(calls).filter(|_| runs >= RULES_DEMANDED_FROM)).collect()
    }

    /// Returns the probes that `runs` runs of the default portfolio should have reached.
    pub(super) fn missing_probes(&self, runs: u64) -> Vec<String> {
        let is_gap = |id: &&String| NAMES.contains(&id.as_str()) && reason_for_gap(id).is_none();
        let gaps = self.probes.iter().filter(is_gap).filter(|_| runs >= PROBES_DEMANDED_FROM);
        gaps.map(|id| format!("the probe \"{id}\"")).collect()
    }

    /// Renders the refusals and limits as a section of the sweep's page.
    pub(super) fn section(&self) -> String {
        let explained = |id: &String| {
            let (reason, test) = (reason_for_gap(id)?, covering_test(id)?);
            Some(format!("{id}: {reason} (covered by {test})"))
        };
        let excused: Vec<String> = self.probes.iter().filter_map(explained).collect();
        format!(
            "<section><h2>Refusals and limits</h2>{}{}{}{}</section>\n",
            list("Refusals never returned", &self.refusals),
            list("Limits never reached", &self.limits),
            list("Recovery rows never decided", &self.recovery_rows),
            list("Probes left to other tests", &excused)
        )
    }

    /// Formats the gaps as lines. A short sweep has many, so it lists only the unexercised guarantees.
    pub(super) fn lines(&self, runs: u64) -> Vec<String> {
        let mut probes = self.probes.clone();
        probes.retain(|name| !self.refusals.contains(name));
        let tested: Vec<_> = probes.extract_if(.., |id| covering_test(id).is_some()).collect();
        let all = [
            ("guarantees without a case", &self.guarantees),
            ("run-time checks without a case", &self.rules),
            ("responses never seen", &self.answers),
            ("probes never reached", &probes),
            ("probes left to other tests", &tested),
            ("refusals never returned", &self.refusals),
            ("limits never reached", &self.limits),
            ("recovery rows never decided", &self.recovery_rows),
            ("methods never called", &self.methods),
        ];
        let shown = if runs < NAMED_FROM { &all[..1] } else { &all[..] };
        let line = |(what, names): &(&str, &Vec<String>)| {
            let ids: Vec<&str> = names.iter().map(|name| checks::id(name)).collect();
            (!ids.is_empty()).then(|| format!("{what} ({}): {}", ids.len(), ids.join(", ")))
        };
        shown.iter().filter_map(line).collect()
    }
}

/// The distinct pairs of a kind of fault and what was under way when it began. `seen` lists each.
#[derive(Debug, Serialize)]
pub(super) struct Pairs {
    /// Pairs with a state of a member, and how many the sweep's kinds of fault could form.
    states: usize,
    possible_states: usize,
    /// Pairs with another kind of fault.
    faults: usize,
}

impl Pairs {
    pub(super) fn of(seen: &BTreeMap<String, u64>, kinds: usize) -> Pairs {
        let count = |words: &str| {
            seen.keys().filter(|it| it.starts_with("fault ") && it.contains(words)).count()
        };
        let states = count(" during state:");
        Pairs {
            states,
            possible_states: kinds * MemberState::ALL.len(),
            faults: count(" during ") - states,
        }
    }

    pub(super) fn line(&self) -> Option<String> {
        let Pairs { states, possible_states, faults } = self;
        (states + faults > 0).then(|| {
            format!("pairs: {states} of {possible_states} of a fault and a member's state, {faults} of two faults (combinations tested)")
        })
    }
}

/// Describes the gaps in the basic coverage that a long sweep requires. `idle` lists the unexercised guarantees.
fn demanded(
    idle: &[String],
    probes: &BTreeMap<String, u64>,
    seen: &BTreeMap<String, u64>,
) -> Vec<String> {
    let refused = refusal("");
    let demands = [
        (
            "a rejected request",
            seen.keys().any(|name| name.starts_with(&refused) && has(seen, name)),
        ),
        ("a watch fragment", has(seen, "watch fragment")),
        ("a compacted watch", has(seen, "watch compacted")),
        ("a chunked snapshot", has(probes, CHUNKED)),
    ];
    let absent = demands.into_iter().filter(|(_, occurred)| !occurred);
    let idle = idle.iter().map(|name| format!("a case for the guarantee {name}"));
    absent.map(|(what, _)| what.to_owned()).chain(idle).collect()
}

fn has(counts: &BTreeMap<String, u64>, name: &str) -> bool {
    counts.get(name).is_some_and(|count| *count > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counts(all: &[(&str, u64)]) -> BTreeMap<String, u64> {
        all.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect()
    }

    #[test]
    fn a_long_sweep_requires_coverage() {
        let none = counts(&[]);
        let unreached = Unreached::of(&none, &counts(&[("lease", 0)]), &none);
        assert!(unreached.clone().missing(199).is_empty());
        let all = [
            "a rejected request",
            "a watch fragment",
            "a compacted watch",
            "a chunked snapshot",
            "a case for the guarantee lease",
        ];
        assert_eq!(unreached.missing(200), all);
        let mut probes = counts(&[(CHUNKED, 1)]);
        let seen = counts(&[("refused x", 1), ("watch fragment", 1), ("watch compacted", 1)]);
        assert!(Unreached::of(&probes, &none, &seen).missing(2999).is_empty());
        let mut cases: BTreeMap<String, u64> =
            checks::all().map(|check| (checks::long_name(check.rule), 1)).collect();
        cases.remove("observe.logs_are_cut");
        probes.extend(method_probes().map(|path| (path.to_owned(), 1)));
        probes.remove("/etcdserverpb.Maintenance/Hash");
        let missing = Unreached::of(&probes, &cases, &seen).missing(3000);
        let both =
            ["a case for the check wal.truncated", "a call of /etcdserverpb.Maintenance/Hash"];
        assert_eq!(missing, both);
    }

    #[test]
    fn a_probe_that_a_long_search_misses_needs_a_reason() {
        let none = counts(&[]);
        let mut probes: BTreeMap<_, _> = NAMES.iter().map(|id| ((*id).to_owned(), 1)).collect();
        for id in ["log truncated", "wal segment missing", "snapshot overtaken by the log"] {
            probes.remove(id);
        }
        let unreached = Unreached::of(&probes, &none, &none);
        assert!(unreached.missing_probes(PROBES_DEMANDED_FROM - 1).is_empty());
        let gaps = unreached.missing_probes(PROBES_DEMANDED_FROM);
        assert_eq!(gaps.len(), 2, "a covering test alone is no reason: {gaps:?}");
        assert!(unreached.section().contains("no fault deletes a segment"));
    }

    #[test]
    fn refusals_and_limits_are_listed_until_they_are_met() {
        let (none, denied) = (counts(&[]), "etcdserver: permission denied");
        let met = counts(&[(denied, 1), ("limit bound-reads-bytes", 1)]);
        let [before, after] = [&none, &met].map(|it| Unreached::of(it, &none, &none).section());
        for name in [denied, "bound-reads-bytes"] {
            assert!(before.contains(name) && !after.contains(name), "{name}");
        }
    }

    #[test]
    fn pairs_are_counted_once() {
        let seen = ["kill during state:candidate", "kill during pause", "kill bytes"]
            .map(|it| (format!("fault {it}"), 9));
        let line = Pairs::of(&seen.into(), 2).line().unwrap();
        assert_eq!(
            line,
            "pairs: 1 of 20 of a fault and a member's state, 1 of two faults (combinations tested)"
        );
    }

    #[test]
    fn the_required_probe_exists() {
        assert!(NAMES.contains(&CHUNKED));
    }

    #[test]
    fn covered_items_are_not_listed() {
        let probes = counts(&[("wal synced", 3)]);
        let examined = counts(&[("lease", 0), ("header", 9), ("watch.is_create", 0)]);
        let seen = counts(&[("watch fragment", 1), ("refused etcdserver: key is not provided", 1)]);
        let unreached = Unreached::of(&probes, &examined, &seen);
        assert_eq!(unreached.guarantees, ["lease"]);
        assert_eq!(unreached.probes.len(), NAMES.len() + refusal_probes().count() - 1);
        let met = REFUSALS.len() - NOT_SERVED.len() - NOT_RECORDED.len() + ANSWERS.len();
        assert_eq!(unreached.answers.len(), met - 2);
        let [few, many] = [5, 500].map(|runs| unreached.lines(runs));
        assert_eq!((few.len(), many.len()), (1, 9));
        assert_eq!(few[0], "guarantees without a case (1): lease");
        assert_eq!(many[0], few[0]);
    }
}
