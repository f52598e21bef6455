//! Reads the JSON lines that Antithesis's open SDKs write.
//!
//! The fields are those of `assertInfo` in the Go SDK's `assert/assert.go`. An SDK writes each assertion at its first
//! success and its first failure in a process, and an instrumented program also lists them all at its start.

use mettle_world::host::Host;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use super::Run;
use crate::history::quote;
use crate::rules::{ALWAYS, violation};

/// Maximum number of different assertions in a run.
const ASSERTIONS_MAX: usize = 10_000;

/// The other kinds of lines have events and guidance for a fuzzer, and assert nothing.
#[derive(Deserialize)]
struct Line {
    antithesis_assert: Option<Assertion>,
    antithesis_setup: Option<IgnoredAny>,
}

#[derive(Deserialize)]
struct Assertion {
    assert_type: AssertionKind,
    message: String,
    /// It is false in the list at the start.
    hit: bool,
    must_hit: bool,
    condition: bool,
    #[serde(default)]
    details: Value,
    #[serde(default)]
    location: Value,
}

#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum AssertionKind {
    Always,
    Sometimes,
    Reachability,
}

impl Assertion {
    /// Returns what is wrong, if it has failed on `host`.
    fn violation(&self, host: Host) -> Option<String> {
        let what = match self.assert_type {
            _ if !self.hit => return None,
            AssertionKind::Always if !self.condition => "is false",
            AssertionKind::Reachability if !self.must_hit => "is reached",
            _ => return None,
        };
        let has_details =
            self.details.as_object().map_or(!self.details.is_null(), |it| !it.is_empty());
        let details = if has_details {
            format!(": {}", quote(&self.details.to_string()))
        } else {
            String::new()
        };
        let file = self.location["file"].as_str();
        let place =
            file.map(|file| format!("; at {}:{}", quote(file), self.location["begin_line"]));
        Some(format!(
            "{:?} {what} on {host}{details}{}",
            quote(&self.message),
            place.unwrap_or_default()
        ))
    }
}

impl Run {
    /// Some SDKs write an object and its newline apart, so the objects of two threads may share a line.
    pub(super) fn receive_assertion(&self, host: Host, text: &str) {
        for line in serde_json::Deserializer::from_str(text).into_iter() {
            match line {
                Ok(Line { antithesis_assert: Some(assertion), .. }) => {
                    self.count_assertion(host, &assertion);
                }
                Ok(Line { antithesis_setup: Some(_), .. }) => {
                    self.state().test_commands.is_set_up = true;
                    self.world.notify();
                }
                Ok(_) => {}
                Err(error) => {
                    let reason =
                        format!("{host} wrote a malformed assertion ({error}): {}", quote(text));
                    return self.abandon(&mut self.state(), reason);
                }
            }
        }
    }

    fn count_assertion(&self, host: Host, assertion: &Assertion) {
        let mut state = self.state();
        if let Some(reason) = assertion.violation(host) {
            self.report(&mut state, violation(ALWAYS, self.world.now_ns(), None, reason));
            return;
        }
        let holds = assertion.hit
            && (assertion.condition || assertion.assert_type == AssertionKind::Reachability);
        if assertion.must_hit {
            *state.assertions.entry(quote(&assertion.message)).or_default() += u64::from(holds);
        }
        if assertion.must_hit && holds {
            state.first_held_ns.entry(quote(&assertion.message)).or_insert(self.world.now_ns());
        }
        if state.assertions.len() > ASSERTIONS_MAX {
            self.abandon(
                &mut state,
                format!("the programs have more than {ASSERTIONS_MAX} different assertions"),
            );
        }
        if holds && assertion.assert_type == AssertionKind::Always {
            state.count_check(ALWAYS);
        }
        drop(state);
        if let Some(probe) = self.system.probes.iter().find(|it| holds && **it == assertion.message)
        {
            self.reach(probe, host.member());
        }
    }
}
