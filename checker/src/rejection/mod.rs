//! Checks request rejections: invalid requests get etcd's error code and message, and every rejection is justified.
//!
//! Validation does not depend on the store, so each record can be checked alone. Rejections that do depend on
//! the store (a compacted revision, a missing key or lease) are left to the linearizability and lease checks. For
//! those, this module verifies only that the request refers to such a key or lease at all.

mod reason;
#[cfg(test)]
mod tests;

use crate::cluster_settings::ClusterSettings;
use crate::display;
use crate::history::{Outcome, Record, Request, Response, RpcError, code_of};
use crate::model::{Invalid, validate};
use crate::verdict::{Check, Verdict, Violation};

use reason::{Reason, reason};

/// The checker's name.
pub(crate) const REFUSAL: &str = "refusal";

/// Checks, one operation at a time, that invalid requests got etcd's error and that every rejection was justified.
pub(crate) fn refusals<'a>(
    records: impl IntoIterator<Item = &'a Record>,
    settings: &ClusterSettings,
) -> Check {
    let mut found = Found::default();
    let mut verdict = Verdict::Legal;
    for record in records {
        if let Some(violation) = found.look(record, settings)
            && verdict == Verdict::Legal
        {
            verdict = Verdict::Broken(violation);
        }
    }
    Check { name: REFUSAL, verdict, examined: found.examined }
}

/// The running state of the rejection check.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Found {
    /// The number of requests seen that were rejected or should have been.
    pub(crate) examined: u64,
}

impl Found {
    /// Checks one record.
    pub(crate) fn look(
        &mut self,
        record: &Record,
        settings: &ClusterSettings,
    ) -> Option<Violation> {
        if !record.request.op().is_operation() {
            return None;
        }
        let reason = match (record.outcome, &record.response) {
            (Outcome::Ok, Some(_)) => self.accepted(record, settings),
            (Outcome::Fail, Some(Response::Error(error))) => self.refused(record, error, settings),
            // A known message with the wrong code is recorded as indeterminate, but is still a violation.
            (Outcome::Unknown, Some(Response::Error(error))) => {
                let found = wrong_code(record, error);
                self.examined += u64::from(found.is_some());
                found
            }
            _ => None,
        }?;
        let evidence = vec![record.id];
        Some(Violation { checker: REFUSAL, anomaly: None, reason, evidence, revision: None })
    }

    fn accepted(&mut self, record: &Record, settings: &ClusterSettings) -> Option<String> {
        let invalid = validate(&record.request, settings).refused?;
        self.examined += 1;
        let (why, text) = (reason::why(invalid, settings), invalid.text());
        Some(format!(
            "{} succeeded, but {why}: it should have been rejected with \"{text}\"",
            display::describe(record)
        ))
    }

    fn refused(
        &mut self,
        record: &Record,
        error: &RpcError,
        settings: &ClusterSettings,
    ) -> Option<String> {
        // Skip errors that are not etcd rejections, such as the recorder's own error for an unsent request.
        code_of(&error.message)?;
        self.examined += 1;
        if let Some(reason) = wrong_code(record, error) {
            return Some(reason);
        }
        let said = &error.message;
        let validity = validate(&record.request, settings);
        let because = match (reason(&record.request, said, settings), validity.refused) {
            (Reason::Invalid(given), refused) => {
                if refused == Some(given) || validity.perhaps.contains(&given) {
                    return None;
                }
                match refused {
                    Some(first) => instead(first, settings),
                    None => "the request does not meet the condition for that error".to_owned(),
                }
            }
            // Errors that depend on cluster settings, such as auth errors, may precede request validation.
            (Reason::Setting { believed: true, .. }, _) | (Reason::Store, None) => return None,
            (Reason::Setting { option, .. }, _) => {
                format!(
                    "that error is not expected from this cluster; pass --believe {option} to allow it"
                )
            }
            (_, Some(first)) => instead(first, settings),
            (Reason::Nothing, None) => "that error does not apply to this request".to_owned(),
        };
        let asked = display::describe(record);
        Some(format!("{asked} was rejected with \"{said}\", but {because}"))
    }
}

/// Returns whether the history cannot show if the error `text` was justified.
pub(crate) fn is_taken_on_trust(request: &Request, text: &str, settings: &ClusterSettings) -> bool {
    match reason(request, text, settings) {
        Reason::Setting { believed, .. } => believed,
        Reason::Invalid(given) => validate(request, settings).perhaps.contains(&given),
        Reason::Store | Reason::Nothing => code_of(text).is_none(),
    }
}

/// Returns a violation message if the error pairs one of etcd's messages with the wrong gRPC code.
fn wrong_code(record: &Record, error: &RpcError) -> Option<String> {
    let code = code_of(&error.message)?;
    (!error.code.is_empty() && error.code != code).then(|| {
        format!(
            "{} was rejected with \"{}\" and code {}, but etcd sends {code} with that message",
            display::describe(record),
            error.message,
            error.code
        )
    })
}

/// Explains that the request should have failed an earlier validation step.
fn instead(first: Invalid, settings: &ClusterSettings) -> String {
    format!(
        "{}, so it should have been rejected with \"{}\"",
        reason::why(first, settings),
        first.text()
    )
}
