//! The signature of a failure: what two failures share if they probably have one cause.
//!
//! A run of a swarm has many faults and options that its failure does not need. So actions count only after a complete
//! shrink, and then by class, because the same bug may shrink to a `kill` or to a `power_loss`.

use std::collections::BTreeSet;
use std::fmt;

use mettle_scenarios::fault::{self, ProcessState};

use super::Failure;
use crate::verdict::masked;

/// The tags that are too common to identify a request.
const COMMON: [&str; 3] = ["txn", "range_end", "serializable"];
/// The checks that cover many independent guards. Their message names the guard, and so the cause.
const BY_GUARD: [&str; 1] = ["operator.refused"];
const READ: &str = "range";
const STREAM: &str = "RangeStream";

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Signature {
    verdict: String,
    /// The check, and the anomaly or the fatal line. `None` if the request alone identifies the cause.
    symptom: Option<[String; 2]>,
    request: BTreeSet<String>,
    /// The classes of the actions that the failure needs. `None` unless it was shrunk completely.
    actions: Option<BTreeSet<String>>,
}

impl Signature {
    pub(super) fn of(failure: &Failure) -> Signature {
        let actions = failure.is_minimal().then(|| classes(failure));
        let mut request = tags(failure);
        match &actions {
            // Only the RPC is known to have its own code in the server.
            None => request.retain(|it| it == STREAM),
            // The request merely revealed what the actions did.
            Some(actions) if !actions.is_empty() => request.clear(),
            Some(_) => {}
        }
        // An option that breaks a read does so under several checks and anomalies.
        let is_read_with_option = actions.is_some() && request.contains(READ) && request.len() > 1;
        let symptom = (!is_read_with_option).then(|| symptom(failure));
        Signature { verdict: failure.verdict.clone(), symptom, request, actions }
    }

    /// Returns whether this is the signature of a shrunk failure, and an unshrunk one has all that it needs.
    pub(super) fn explains(&self, failure: &Failure) -> bool {
        !failure.is_minimal()
            && self.verdict == failure.verdict
            && self.symptom.as_ref().is_none_or(|it| *it == symptom(failure))
            && self.request.is_subset(&tags(failure))
            && self.actions.as_ref().is_some_and(|it| it.is_subset(&classes(failure)))
    }

    /// Formats the request and the actions for the end of a title: ` (needs crash, network fault)`.
    pub(super) fn needs(&self) -> String {
        let all = self.request.iter().chain(self.actions.iter().flatten());
        let all = all.map(String::as_str).collect::<Vec<_>>().join(", ");
        match (&self.actions, all.is_empty()) {
            (None, true) => String::new(),
            (None, false) => format!(" (via {all})"),
            (Some(_), true) => " (needs no fault)".to_owned(),
            (Some(_), false) => format!(" (needs {all})"),
        }
    }
}

impl fmt::Display for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let symptom =
            self.symptom.as_ref().map_or_else(|| "wrong read".to_owned(), |it| it.join(": "));
        write!(f, "{} {symptom}{}", self.verdict, self.needs())
    }
}

fn symptom(failure: &Failure) -> [String; 2] {
    // An exit says more about the cause than the unavailability that follows from it.
    let what = match (failure.anomaly(), failure.fatal_message.as_deref().map(masked)) {
        _ if BY_GUARD.contains(&failure.checker.as_str()) => failure.sentence.clone(),
        (Some(anomaly), Some(line)) => format!("{anomaly} after the exit `{line}`"),
        (anomaly, _) => anomaly.unwrap_or(&failure.sentence).to_owned(),
    };
    [failure.checker.clone(), what]
}

fn tags(failure: &Failure) -> BTreeSet<String> {
    failure.request.iter().filter(|it| !COMMON.contains(&it.as_str())).cloned().collect()
}

fn classes(failure: &Failure) -> BTreeSet<String> {
    failure.actions.iter().map(|it| class(it).to_owned()).collect()
}

/// Returns the class of an action. Each action of a client or an operator, and each directed test, is its own.
fn class(action: &str) -> &str {
    let Some((family, kind)) = fault::named(action) else { return action };
    match family.name {
        "network" => "network fault",
        "clock" => "clock fault",
        "process" | "disk" if kind.damages => "damage",
        "disk" => "disk fault",
        "process" if kind.process_state == ProcessState::Down => "crash",
        "process" => "stall",
        _ => action,
    }
}
