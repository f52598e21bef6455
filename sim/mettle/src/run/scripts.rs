//! Runs a test's setups, scripts and final checks, and checks that each ends well and in time.

use std::sync::Arc;
use std::time::Duration;

use mettle_checker::display::duration;
use mettle_reports::verdict::Finding;
use mettle_scenarios::system::Program;
use mettle_world::host::{ClientNumber, Host};
use mettle_world::member::Member;
use mettle_world::trace::Kind;

use super::Run;
use super::suites::SuiteRun;
use crate::Context;
use crate::history::quote;
use crate::rules::{NO_HANG, SCRIPT, violation};
use crate::script::{Harness, Kind as ScriptKind, Main, Phase, Script};
use crate::system_file::command;

/// The time that the nodes get to listen, before a script calls them. A program also pauses this long between its runs.
const LISTEN: Duration = Duration::from_millis(100);
/// Maximum size of what the scripts remember, in MiB.
const REMEMBERED_MIB: usize = 64;

fn host(script: usize) -> Host {
    Host::Client(ClientNumber::auxiliary(script as u16))
}

impl Run {
    pub(super) fn script_on(&self, on: Host) -> Option<usize> {
        (0..self.system.scripts.len()).find(|script| host(*script) == on)
    }

    pub(super) fn start_script(&self, script: usize) {
        self.state().scripts.insert(script);
        let Script { phase, kind, .. } = &self.system.scripts[script];
        // An engine's process starts its scripts itself.
        if let (Phase::Traffic, ScriptKind::Suite) = (phase, kind) {
            self.world.spawn(self.clone().run_suite(script));
        } else if let (Phase::Traffic, ScriptKind::TestCommand(kind, _)) = (phase, kind) {
            self.start_test_command(script, *kind);
        } else if let Main::Program(program) = &self.system.scripts[script].main {
            self.world.spawn(self.clone().run_program(script, program.clone()));
        } else if let Main::OnNodes(role, command) = &self.system.scripts[script].main {
            self.world.spawn(self.clone().run_on_nodes(script, role, command.clone()));
        } else if !self.system.is_engine() {
            let run = self.clone();
            self.world.start(host(script), move || {
                std::thread::sleep(LISTEN.saturating_sub(Duration::from_nanos(run.world.now_ns())));
                let (first, harness) = (run.node(Member::first()), Arc::new(run.clone()));
                run.system.scripts[script].run(Context { first, script, engine: None, harness });
                String::new()
            });
        }
    }

    /// Runs a script that is a program. One of the traffic runs again until the faults are healed.
    async fn run_program(self, script: usize, program: Arc<Program>) {
        let (host, pause_ns) = (host(script), LISTEN.as_nanos() as u64);
        self.until(pause_ns, |_| false).await;
        self.begin_script(script);
        while self.state().findings.is_empty() {
            let Some(result) = self.run_helper(host, command(&program, host), u64::MAX).await
            else {
                return;
            };
            if result.is_err() {
                self.state().quoted = Some(host);
            } else if self.system.scripts[script].phase == Phase::Traffic {
                self.until(self.world.now_ns() + pause_ns, |_| false).await;
                if !self.time_is_up() {
                    self.state().count_check(SCRIPT);
                    continue;
                }
            }
            return self.end_script(script, result.err());
        }
    }

    /// Returns the node on which a suite or a test command runs during the faults, unless it has a host of its own.
    fn node_of(&self, script: usize) -> Option<Member> {
        let Main::OnNodes(label, _) = self.system.scripts[script].main else { return None };
        self.system.labelled(label).first().copied()
    }

    /// Runs a script that is a program once. Returns `None` if it was killed: at `deadline_ns`, or with its node.
    pub(super) async fn run_once(
        &self,
        script: usize,
        deadline_ns: u64,
    ) -> Option<Result<(), String>> {
        match &self.system.scripts[script].main {
            Main::Program(program) => {
                let result = self
                    .run_helper(host(script), command(program, host(script)), deadline_ns)
                    .await;
                self.world.kill(host(script));
                result
            }
            Main::OnNodes(_, command) => {
                let limit_ns = deadline_ns.saturating_sub(self.world.now_ns());
                self.visit(self.node_of(script)?, command, limit_ns).await
            }
            Main::Function(_) => unreachable!("only a system file has suites and test commands"),
        }
    }

