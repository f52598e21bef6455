//! Implements the server's hook: identifies the reporting member and passes its events to the checks.

mod internal;
mod membership;
mod polled;
mod queries;
mod spares;
mod windows;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::spec::RunSpec;
use madsim::task::NodeId;
use mettle_platform::BoxFuture;
use mettle_platform::hook::{self, Fact, Hook, MemberStatus, RaftEvent, StatePart, TracedMessage};
use mettle_scenarios::fault::{MemberState, Trigger};
use mettle_scenarios::kinds::window;
use mettle_scenarios::planted::Plant;
use mettle_world::environment::Environment;
use mettle_world::member::Member;
use mettle_world::sabotaged;
use mettle_world::trace::Topic;

pub use self::spares::EffectTrap;
pub use self::windows::Gate;
use crate::check::{Event, ReportedFact};
use crate::core_cases;
use crate::model::Model;
use crate::recovery::{self, Recovery, Source};
use crate::rules::Rules;
use crate::status::StatusTracker;
use crate::status::messages::{Link, Messages};
use crate::status::replaced::{NEW_STATE, Replacements};
use crate::status::states::{StateSet, States};
use crate::violation::Violation;
use crate::wait::{self, RunEvent, Waits};
use crate::wal::LogReader;

pub use internal::Stalled;

/// The first hits of each probe are [rare](RunEvent::Rare). After these, only each hit that doubles the count is.
const RARE_HITS: u64 = 16;

/// What the observer must know about the server under test.
pub struct Options {
    /// The parser of its WAL. Without one, the disk checks are disabled.
    pub log_reader: Option<LogReader>,
    /// Its recovery. Without one, no copies of a member's files are opened.
    pub recovery: Option<Arc<dyn Recovery>>,
    /// Whether members report no events, so that all is known from [`Observer::polled`].
    pub is_polled: bool,
    /// Returns whether a probe is only counted: no check sees it, and it triggers nothing.
    pub is_only_counted: fn(&str) -> bool,
}

/// Receives the events of all members. Clones share the same state.
#[derive(Clone)]
pub struct Observer(Arc<Inner>);

struct Inner {
    environment: Environment,
    model: Model,
    is_polled: bool,
    is_only_counted: fn(&str) -> bool,
    /// The planted bugs, and whether the code of each was reached.
    plants: Vec<(Plant, AtomicBool)>,
    /// Whether reading records costs simulated CPU time.
    charges: bool,
    /// Whether members report their status even in an untraced run, for the leak check.
    reports_status: AtomicBool,
    /// Whether the plan has faults, which need the members' states.
    has_faults: bool,
    /// Whether a stall or an alteration was ever armed.
    has_internal: AtomicBool,
    thresholds_permille: u64,
    salt: u64,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    rules: Rules,
    standings: StatusTracker,
    /// The likely machine of each voter whose id was unknown when a leader reported it.
    inferred_voters: BTreeMap<u64, Member>,
    messages: Messages,
    probes: BTreeMap<&'static str, u64>,
    members: BTreeMap<NodeId, Member>,
    spares: spares::Spares,
    elections_ns: Vec<u64>,
    traps: Vec<Trap>,
    waits: Waits,
    histories: BTreeMap<Member, MemberHistory>,
    internal: internal::Internal,
    /// All reported facts. Collected only if a test has custom invariants.
    facts: Option<Vec<ReportedFact>>,
}

/// What one member has reported about its starts and its states.
#[derive(Default)]
struct MemberHistory {
    states: States,
    replacements: Replacements,
    /// The times at which it finished WAL recovery (ns).
    read: Vec<u64>,
    /// The times at which it recovered a non-empty WAL or started a new one (ns).
    began: Vec<u64>,
    /// When it began each new WAL, and when it first applied an entry after that (ns).
    new_logs: Vec<(u64, Option<u64>)>,
    /// The times at which its process started (ns).
    started: Vec<u64>,
    /// The starts at which it found its WAL damaged by a fault, and had to get a new one (ns).
    lost_wal: Vec<u64>,
    /// When it last logged why it waits (ns).
    waiting: Option<u64>,
    /// When a leader last proposed a new incarnation for it (ns).
    rejoin_proposed: Option<u64>,
}

impl State {
    fn of(&mut self, member: Member) -> &mut MemberHistory {
        self.histories.entry(member).or_default()
    }
}

