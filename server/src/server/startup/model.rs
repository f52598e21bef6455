//! Model checking of the real [`Startup::step`](super::Startup::step) and [`Record::load`](super::Record::load).
//!
//! A process runs until it serves, exits or repeats itself. It may crash after any change to a file, and pause before
//! any round of requests and before its boot, while the others go on.

mod disk;
mod files;
mod handshake;
mod import;
mod incidents;
mod log;
mod network;
mod operator;
mod process;
mod properties;
mod raft;
mod real_disk;
mod remedies;
mod rules;
mod shapes;
mod tests;
mod without_rules;

use std::fmt::{Debug, Write as _};
use std::sync::Arc;
use std::time::Duration;

use mettle_core::node::wait_reasons::Wait;
use stateright::{Model, Property};

use self::disk::{Disk, Wal};
use self::incidents::Incident;
use self::log::{Ids, Keyed, Log, ids};
use self::process::{LONG, Options, Process, Raft};
use self::properties::{Assumption, Ghost, Promise};
use self::rules::Rule;
use super::Effect;

const MACHINES: usize = 4;
/// A member that is rejected at every start would count its boots and terms for ever.
const STARTS_MAX: u64 = 4;
const BOOKKEEPING: [&str; 7] =
    ["marker", " file", "boot", "creates", "phase Active", "phase Blank", "new incarnation"];
const SAFE: &str = "every promise holds";
const CURABLE: &str = "every remedy leads to service";

/// Adds a sentence about a machine to the story, if one is being told.
macro_rules! say {
    ($run:expr, $m:expr, $($text:tt)*) => {
        $run.note(|| format!("m{} {}", $m + 1, format_args!($($text)*)))
    };
}
use say;

/// Returns the name of an enum's variant.
fn name(value: &impl Debug) -> String {
    format!("{value:?}").chars().take_while(char::is_ascii_alphabetic).collect()
}

/// Joins sentences. Bookkeeping matters only just before a crash or a violation.
fn tell(sentences: &[String]) -> String {
    let is_told = |(at, sentence): &(usize, &String)| {
        let next = sentences.get(at + 1).map_or("", String::as_str);
        !BOOKKEEPING.iter().any(|word| sentence.contains(word))
            || next.ends_with("crashes")
            || next.starts_with("This")
    };
    let told = sentences.iter().enumerate().filter(is_told);
    told.map(|(_, sentence)| sentence.as_str()).collect::<Vec<_>>().join(". ")
}

#[derive(Clone, Debug, Default, Hash, PartialEq)]
struct Machine {
    options: Options,
    disk: Disk,
    backup: Option<Keyed<Disk>>,
    process: Option<Process>,
    /// The `Exit` of the latest process, unless that restarts by itself.
    exit: Option<Keyed<Effect>>,
    /// Ghost state: the id of the other cluster that the operator has meant this machine for.
    meant_for: Option<u64>,
    is_cut_off: bool,
    /// The next random incarnation.
    incarnation: u64,
}

impl Machine {
    fn is_used(&self) -> bool {
        !self.options.listed.is_empty()
    }

    fn ids(&self) -> Option<Ids> {
        let Disk { wal, record, members, .. } = &self.disk;
        let shown = self.process.as_ref().and_then(|it| match it.shown.as_deref()? {
            Effect::Show(identity, ..) => Some(ids(*identity)),
            _ => None,
        });
        let small =
            members.as_ref().map(|it| it.ids).or(record.as_ref().map(|it| ids(it.identity)));
        wal.as_ref().map(|it| it.owner).or(small).or(shown)
    }

    /// Returns whether the flags or the `members` file name the URL of `peer`.
    fn knows(&self, peer: &Machine) -> bool {
        let mut listed = self.disk.members.iter().flat_map(|it| &it.members);
        self.options.listed.contains(&peer.options.url)
            || listed.any(|it| it.url == peer.options.url)
    }

    fn wal(&self) -> &Wal {
        self.disk.wal.as_ref().expect("the member has a WAL")
    }

    fn wal_mut(&mut self) -> &mut Wal {
        self.disk.wal.as_mut().expect("the member has a WAL")
    }

    fn log(&self) -> &Log {
        &self.wal().log
    }

    fn raft(&self) -> Option<&Raft> {
        self.process.as_ref()?.raft.as_ref()
    }

    fn raft_mut(&mut self) -> &mut Raft {
        self.process.as_mut().and_then(|it| it.raft.as_mut()).expect("the member runs")
    }

    fn serves(&self) -> bool {
        self.raft().is_some_and(|it| it.has_leader)
    }

    fn stop(&mut self) {
        self.process = None;
        self.exit = None;
    }

    fn is_starting(&self) -> bool {
        self.process.is_some() && self.raft().is_none()
    }

