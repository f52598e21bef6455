//! Runs the checker of a system file. It reads the history from a file, and prints its verdict as one line of JSON.

use mettle_checker::display::duration;
use mettle_world::host::{ClientNumber, Host};
use serde::Deserialize;

use super::Run;
use crate::check::own_finding;
use crate::history::quote;
use crate::jepsen::Entries;
use crate::models::custom::Violation;
use crate::system_file::command;

pub(super) const HOST: Host = Host::Client(ClientNumber::COMPACTOR);

const FORMS: &str = r#"its standard output must be one line, {"valid":true} or {"valid":false,"reason":"why","ids":[N,…]}; print anything else to standard error"#;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Printed {
    valid: bool,
    reason: Option<String>,
    #[serde(default)]
    ids: Vec<usize>,
}

impl Run {
    /// A checker that fails or prints no verdict leaves the run without one, so that no crash passes for a finding.
    pub(super) async fn run_checker(&self) {
        let checker = self.system.client_programs().and_then(|clients| clients.checker.as_ref());
        let Some(program) = checker.filter(|_| self.state().findings.is_empty()) else { return };
        let command = {
            let state = self.state();
            let entries = Entries::new(
                &state.traffic.history,
                &state.traffic.losses,
                &state.timeline.faults,
                self.system.workload,
            );
            command(program, HOST)
                .file("/history.json", entries.json())
                .file("/history.edn", entries.edn())
        };
        self.state().helpers.insert(HOST, None);
        self.world.start_client(HOST, command);
        let ending = self.await_helper(HOST, self.world.now_ns() + self.plan.converge_ns).await;
        let state = &mut *self.state();
        let problem = match (ending, &std::mem::take(&mut state.checker_lines)[..]) {
            (None, _) => format!(
                "still runs after {}, which is `converge_within`",
                duration(self.plan.converge_ns)
            ),
            (Some(Err(reason)), _) => quote(&reason),
            (_, []) => format!("printed nothing: {FORMS}"),
            (_, [line]) if let Ok(Printed { valid, reason, ids }) = serde_json::from_str(line) => {
                if !valid {
                    let reason =
                        reason.unwrap_or_else(|| "the checker rejects the history".to_owned());
                    let finding = own_finding(Violation { reason, ids }, &state.traffic.history);
                    self.report(state, finding);
                }
                return;
            }
            (_, lines) => format!("printed `{}`: {FORMS}", quote(&lines.join(" | "))),
        };
        self.abandon(state, format!("the checker {problem}"));
    }

    /// A second line is enough to reject the output.
    pub(super) fn receive_verdict(&self, line: &str) {
        let lines = &mut self.state().checker_lines;
        if lines.len() < 2 {
            lines.push(line.to_owned());
        }
    }
}