/// Wakes the tasks that wait for an event of the member `by`, after releasing the lock.
fn wake(mut state: MutexGuard<'_, State>, by: Option<Member>, happens: impl Fn(&RunEvent) -> bool) {
    let due = state.waits.due(by, happens);
    drop(state);
    wait::wake_all(due);
}

/// A fault that is triggered when a member reaches a probe.
pub struct Trap {
    /// The probe's name.
    pub probe: String,
    /// The members that can trigger the fault.
    pub whom: TrapTarget,
    /// The time at which the trap expires (ns).
    pub until_ns: u64,
    /// Called with the member that reached the probe. It must cut that member off from disk and network immediately.
    pub strike: Box<dyn FnOnce(Member) + Send>,
}

/// The members that can trigger a [`Trap`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TrapTarget {
    /// Any of these members.
    Members(Vec<Member>),
    /// The member that is the leader when it reaches the probe.
    Leader,
    /// Any member that is not the leader when it reaches the probe.
    Follower,
}

impl Observer {
    /// Creates the observer and installs it as the servers' hook, which can be done only once per process.
    pub fn new(environment: Environment, spec: &RunSpec, options: Options) -> Observer {
        let Options { log_reader, recovery, is_polled, is_only_counted } = options;
        let mut rules = Rules::for_run(spec, log_reader);
        rules.settings.copies = recovery
            .map(|recovery| Arc::new(Source { environment: environment.clone(), recovery }));
        let model = rules.model.clone();
        let state = Mutex::new(State { rules, ..State::default() });
        let observer = Observer(Arc::new(Inner {
            environment,
            model,
            is_polled,
            is_only_counted,
            plants: spec
                .plants
                .iter()
                .copied()
                .zip(std::iter::repeat_with(AtomicBool::default))
                .collect(),
            charges: spec.disk.record_ns > 0,
            reports_status: AtomicBool::new(false),
            has_faults: !spec.faults.is_empty(),
            has_internal: AtomicBool::new(false),
            thresholds_permille: spec.limits.thresholds_permille,
            salt: spec.salt,
            state,
        }));
        hook::set(Box::new(observer.clone()));
        observer
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // Ignore poisoning: a panic in a member must not hide the events recorded before it.
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the member that runs on a simulator node, if any.
    pub fn member_on(&self, node: NodeId) -> Option<Member> {
        self.state().members.get(&node).copied()
    }

    /// Returns the member whose task is being polled, if its process is alive and no copy of its files is open.
    fn current_member(&self) -> Option<Member> {
        let member = self.member_on(madsim::plugin::node())?;
        (!recovery::is_in_copy() && self.0.environment.is_alive(member)).then_some(member)
    }

    /// Adds a line to the human-readable trace, without affecting the event hash.
    fn trace(&self, member: Member, topic: Topic, words: std::fmt::Arguments<'_>) {
        let environment = &self.0.environment;
        environment.trace.tell(environment.now_ns(), Some(member), topic, words);
    }

    /// Passes an event to the checks, and runs the work that they leave without the lock.
    fn check(&self, member: Member, event: Event<'_>) {
        let (at_ns, disks, mut first) = (self.0.environment.now_ns(), &self.0.environment.disk, 0);
        // A member's job may raise the event, and a check may copy its whole disk.
        mettle_world::memory::unmeasured(|| {
            loop {
                let paused = self.state().rules.check_from(first, at_ns, member, event, disks);
                let Some((work, next)) = paused else { return };
                if let Some((rule, reason)) = work() {
                    let violation = Violation { rule, members: vec![member], reason, at_ns };
                    self.state().rules.violations.push(violation);
                }
                first = next;
            }
        });
    }

    /// Records since which start a member that begins a new WAL has had none, if damage explains the loss.
    fn note_lost_wal(&self, member: Member) {
        let mut state = self.state();
        if state.rules.history.has_damage(member, &state.rules.durable, &self.0.model) {
            let of = state.of(member);
            of.lost_wal.extend(of.started.iter().find(|it| Some(*it) > of.began.last()));
        }
    }

    fn report_status(&self, member: Member, standing: MemberStatus) {
        let mut state = self.state();
        let was_starting = state.of(member).states.current.has(MemberState::Starting);
        let entered = state.of(member).states.report(&standing);
        wake(state, Some(member), |it| {
            enters(it, entered) || was_starting && *it == RunEvent::Running(member)
        });
        if self.0.reports_status.load(Ordering::Relaxed) {
            self.check(member, Event::Usage(&standing));
        }
        if !self.is_tracing() {
            return;
        }
        let now_ns = self.0.environment.now_ns();
        let news = self.state().standings.update(now_ns, member, standing);
        for words in news {
            self.trace(member, Topic::Raft, format_args!("{words}"));
        }
    }

    fn triggered_trap(&self, member: Member, name: &str) -> Option<Trap> {
        let now_ns = self.0.environment.now_ns();
        let mut state = self.state();
        let leads = state.rules.leader_now() == Some(member);
        let at = state.traps.iter().position(|trap| {
            trap.probe == name
                && now_ns <= trap.until_ns
                && match &trap.whom {
                    TrapTarget::Members(members) => members.contains(&member),
                    TrapTarget::Leader => leads,
                    TrapTarget::Follower => !leads,
                }
        })?;
        Some(state.traps.remove(at))
    }
}

/// Returns whether `waited` is the entry into one of these states.
fn enters(waited: &RunEvent, entered: StateSet) -> bool {
    matches!(waited, RunEvent::Trigger(Trigger::State(state)) if entered.has(*state))
}

impl Hook for Observer {
    fn probe(&self, name: &'static str) {
        if core_cases::is_playing() {
            return;
        }
        if name.starts_with(window::PROBE_PREFIX) {
            return self.reach_window(name);
        }
        let Some(member) = self.current_member() else { return self.spare_probe(name) };
        self.trace(member, Topic::Probe, format_args!("{name}"));
        let is_only_counted = (self.0.is_only_counted)(name);
        if !is_only_counted {
            self.check(member, Event::Probe(name));
        }
        let mut state = self.state();
        let hits = state.probes.entry(name).or_default();
        *hits += 1;
        if is_only_counted {
            return;
        }
        let is_rare = *hits <= RARE_HITS || hits.is_power_of_two();
        state.of(member).replacements.reached(name);
        if NEW_STATE.contains(&name) || name == "snapshot in place" {
            state.internal.altered.remove(&member);
        }
        wake(state, Some(member), |waited| match waited {
            RunEvent::Trigger(Trigger::Probe(probe)) => probe == name,
            RunEvent::Rare => is_rare,
            _ => false,
        });
        if let Some(trap) = self.triggered_trap(member, name) {
            (trap.strike)(member);
        }
    }