    fn reason(&self) -> Option<&Wait> {
        match self.process.as_ref()?.said.as_deref()? {
            Effect::Wait(reason) | Effect::Halt(reason) => Some(reason),
            _ => None,
        }
    }
}

#[derive(Clone, Copy, Debug, Default, Hash, PartialEq)]
struct Budget {
    incidents: u8,
    crashes: u8,
    pauses: u8,
    writes: u8,
}

#[derive(Clone, Debug, Default, Hash, PartialEq)]
struct World {
    machines: [Machine; MACHINES],
    ghost: Ghost,
    left: Budget,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    Start,
    /// A waiting process asks again, and each round takes this long.
    Poll(Duration),
    /// It asks again at once, and its callers are early.
    Dial,
    Elect,
    Write,
    Reconnect,
    Suffer(Incident),
}

/// A world, and the sentences that led to it if a story is being told.
type Outcome = (World, Option<Vec<String>>);

/// One action in progress.
#[derive(Default)]
struct Run {
    world: World,
    broken: Option<Rule>,
    story: Option<Vec<String>>,
    /// The outcomes of crashing during the action, if a crash is allowed.
    crashes: Option<Vec<Outcome>>,
    /// Likewise, of pausing.
    pauses: Option<Vec<Outcome>>,
    callers_are_early: bool,
    is_earlier_release: bool,
    hides_other_clusters: bool,
}

impl Run {
    fn note(&mut self, sentence: impl FnOnce() -> String) {
        if let Some(story) = &mut self.story {
            story.push(sentence());
        }
    }

    fn branch(&self) -> Run {
        Run {
            world: self.world.clone(),
            broken: self.broken,
            story: self.story.clone(),
            ..Run::default()
        }
    }

    fn may_crash(&mut self, m: usize) {
        let Some(mut run) = self.crashes.is_some().then(|| self.branch()) else { return };
        run.world.machines[m].process = None;
        run.world.left.crashes -= 1;
        say!(run, m, "crashes");
        run.settle();
        self.crashes.get_or_insert_default().push((run.world, run.story));
    }

    fn may_pause(&mut self, m: usize) {
        if self.pauses.is_some() && self.world.machines[m].is_starting() {
            let mut run = self.branch();
            run.world.left.pauses -= 1;
            say!(run, m, "is slow");
            run.settle();
            self.pauses.get_or_insert_default().push((run.world, run.story));
        }
    }

    /// Returns `None` if the action is not possible.
    fn act(&mut self, m: usize, action: Action) -> Option<()> {
        match action {
            Action::Start => self.start(m),
            Action::Poll(took) => {
                say!(self, m, "asks again{}", if took.is_zero() { "" } else { " for a long time" });
                self.resume(m, took);
                // Otherwise the duration of the last round would double the states.
                self.resume(m, Duration::ZERO);
            }
            Action::Dial => {
                say!(self, m, "is dialled");
                self.callers_are_early = true;
                self.resume(m, Duration::ZERO);
            }
            Action::Elect => self.elect(m, &self.world.electors(m)?),
            Action::Write => {
                self.world.left.writes -= 1;
                self.acknowledge(m);
            }
            Action::Reconnect => {
                self.world.machines[m].is_cut_off = false;
                say!(self, m, "is reachable again");
            }
            Action::Suffer(incident) => {
                self.world.left.incidents -= 1;
                self.suffer(m, incident)?;
            }
        }
        self.settle();
        Some(())
    }
}

#[derive(Clone, Default)]
struct Recovery {
    /// The initial worlds, each with a sentence that describes it.
    beginnings: Vec<(String, World)>,
    incidents: Vec<Incident>,
    /// Only the first machine acts.
    is_one_directory: bool,
    /// Only the first machine has incidents.
    spares_others: bool,
    broken: Option<Rule>,
    /// Further properties: states that must be reached.
    goals: Vec<Property<Recovery>>,
    checks_remedies: bool,
    /// The assumption that a goal looks for.
    doubted: Option<Assumption>,
}

impl Recovery {
    fn run(&self, world: &World, tells: bool) -> Run {
        Run {
            world: world.clone(),
            broken: self.broken,
            story: tells.then(Vec::new),
            ..Run::default()
        }
    }

    fn choices(&self, world: &World, m: usize) -> Vec<Action> {
        let own = &world.machines[m];
        // Equal logs make equal leaders, so the first candidate of a group stands for all.
        let is_first = || {
            world
                .electors(m)
                .is_some_and(|group| group.iter().all(|&n| n >= m || world.electors(n).is_none()))
        };
        let enabled = [
            (Action::Start, own.is_used() && own.process.is_none() && !own.keeps_being_refused()),
            (Action::Poll(Duration::ZERO), own.is_starting()),
            (Action::Poll(LONG), own.is_starting()),
            (
                Action::Dial,
                own.is_starting() && !own.process.as_ref().is_some_and(Process::has_waited),
            ),
            (Action::Elect, is_first()),
            (Action::Write, world.left.writes > 0 && own.raft().is_some_and(|it| it.leads)),
            (Action::Reconnect, own.is_cut_off),
        ];
        let suffers = world.left.incidents > 0 && (m == 0 || !self.spares_others);
        let incidents = self.incidents.iter().map(|it| (Action::Suffer(*it), suffers));
        enabled.into_iter().chain(incidents).filter(|it| it.1).map(|it| it.0).collect()
    }