    /// Returns until when a script of the traffic can run without counting as hung (ns).
    pub(super) fn last_moment_ns(&self) -> u64 {
        self.plan.duration_ns + self.plan.converge_ns / 10 * 9
    }

    pub(super) fn fail_script(&self, script: usize, error: &str) {
        self.state().quoted = Some(self.node_of(script).map_or(host(script), Host::Member));
        self.end_script(script, Some(error.to_owned()));
    }

    /// Ends a script that has counted its own successes.
    pub(super) fn leave_script(&self, script: usize) {
        self.trace_script(script, "ends");
        self.state().scripts.remove(&script);
        self.world.notify();
    }

    fn trace_script(&self, index: usize, verb: &str) {
        let (script, now_ns) = (&self.system.scripts[index], self.world.now_ns());
        self.world.trace.record(now_ns, None, Kind::Client, format_args!("{script} {verb}"));
    }

    /// The quotes keep the error in the first clause, so that the shrinker preserves it.
    pub(super) fn script_failure(&self, index: usize, error: &str) -> Finding {
        let (script, error) = (&self.system.scripts[index], quote(error).replace('"', "'"));
        let reason = format!("{script} failed with \"{error}\"; it is at {}", script.site);
        violation(script.check(), self.world.now_ns(), None, reason)
    }

    pub(super) async fn run_in_order(&self, phase: Phase) {
        for script in self.drawn_scripts(phase) {
            if self.state().findings.is_empty() {
                self.start_script(script);
                self.await_scripts("its start").await;
            }
        }
    }

    /// Waits for the scripts that run now. `since` names this moment.
    pub(super) async fn await_scripts(&self, since: &str) {
        self.within(self.plan.converge_ns, |state| state.scripts.is_empty()).await;
        let state = &mut *self.state();
        let Some(&index) = state.scripts.first().filter(|_| state.findings.is_empty()) else {
            return;
        };
        if self.may_stop(state) {
            state
                .not_checked
                .insert("the end of a script, because a node with a damaged disk may stop");
            return;
        }
        let (script, limit) = (&self.system.scripts[index], duration(self.plan.converge_ns));
        let reason = format!(
            "{script} does not end: it still runs {limit} after {since}, which is `converge_within`; it is at {}",
            script.site
        );
        // `allow_hangs` does not apply, because the rest of the script would go unchecked.
        state.findings.push(violation(NO_HANG, self.world.now_ns(), None, reason));
        let own = (!self.system.is_engine()).then(|| host(index));
        state.quoted = own.or(state.quoted);
        state.suspect_all(own);
    }
}

impl Harness for Run {
    fn begin_script(&self, script: usize) {
        self.trace_script(script, "begins");
    }

    fn end_script(&self, script: usize, error: Option<String>) {
        self.trace_script(script, "ends");
        let state = &mut *self.state();
        state.scripts.remove(&script);
        if error.is_none() && self.system.scripts[script].kind == ScriptKind::Suite {
            state.count_suite(SuiteRun::Undisturbed);
        }
        match error {
            None => state.count_check(self.system.scripts[script].check()),
            Some(error) => _ = self.report(state, self.script_failure(script, &error)),
        }
        self.world.notify();
    }

    fn time_is_up(&self) -> bool {
        self.is_healed(&self.state())
    }

    fn published(&self, key: &str) -> Vec<(u64, Arc<str>)> {
        self.state().published.latest(key)
    }

    fn remember(&self, key: String, json: String) {
        let (mut state, key_bytes) = (self.state(), key.len());
        let (values, bytes) = &mut state.remembered;
        *bytes += key_bytes + json.len();
        *bytes -= values.insert(key, json).map_or(0, |old| key_bytes + old.len());
        if *bytes > REMEMBERED_MIB << 20 {
            drop(state);
            self.record_misuse(format!("the scripts remember more than {REMEMBERED_MIB} MiB"));
        }
    }

    fn recall(&self, key: &str) -> Option<String> {
        self.state().remembered.0.get(key).cloned()
    }

    fn enter_engine(&self, script: usize) -> bool {
        if self.is_engine_stopping() {
            return false;
        }
        let mut state = self.state();
        if self.system.is_engine() && self.system.scripts[script].phase == Phase::Traffic {
            state.pending.begin_in_script(script, self.world.now_ns());
        }
        true
    }

    fn leave_engine(&self, script: usize) {
        self.state().pending.end_in_script(script, self.world.now_ns());
    }
}