    fn records_read(&self, records: u64) {
        if !self.0.charges {
            return;
        }
        let Some(member) = self.current_member() else { return };
        self.0.environment.disk.work(member, records);
    }

    fn fact(&self, fact: Fact) {
        if core_cases::is_playing() {
            return core_cases::hear(fact);
        }
        let Some(member) = self.current_member() else { return self.spare_fact(fact) };
        if sabotaged!("no fact is heard") {
            return;
        }
        let now_ns = self.0.environment.now_ns();
        if let Fact::Voted { term, candidate } = fact {
            let candidate = self.state().standings.called(candidate);
            self.trace(member, Topic::Raft, format_args!("votes for {candidate} in term {term}"));
        }
        if matches!(fact, Fact::BeginsNewLog) {
            self.note_lost_wal(member);
        }
        let mut state = self.state();
        if let Some(facts) = &mut state.facts {
            facts.push(ReportedFact { at_ns: now_ns, member, fact });
        }
        if matches!(fact, Fact::Digested { .. }) && state.internal.altered.contains(&member) {
            return;
        }
        match fact {
            Fact::BecameLeader { .. } => state.elections_ns.push(now_ns),
            Fact::Other { what: "waits", .. } => state.of(member).waiting = Some(now_ns),
            Fact::Other { what: "proposes rejoin", number } => {
                if let Some(rejoining) = state.standings.member(number) {
                    state.of(rejoining).rejoin_proposed = Some(now_ns);
                }
            }
            Fact::Recovered { start, last, .. } => {
                state.of(member).read.push(now_ns);
                state.of(member).began.extend((start.max(last) > 0).then_some(now_ns));
            }
            Fact::BeginsNewLog => {
                state.of(member).began.push(now_ns);
                state.of(member).new_logs.push((now_ns, None));
                state.of(member).replacements.begins_new_log();
            }
            Fact::Applied { .. } => {
                let new_logs = state.of(member).new_logs.iter_mut().rev();
                for (_, applied_ns) in new_logs.take_while(|(_, applied_ns)| applied_ns.is_none()) {
                    *applied_ns = Some(now_ns);
                }
            }
            _ => {}
        }
        state.rules.hear(now_ns, member, fact, &self.0.environment.disk);
        wake(state, Some(member), |waited| wait::is_fact(waited, &fact));
    }

