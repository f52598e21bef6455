//! One run, in a child process: starts the nodes and clients, injects the faults, heals them, and waits for progress.
//!
//! | module | purpose |
//! |---|---|
//! | `state` | what the harness's tasks and the simulated threads share |
//! | `nodes` | starts, stops and restarts the nodes' processes |
//! | `engine` | directs the process of an engine |
//! | `isolated` | starts an isolated node, and answers its requests |
//! | `programs`, `client_program`, `checker_program`, `assertions` | run helpers, clients and checkers that are programs, and read what programs report |
//! | `setup`, `scripts`, `node_scripts`, `published`, `sites` | run the test's own code, its conditions, and the system's macros |
//! | `suites`, `test_commands` | run an existing test suite, and Antithesis's test commands |
//! | `services` | follows the restart policies of a Compose file, and waits for its jobs |
//! | `lanes`, `read_back`, `finale`, `traffic` | hold and issue the operations: planned, after each restart, and final |
//! | `triggers`, `pending_writes`, `faults`, `crashes`, `stops` | connect the faults of `mettle-plans` to the kernel |
//! | `leaders`, `actions` | follow which node leads, and take an operator's steps |
//! | `crash_log` | records the crashes, for the report and for `export` |
//! | `still`, `exec` | stop a run at a chosen time, and describe its nodes or run a command on one |
//! | `impairments` | records what the faults have done to each node |
//! | `errors`, `exits`, `hangs` | check that an impairment explains each of those |
//! | `misplaced_data` | notices data that a node keeps outside its disk |
//! | `held_time` | deducts the holds of threads from time limits |
//! | `progress`, `serving`, `readiness` | check the system after the faults are healed |

mod actions;
mod assertions;
mod checker_program;
mod client_program;
mod crash_log;
mod crashes;
mod engine;
mod errors;
mod exec;
mod exits;
mod faults;
mod finale;
mod hangs;
mod held_time;
mod impairments;
mod isolated;
mod lanes;
mod leaders;
mod misplaced_data;
mod node_scripts;
mod nodes;
mod pending_writes;
mod programs;
mod progress;
mod published;
mod read_back;
mod readiness;
mod scripts;
mod services;
mod serving;
mod setup;
mod sites;
mod state;
mod still;
mod stops;
mod suites;
mod test_commands;
mod traffic;
mod triggers;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use mettle_libc::{Config, Escape, LogLine, Totals, World};
use mettle_plans::fault_budget::FaultBudget;
use mettle_plans::inject::config::{disk_config, net_config, place_in_regions, writeback};
use mettle_scenarios::Plan;
use mettle_sweep::child::announce;
use mettle_world::member::Member;

use mettle_world::trace::Trace;

use crate::job::{Job, Observation};
use crate::rules::NO_PANIC;
use crate::script::Phase;
use crate::system::System;
use crate::{branch, holds};
pub(crate) use lanes::Traffic;
pub(crate) use programs::stuck;
use setup::Timetable;
pub(crate) use state::State;
pub(crate) use still::Still;
pub(crate) use suites::SUITE_RUNS;

/// The real time for which simulated time may stand still.
const STALL_TIMEOUT: Duration = Duration::from_secs(20);

/// A run in progress. Clones share the same state.
#[derive(Clone)]
struct Run {
    world: World,
    plan: Arc<Timetable>,
    system: Arc<System>,
    /// Where in the test's source the system was defined.
    site: Arc<str>,
    budget: FaultBudget,
    state: Arc<Mutex<State>>,
}

/// What a run leaves behind.
pub(crate) struct Ended {
    pub(crate) state: State,
    pub(crate) totals: Totals,
    pub(crate) log: Vec<LogLine>,
}

/// Runs the plan. Afterwards the process can only report and exit.
pub(crate) fn simulate(job: &Job, system: &System, trace: Trace) -> Result<Ended, Escape> {
    let has_boot = branch::has_boot(&job.plan, system);
    let with_holds = if has_boot { branch::boot_part(&job.plan) } else { job.plan.clone() };
    let (plan, site) = (&holds::without(&with_holds), job.site.as_str().into());
    let streams = branch::streams(plan);
    let config = Config {
        streams,
        net: net_config(plan),
        disk: disk_config(plan),
        trace,
        readable: system.rules.readable.clone(),
    };
    let mut state = State::new(plan, system);
    state.crashes.wanted = job.observation.exported_crash;
    if !job.delays.is_empty() {
        state.not_checked.insert(
            "what a thread does in a computation that would not end, because it had to sleep instead",
        );
    }
    let state = Arc::new(Mutex::new(state));
    let (plan, system, shared) =
        (Arc::new(Timetable::new(plan.clone())), Arc::new(system.clone()), Arc::clone(&state));
    let budget = FaultBudget::new(plan.members, plan.unrestricted);
    let delays = job.delays.clone();
    let loops = job.loops.clone();
    let observation = job.observation.clone();
    let main = move |world: World| {
        world.delay(delays);
        world.watch_counting_loops(loops);
        Run { world, plan, system, site, budget, state: shared }.main(with_holds, observation)
    };
    if job.observation.keeps_crashes {
        mettle_debugger::keep_crashes();
    }
    match (&job.observation.request, job.observation.stop_ns) {
        (Some(request), Some(at_ns)) if request.is_for_gdb() => {
            mettle_debugger::serve_gdb(at_ns, request.clone(), announce);
        }
        _ => branch::real_time_limit(job).set(),
    }
    let (totals, log) = World::run(config, STALL_TIMEOUT, main)?;
    let state = std::mem::take(&mut *state.lock().unwrap_or_else(PoisonError::into_inner));
    Ok(Ended { state, totals, log })
}

