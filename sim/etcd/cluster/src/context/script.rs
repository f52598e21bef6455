//! Records where a run departed from its scenario's script, so that the verdict can say so.

use std::sync::{Arc, Mutex, MutexGuard};

use mettle_observe::model::Model;
use mettle_scenarios::tape::Tape;

/// The most requests that one message lists.
const LISTED_MAX: usize = 3;

/// Why a scripted operation or watch was not served as written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Miss {
    /// Its member serves no keys, so it went to another.
    Redirected,
    /// It got no response, and had no effect.
    Unserved,
    /// It is a write without a response. The final reads still check whether it took effect.
    Indeterminate,
    /// It is a watch that was not created.
    Unwatched,
    /// It is a call that could not be sent, or got no result to compare with the expected one.
    #[cfg_attr(not(madsim), allow(dead_code, reason = "only simulated runs send such calls"))]
    Undecided,
}

const UNANSWERED: [Miss; 3] = [Miss::Unserved, Miss::Indeterminate, Miss::Unwatched];

#[derive(Debug, Default)]
pub(crate) struct Script(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    misses: Vec<(Miss, String)>,
    /// When authentication was first enabled (ns).
    access_from_ns: Option<u64>,
}

impl Script {
    pub(crate) fn of(model: &Model) -> Arc<Script> {
        model.shared(Script::default)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no holder panics")
    }

    /// Records a miss. `what` names the request and the cause.
    pub(crate) fn missed(&self, miss: Miss, what: String) {
        self.state().misses.push((miss, what));
    }

    pub(crate) fn enabled_access(&self, now_ns: u64) {
        self.state().access_from_ns.get_or_insert(now_ns);
    }

    pub(crate) fn access_from_ns(&self) -> Option<u64> {
        self.state().access_from_ns
    }

    fn list(&self, kinds: &[Miss]) -> (usize, String) {
        let state = self.state();
        let all = state.misses.iter().filter(|it| kinds.contains(&it.0));
        let all: Vec<&str> = all.map(|it| it.1.as_str()).collect();
        let listed = all[..all.len().min(LISTED_MAX)].join("; ");
        match all.len().saturating_sub(LISTED_MAX) {
            0 => (all.len(), listed),
            more => (all.len(), format!("{listed}; and {more} more")),
        }
    }

    /// Returns the reasons why the run did not test the script `tape`.
    pub(crate) fn objections(&self, tape: &Tape) -> Vec<String> {
        let (redirected, elsewhere) = self.list(&[Miss::Redirected]);
        let (undecided, open) = self.list(&[Miss::Undecided]);
        let (unwatched, _) = self.list(&[Miss::Unwatched]);
        let (failed, failures) = self.list(&UNANSWERED);
        // A watch has nothing to deliver if no operation succeeded.
        let is_vacuous = if tape.steps.is_empty() {
            unwatched == tape.watches.len()
        } else {
            failed - unwatched == tape.steps.len() && self.list(&[Miss::Unserved]).0 > 0
        };
        let reasons = [
            (redirected > 0).then(|| format!("the script did not run as written: {elsewhere}")),
            (undecided > 0).then(|| format!("a scripted call has no result: {open}")),
            is_vacuous.then(|| format!("no scripted request succeeded: {failures}")),
        ];
        reasons.into_iter().flatten().collect()
    }

    /// Returns a note on the requests that got no response, if there are any.
    pub(crate) fn unanswered(&self) -> Option<String> {
        let (failed, failures) = self.list(&UNANSWERED);
        (failed > 0).then(|| format!("scripted requests without a response: {failures}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_must_reach_its_members_and_be_served_once() {
        let put = "[[operation]]\nat = '1s'\nput = { key = 'a' }\n";
        let text = format!("title = 't'\nwhy = 'w'\n[cluster]\n{put}{put}");
        let tape = mettle_scenarios::parse("x", "x", &text, &[]).unwrap().tape.unwrap();
        let objects = |misses: &[Miss]| {
            let script = Script::default();
            for miss in misses {
                script.missed(*miss, "operation".to_owned());
            }
            !script.objections(&tape).is_empty()
        };
        assert!(!objects(&[]) && !objects(&[Miss::Unserved]));
        assert!(objects(&[Miss::Redirected]) && !objects(&[Miss::Unserved, Miss::Unwatched]));
        assert!(objects(&[Miss::Unserved, Miss::Indeterminate]));
        assert!(!objects(&[Miss::Indeterminate; 2]), "the final reads check both writes");
    }
}