    fn outcomes(&self, world: &World, tells: bool) -> Vec<Outcome> {
        let mut outcomes = Vec::new();
        let actors = if self.is_one_directory { 1 } else { MACHINES };
        for m in (0..actors).filter(|_| world.ghost.violated.is_none()) {
            for action in self.choices(world, m) {
                let mut run = self.run(world, tells);
                run.crashes = (world.left.crashes > 0).then(Vec::new);
                run.pauses = (world.left.pauses > 0).then(Vec::new);
                if run.act(m, action).is_some() {
                    self.check_other_clusters(world, m, action, &mut run);
                    outcomes.push((run.world, run.story));
                    outcomes.extend(run.crashes.into_iter().chain(run.pauses).flatten());
                }
            }
        }
        outcomes
    }

    /// Repeats an action with other cluster ids hidden. A directory that has held a write must fare the same.
    fn check_other_clusters(&self, before: &World, m: usize, action: Action, run: &mut Run) {
        let mut clusters = run.world.machines.iter().filter_map(|it| Some(it.ids()?.0));
        let first = clusters.next();
        if clusters.all(|it| Some(it) == first) {
            return;
        }
        let mut blind = Run { hides_other_clusters: true, ..self.run(before, false) };
        blind.act(m, action);
        let fate = |it: &Machine| (it.disk.clone(), it.process.is_some(), it.raft().is_some());
        let is_same =
            (0..MACHINES).all(|n| fate(&run.world.machines[n]) == fate(&blind.world.machines[n]));
        run.require(Promise::OtherClustersHaveNoEffect, is_same);
    }

    /// Returns the run in which an operator follows the messages, and a promise breaks.
    fn failed_remedy(&self, world: &World, tells: bool) -> Option<Run> {
        self.run(world, tells).try_remedies().err().map(|run| *run)
    }

    /// Tells how the checker got to the last of `worlds`, in numbered lines.
    fn story(&self, worlds: &[Arc<World>]) -> String {
        let beginning = self.beginnings.iter().find(|it| it.1 == *worlds[0]);
        let mut lines = vec![vec![beginning.expect("a path has a beginning").0.clone()]];
        for pair in worlds.windows(2) {
            lines.extend(
                self.outcomes(&pair[0], true)
                    .into_iter()
                    .find(|it| it.0 == *pair[1])
                    .and_then(|it| it.1),
            );
        }
        let last = worlds.last().filter(|it| self.checks_remedies && it.ghost.violated.is_none());
        lines.extend(last.and_then(|it| self.failed_remedy(it, true)?.story));
        lines.iter().zip(1..).fold(String::new(), |mut text, (line, number)| {
            writeln!(text, "{number}. {}.", tell(line)).unwrap();
            text
        })
    }
}

impl Model for Recovery {
    type State = Arc<World>;
    /// One run yields the outcomes of all its crashes too, so an action is its own result.
    type Action = Arc<World>;

    fn init_states(&self) -> Vec<Arc<World>> {
        self.beginnings.iter().map(|it| Arc::new(it.1.clone())).collect()
    }

    fn actions(&self, world: &Arc<World>, actions: &mut Vec<Arc<World>>) {
        actions.extend(self.outcomes(world, false).into_iter().map(|it| Arc::new(it.0)));
    }

    fn next_state(&self, _: &Arc<World>, outcome: Arc<World>) -> Option<Arc<World>> {
        Some(outcome)
    }

    fn within_boundary(&self, world: &Arc<World>) -> bool {
        let mut wals = world.machines.iter().filter_map(|it| it.disk.wal.as_ref());
        world.ghost.violated.is_some()
            || wals.all(|it| it.boot.starts() <= STARTS_MAX && it.boot.disks_lost() <= STARTS_MAX)
    }

    fn properties(&self) -> Vec<Property<Recovery>> {
        let safe = Property::<Recovery>::always(SAFE, |_, world| world.ghost.violated.is_none());
        let curable = Property::<Recovery>::always(CURABLE, |model, world| {
            !model.checks_remedies
                || world.ghost.violated.is_some()
                || model.failed_remedy(world, false).is_none()
        });
        [safe, curable].into_iter().chain(self.goals.iter().cloned()).collect()
    }
}
