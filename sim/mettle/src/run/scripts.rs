//! Runs a test's setups, scripts and final checks, and checks that each ends well and in time.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use mettle_checker::display::duration;
use mettle_reports::verdict::Finding;
use mettle_world::host::{ClientNumber, Host};
use mettle_world::member::Member;
use mettle_world::trace::Kind;

use super::Run;
use crate::Context;
use crate::engine::Opened;
use crate::history::quote;
use crate::rules::{NO_HANG, violation};
use crate::script::{Harness, Phase};

/// The time that the nodes get to listen, before a script calls them.
const LISTEN: Duration = Duration::from_millis(100);

fn host(script: usize) -> Host {
    Host::Client(ClientNumber::auxiliary(script as u16))
}

impl Run {
    pub(super) fn script_on(&self, on: Host) -> Option<usize> {
        (0..self.system.scripts.len()).find(|script| host(*script) == on)
    }

    pub(super) fn start_script(&self, script: usize) {
        self.state().scripts.insert(script);
        // An engine's process starts its scripts itself.
        if !self.system.is_engine() {
            let run = self.clone();
            self.world.start(host(script), move || {
                std::thread::sleep(LISTEN.saturating_sub(Duration::from_nanos(run.world.now_ns())));
                run.run_script(script);
                String::new()
            });
        }
    }

    pub(super) fn run_script(&self, index: usize) {
        let (script, trace) = (&self.system.scripts[index], &self.world.trace);
        let context = Context {
            first: self.node(Member::first()),
            script: index,
            harness: Arc::new(self.clone()),
        };
        trace.record(self.world.now_ns(), None, Kind::Client, format_args!("{script} begins"));
        let main = || (script.main)(context).map_err(|error| error.to_string());
        let result = if self.system.is_engine() {
            // With `allow_panics`, a failed assertion would otherwise count as a crash of the engine.
            catch_unwind(AssertUnwindSafe(main)).unwrap_or_else(|payload| {
                let formatted = payload.downcast_ref::<String>().map(String::as_str);
                let message = formatted.or(payload.downcast_ref().copied()).unwrap_or("no message");
                Err(format!("panicked: {message}"))
            })
        } else {
            main()
        };
        trace.record(self.world.now_ns(), None, Kind::Client, format_args!("{script} ends"));
        let state = &mut *self.state();
        state.scripts.remove(&index);
        match result {
            Ok(()) => state.count_check(script.check()),
            Err(error) => _ = self.report(state, self.script_failure(index, &error)),
        }
        self.world.notify();
    }

    /// The quotes keep the error in the first clause, so that the shrinker preserves it.
    pub(super) fn script_failure(&self, index: usize, error: &str) -> Finding {
        let (script, error) = (&self.system.scripts[index], quote(error).replace('"', "'"));
        let reason = format!("{script} failed with \"{error}\"; it is at {}", script.site);
        violation(script.check(), self.world.now_ns(), None, reason)
    }

    pub(super) async fn run_in_order(&self, phase: Phase) {
        for script in self.system.scripts_of(phase) {
            if self.state().findings.is_empty() {
                self.start_script(script);
                self.await_scripts("its start").await;
            }
        }
    }

    /// Waits for the scripts that run now. `since` names this moment.
    pub(super) async fn await_scripts(&self, since: &str) {
        let deadline_ns = self.world.now_ns() + self.plan.converge_ns;
        self.until(deadline_ns, |state| state.scripts.is_empty()).await;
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
        state.findings.push(violation(NO_HANG, deadline_ns, None, reason));
        state.suspect_all((!self.system.is_engine()).then(|| host(index)));
    }
}

impl Harness for Run {
    fn time_is_up(&self) -> bool {
        self.is_healed(&self.state())
    }

    fn published(&self, key: &str) -> Vec<(u64, Arc<str>)> {
        self.state().published.latest(key)
    }

    fn enter_engine(&self, script: usize) -> Option<Arc<Opened>> {
        while self.is_engine_stopping() {
            std::thread::park();
        }
        let mut state = self.state();
        if self.system.is_engine() && self.system.scripts[script].phase == Phase::Traffic {
            state.pending.begin_in_script(script, self.world.now_ns());
        }
        state.engine.upgrade()
    }

    fn leave_engine(&self, script: usize) {
        self.state().pending.end_in_script(script, self.world.now_ns());
    }
}