    fn state_parts(&self, parts: &[(&'static str, u32)]) {
        let mut state = self.state();
        state.rules.state_parts(parts);
        state.spares.state_parts(parts);
    }

    fn state_keys(&self, keys: hook::KeyDigests) {
        self.state().rules.state_keys(keys);
    }

    fn storage(&self, event: &hook::StorageEvent<'_>) {
        if recovery::is_in_copy() {
            recovery::on_copy_event(event);
        } else if let Some(member) = self.current_member() {
            self.check(member, Event::Storage(event));
        } else {
            self.spare_storage(event);
        }
    }

    fn wait_reason(&self, message: &str) {
        self.spare_explains(message);
    }

    fn true_time_ns(&self) -> u64 {
        self.0.environment.now_ns()
    }

    fn raft_event(&self, event: &RaftEvent<'_>) {
        if core_cases::is_playing() {
            return core_cases::raft_event(event);
        }
        let Some(member) = self.current_member() else { return self.spare_event(event) };
        let now_ns = self.0.environment.now_ns();
        let mut state = self.state();
        if let RaftEvent::Tick(own) = event {
            state.track_voters(now_ns, member, own);
        }
        state.rules.raft_event(now_ns, member, event, &self.0.environment.disk);
    }

    fn planted(&self, bug: &'static str) -> bool {
        // A run is single-threaded, so a held lock means that the observer itself is decoding a WAL with the server's
        // reader. Planted bugs must stay disabled for that.
        if self.0.plants.is_empty() || self.0.state.try_lock().is_err() {
            return false;
        }
        let member = self.member_on(madsim::plugin::node());
        let found = self.0.plants.iter().find(|(plant, _)| {
            (plant.bug.label() == bug || plant.bug.name() == bug)
                && (plant.member.is_none() || plant.member == member.map(u32::from))
        });
        let Some((plant, is_reached)) = found else { return false };
        if !is_reached.swap(true, Ordering::Relaxed) {
            self.0.model.count_seen(format!("planted {plant}"), 1);
        }
        true
    }

    fn mutation(&self, probe: Option<&'static str>) -> bool {
        // As in `planted`, a held lock means that the caller is the observer. Any other task runs the server's code as a
        // member, or as a command such as `snapshot restore`.
        let is_server =
            self.0.state.try_lock().is_ok() && madsim::runtime::Handle::try_current().is_ok();
        if let Some(probe) = probe.filter(|_| is_server) {
            *self.state().probes.entry(probe).or_default() += 1;
        }
        is_server
    }

    fn stall(&self, task: &'static str) -> Option<BoxFuture<'static, ()>> {
        if task.starts_with(window::PROBE_PREFIX) {
            self.take_hold(task)
        } else {
            self.take_stall(task)
        }
    }

    fn alteration(&self) -> Option<StatePart> {
        self.take_alteration()
    }

    fn threshold_factor(&self, name: &'static str) -> Option<u64> {
        let mut stream =
            self.0.environment.streams.open(&format!("threshold {name}"), self.0.salt, 0);
        (stream.below(1000) < self.0.thresholds_permille).then(|| 1 << stream.below(5))
    }

    fn is_tracing(&self) -> bool {
        !core_cases::is_playing() && self.0.environment.trace.is_watched()
    }

    fn wants_status(&self) -> bool {
        let wants_status = self.0.has_faults || self.0.reports_status.load(Ordering::Relaxed);
        (wants_status && !core_cases::is_playing()) || self.is_tracing()
    }

    fn trace_message(&self, said: &TracedMessage<'_>) {
        let Some(member) = self.current_member() else { return self.spare_message(said) };
        let now_ns = self.0.environment.now_ns();
        let mut state = self.state();
        if let Some(peer) = state.standings.member(said.peer) {
            let words = format!("t{} {}", said.term, said.words);
            if said.is_sent {
                state.messages.sent(now_ns, Link { from: member, to: peer }, words);
            } else {
                state.messages.arrived(now_ns, Link { from: peer, to: member }, &words);
            }
        }
        if self.0.environment.trace.is_listed() {
            let words = state.standings.message(member, said);
            drop(state);
            self.trace(member, Topic::Raft, format_args!("{words}"));
        }
    }

    fn report_status(&self, standing: MemberStatus) {
        let Some(member) = self.current_member() else { return self.spare_status(standing) };
        self.report_status(member, standing);
    }
}