impl Run {
    async fn main(self, with_holds: Plan, observation: Observation) {
        self.prepare(&with_holds);
        self.until_stop(&observation, self.stages()).await;
        self.report_panics();
        self.count_disk_effects(&mut self.state());
        self.collect_stacks();
        Member::all(self.plan.members).for_each(|member| self.complete_crash(member));
        let caught_panics = self.world.caught_panics();
        let holds = self.world.holds(|holds| std::mem::take(&mut holds.begun));
        let mut state = self.state();
        state.holds = holds;
        (state.caught_panics, state.timeline.end_ns) = (caught_panics, self.world.now_ns());
    }

    fn prepare(&self, with_holds: &Plan) {
        self.draw_holds(with_holds);
        self.world.holds(|held| held.list(holds::of_phase(with_holds, None)));
        place_in_regions(&self.plan, &self.world.net);

        self.world.set_file_system(self.system.rules.file_system);
        let run = self.clone();
        self.world.observe(move |host, happened| run.observe(host, happened));
        let run = self.clone();
        self.world.observe_output(move |host, text| run.observe_output(host, text));
        let run = self.clone();
        self.world.observe_notices(move |host, notice| run.observe_notice(host, notice));
        if let Some(seconds) = self.system.rules.start_date {
            self.world.set_start_date(seconds);
        }
        mettle_probes::hook::install(Box::new(self.clone()));
        if self.system.rules.waived.contains(NO_PANIC) {
            self.world.unwind_panics();
        }
        if self.system.rules.allows_shared_wakeups {
            self.world.allow_shared_wakeups();
        }
    }

    fn draw_holds(&self, with_holds: &Plan) {
        if holds::are_drawn(with_holds) {
            let members: Vec<_> = Member::all(self.plan.members).collect();
            self.world.holds(|held| held.draw(self.world.streams, &members));
        }
    }

    async fn stages(&self) {
        if branch::has_boot(&self.plan, &self.system) {
            self.start_nodes();
            if let Some((origin_ns, job)) = self.set_up().await {
                self.start_traffic(origin_ns, &job);
            }
        } else {
            // The faults come first, so that those that wait from time zero see the first start.
            self.start_traffic(0, &branch::job());
            self.start_nodes();
        }
        self.until(self.plan.duration_ns, |_| false).await;
        self.await_progress().await;
        self.check_flushed();
        self.run_checker().await;
    }

    fn start_nodes(&self) {
        self.world.spawn(self.clone().supervise());
        self.world.spawn(self.clone().check_exits());
        self.world.spawn(self.clone().check_panics());
        self.world.spawn(self.clone().check_hangs());
        self.world.spawn(self.clone().check_escapes());
        self.start_checker();
    }

    fn start_traffic(&self, origin_ns: u64, Job { plan: with_holds, end_ns, .. }: &Job) {
        self.state().origin_ns = Some(origin_ns);
        self.state().cut_ns = end_ns.map(|end_ns| origin_ns.saturating_add(end_ns));
        self.world.disk.set_writeback(writeback(&self.plan));
        if with_holds.boot.is_some() {
            self.draw_holds(with_holds);
        }
        self.world.holds(|held| {
            held.list(holds::of_phase(with_holds, Some(origin_ns)));
            held.until_ns = Some(self.plan.duration_ns);
        });
        self.start_faults(origin_ns);
        self.start_leader_tests();
        self.start_clients();
        self.drawn_scripts(Phase::Traffic).into_iter().for_each(|script| self.start_script(script));
    }

    fn is_healed(&self, state: &State) -> bool {
        state.origin_ns.is_some() && self.plan.duration_ns <= self.world.now_ns()
    }

    /// No system call may be made while the guard is held: the kernel's observer locks the state too.
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until `is_done`, `deadline_ns` or a finding that ends the run. Returns whether it is done.
    async fn until(&self, deadline_ns: u64, is_done: impl Fn(&State) -> bool) -> bool {
        let is_over = |_: &_| {
            let state = self.state();
            is_done(&state) || !state.findings.is_empty()
        };
        self.world.wait(deadline_ns, is_over).await && is_done(&self.state())
    }
}
