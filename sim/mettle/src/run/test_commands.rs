//! Runs Antithesis's test commands when, and as often as, its reference says:
//! <https://antithesis.com/docs/test_templates/test_composer_reference/>.
//!
//! A run has one test template. Of that it has one `first` command, either one singleton or all other drivers, all
//! `anytime` commands, and one `eventually` or `finally` command.

use std::collections::{BTreeMap, BTreeSet};

use mettle_scenarios::system::CommandKind::{
    self, Anytime, Eventually, Finally, First, Parallel, Serial, Singleton,
};
use mettle_scenarios::time::SECOND;
use mettle_world::stream::Streams;

use super::{Run, State};
use crate::rules::SCRIPT;
use crate::script::{Harness as _, Kind, Phase};

/// The longest pause before a command starts again (ns).
const PAUSE_NS_MAX: u64 = SECOND / 2;
/// The most copies of a parallel driver that run at once.
const COPIES_MAX: u64 = 3;

#[derive(Default)]
pub(super) struct TestCommands {
    /// Whether a program has reported `setup_complete`.
    pub(super) is_set_up: bool,
    /// For each script, the number of its copies that may still run.
    copies: BTreeMap<usize, u64>,
    /// The drivers that run now.
    drivers: u32,
    /// Whether a serial driver runs, or waits for the others to end.
    is_exclusive: bool,
    /// Whether a driver was ended before it had finished.
    has_unfinished: bool,
}

impl Run {
    fn command_kind(&self, script: usize) -> Option<(CommandKind, &str)> {
        match &self.system.scripts[script].kind {
            Kind::TestCommand(kind, template) => Some((*kind, template)),
            _ => None,
        }
    }

    /// Returns the test commands that this run has. Runs that share a boot have the same ones.
    fn drawn_commands(&self) -> Vec<usize> {
        let seed = self.plan.boot.map_or(self.plan.seed, |boot| boot.seed);
        let mut stream = Streams::new(seed).open("test commands", 0, 0);
        let mut pick = |count: usize| stream.below(count.max(1) as u64) as usize;
        let all =
            || (0..self.system.scripts.len()).filter_map(|it| Some((it, self.command_kind(it)?)));
        let templates: BTreeSet<&str> = all().map(|(_, (_, template))| template).collect();
        let template = templates.iter().nth(pick(templates.len())).copied();
        let of = |kinds: &[CommandKind]| -> Vec<usize> {
            let own =
                all().filter(|(_, (kind, name))| Some(*name) == template && kinds.contains(kind));
            own.map(|(script, _)| script).collect()
        };
        let alone = |kinds| of(kinds).into_iter().map(|script| vec![script]).collect::<Vec<_>>();
        let mut drivers = alone(&[Singleton]);
        drivers.extend(Some(of(&[Parallel, Serial])).filter(|others| !others.is_empty()));
        let choices =
            [alone(&[First]), drivers, vec![of(&[Anytime])], alone(&[Eventually, Finally])];
        choices
            .iter()
            .filter_map(|choice| choice.get(pick(choice.len())))
            .flatten()
            .copied()
            .collect()
    }

    /// Returns the scripts of a phase that this run has.
    pub(super) fn drawn_scripts(&self, phase: Phase) -> Vec<usize> {
        let (commands, mut state) = (self.drawn_commands(), self.state());
        let mut scripts: Vec<usize> = self.system.scripts_of(phase).collect();
        scripts.retain(|script| match self.command_kind(*script) {
            Some(_) if !commands.contains(script) => false,
            Some((Finally, _)) if state.test_commands.has_unfinished => {
                state.not_checked.insert("a `finally` command, because a driver did not finish");
                false
            }
            _ => true,
        });
        scripts
    }

    /// No test command starts before a program has reported that the system is set up.
    pub(super) async fn await_setup_complete(&self) {
        if !self.drawn_commands().is_empty()
            && !self.until(self.plan.converge_ns, |state| state.test_commands.is_set_up).await
        {
            self.state().not_checked.insert("whether the test commands began in time, because no program reported `setup_complete`");
        }
    }

    /// Runs a driver or an `anytime` command during the faults.
    pub(super) fn start_test_command(&self, script: usize, kind: CommandKind) {
        self.begin_script(script);
        let mut stream = self.world.streams.open("test command", script as u64, 0);
        let copies = if kind == Parallel { stream.between(1, COPIES_MAX) } else { 1 };
        self.state().test_commands.copies.insert(script, copies);
        for copy in 0..copies {
            let run = self.clone();
            self.world.spawn(async move {
                run.repeat_command(script, kind, copy).await;
                let left = *run
                    .state()
                    .test_commands
                    .copies
                    .entry(script)
                    .and_modify(|left| *left -= 1)
                    .or_default();
                if left == 0 {
                    run.leave_script(script);
                }
            });
        }
    }

    async fn repeat_command(&self, script: usize, kind: CommandKind, copy: u64) {
        let mut stream = self.world.streams.open("test command", script as u64, 1 + copy);
        // An `eventually` command ends all others.
        let is_cut = |other: &usize| matches!(self.command_kind(*other), Some((Eventually, _)));
        let end_ns = if self.drawn_commands().iter().any(is_cut) {
            self.plan.duration_ns
        } else {
            self.last_moment_ns()
        };
        while self.await_turn(kind).await {
            let result = self.run_once(script, end_ns).await;
            self.end_turn(kind, result.is_some());
            match result {
                Some(Ok(())) => self.state().count_check(SCRIPT),
                Some(Err(error)) => return self.fail_script(script, &error),
                None => {}
            }
            if kind == Singleton {
                return;
            }
            self.until(
                self.world.now_ns() + stream.between(PAUSE_NS_MAX / 10, PAUSE_NS_MAX),
                |_| false,
            )
            .await;
        }
    }

    /// Waits until a command may start. Returns false once the faults are healed.
    async fn await_turn(&self, kind: CommandKind) -> bool {
        let end_ns = self.plan.duration_ns;
        let is_free = |state: &State| kind == Anytime || !state.test_commands.is_exclusive;
        if !self.until(end_ns, is_free).await
            || self.time_is_up()
            || !self.state().findings.is_empty()
        {
            return false;
        }
        if kind == Serial {
            self.state().test_commands.is_exclusive = true;
            if !self.until(end_ns, |state| state.test_commands.drivers == 0).await {
                return false;
            }
        }
        self.state().test_commands.drivers += u32::from(kind != Anytime);
        true
    }

    fn end_turn(&self, kind: CommandKind, has_finished: bool) {
        let is_over = self.time_is_up();
        let commands = &mut self.state().test_commands;
        commands.drivers -= u32::from(kind != Anytime);
        commands.is_exclusive &= kind != Serial;
        commands.has_unfinished |= kind != Anytime && !has_finished && is_over;
    }
}
