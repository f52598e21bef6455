//! Recovery drills: a random sequence of incidents and of the manual's remedies, checked against the
//! [oracle](crate::action::operator::oracle) after each step.
//!
//! Under the run's faults, most results depend on a race. A drill therefore has a cluster of its own, on spare machines
//! after the run, and only such `faults` as must not change the oracle's answer. Each incident begins and ends with a
//! whole cluster, so nothing stays excused.

mod advice;
mod background;
mod backups;
mod batches;
mod calls;
mod damage;
mod draws;
mod faults;
mod files;
mod followers;
mod force;
mod incidents;
mod membership;
mod parked;
mod process;
mod remedies;
mod reuse;
mod small_files;
mod snapshots;
mod verify;
mod writes;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::ops::Range;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use futures_util::FutureExt as _;
use mettle_observe::model::{Flags, Role};
use mettle_reports::timeline::Topic;
use mettle_scenarios::kinds::Step;
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::time::SECOND;
use mettle_world::disk::{DiskHandle, FileClass, Image};
use mettle_world::host::{ClientNumber, peer_url};
use mettle_world::member::Member;
use mettle_world::stream::FaultId;
use send_wrapper::SendWrapper;

use super::{Phase, Stage};
use crate::action::operator::Operator;
use crate::action::operator::machines::Spares;
use crate::action::operator::oracle::{Directory, Node, Situation};
use crate::client::contents::Contents;
use crate::client::{Client, ClientProcesses, Credentials};
use crate::context::RunContext;
use crate::context::ledger::Effect;
use crate::target::DrillSettings;
use crate::transcript::Writer;
use draws::Draws;
use faults::Faults;
use process::Stop;

/// The name of the action that requests a drill.
const NAME: &str = "recovery_drill";
/// The drill's machines. One is always free, and the next number is for offline commands.
const MACHINES: Range<u32> = 31..37;
const MEMBERS_MAX: usize = 5;

/// An error is a violated check, with the reason. It ends the drill.
type Outcome<T = ()> = Result<T, (&'static str, Option<Member>, String)>;

struct Drill {
    run: RunContext,
    operator: Operator<Spares>,
    stream: Draws,
    faults: Faults,
    election_ns: u64,
    /// `--strict-reconfig-check`.
    is_strict: bool,
    situation: Situation,
    /// What each history must serve.
    contents: BTreeMap<u8, Contents>,
    /// The flags that founded the cluster, and so determine its id.
    founding: Flags,
    /// Those of each other history that a restore has begun.
    other_foundings: BTreeMap<u8, Flags>,
    /// The backup that the cluster began with.
    origin: Option<backups::Backup>,
    /// The members whose contents have been compared since they started.
    compared: BTreeSet<Member>,
    /// The exits that have not been checked yet.
    exits: Vec<(Member, String)>,
    /// The message of each member that was refused, and has not been started since.
    refusals: BTreeMap<Member, String>,
    /// The member that has crashed between spending `--force-new-cluster` and printing its refusal.
    silently_refused: Option<Member>,
    /// The directories of members whose WAL is only unmounted.
    unmounted: BTreeMap<Member, Image>,
    /// The member whose directory is in another's machine.
    misplaced: Option<Member>,
    /// The members that have had a reason to restart themselves in this incident.
    repairing: BTreeSet<Member>,
    /// The steps of this incident.
    steps: Vec<String>,
    followers: Option<followers::Followers>,
    transcript: Writer,
    is_cancelled: Rc<Cell<bool>>,
    /// Whether a member has been removed or forced out. A restore can give its id out again.
    has_removed_an_id: bool,
    is_over: bool,
}

pub(super) const PHASE: Phase = Phase {
    stage: Stage::Stopped,
    // The compiler cannot prove that the async closures of a drill are `Send`. The simulation has one thread.
    run: |progress| Box::pin(SendWrapper::new(run_all(progress.attempt.run)).map(|()| Ok(None))),
};

/// Runs the drills that actions have requested.
async fn run_all(run: &RunContext) {
    let spans = run.ledger.spans().into_iter();
    for (index, span) in spans.filter(|it| it.name == NAME).enumerate() {
        if !run.capabilities().follows_recovery_tables {
            run.model().not_checked(format!("`{NAME}`, which needs Mettle's server"));
            return;
        }
        let clients = ClientProcesses::of(run.model());
        for number in clients.numbers() {
            clients.add_faults(&run.environment.net, number, 1, 0);
        }
        let began_ns = run.now_ns();
        for member in Member::all(run.spec.members).filter(|_| index == 0) {
            run.model().annotate(
                Topic::Stopped,
                Some(member),
                began_ns..u64::MAX,
                "stopped".into(),
            );
        }
        let listed =
            run.spec.faults.iter().find(|it| it.id == span.id).and_then(PlannedFault::steps);
        let mut drill = Drill::new(run, span.id);
        run.observer.begin_drill(MACHINES.end, run.target.log_reader(), drill.faults.trap());
        let Some(outcome) = drill.perform_until_fork(listed).await else { return };
        // The observer's finding is nearer to the cause than what the oracle makes of it.
        let outcome = drill.check_observer().and(outcome);
        run.observer.end_drill();
        if let Err((check, member, reason)) = outcome {
            run.violate(
                check,
                member,
                format!("{reason}; in a drill, after: {}", drill.steps.join(", ")),
            );
        }
        // The cleanup is not among the events that led to a violation.
        (drill.is_over, drill.followers) = (true, None);
        drill.reconnect();
        drill.discard(&drill.all()).await;
        drill.transcript.end();
        run.model().annotate(
            Topic::Epoch,
            None,
            began_ns..run.now_ns(),
            "the drill's cluster".into(),
        );
        run.ledger.effect(span.id, Effect::Seen);
    }
}

impl Drill {
    fn new(run: &RunContext, id: u32) -> Drill {
        let mut stream = Draws::new(run.environment.streams.open(NAME, id.into(), 0));
        let slowest_ns = run.spec.disk.sync.tail_ns.max(2 * run.spec.network.latency.base_ns);
        let (election_ns, is_strict) = ((SECOND / 2).max(10 * slowest_ns), stream.below(5) < 2);
        let settings = DrillSettings {
            boot: 0,
            election: Duration::from_nanos(election_ns),
            lease_checkpoint: writes::CHECKPOINT,
            learners_max: MEMBERS_MAX as u32,
            is_strict,
            founds_with_quorum: false,
            is_arbiter: false,
            is_replica: false,
        };
        let (number, fault) = (ClientNumber::OPERATOR, FaultId(id));
        let mut client = Client::new(run.client_env(number), number, 0, run.recorder.clone());
        // The certificate identifies root. No token of the run's cluster is valid here.
        client.set_credentials(Credentials::User(None));
        let machines = Spares::new(run, fault, settings);
        Drill {
            run: run.clone(),
            operator: Operator { run: run.clone(), client, machines, fault },
            election_ns,
            is_strict,
            stream,
            faults: Faults::new(run, fault),
            situation: Situation::default(),
            contents: [(0, Contents::empty())].into(),
            founding: Flags::initial(Member::first(), 0),
            other_foundings: BTreeMap::new(),
            origin: None,
            compared: BTreeSet::new(),
            exits: Vec::new(),
            refusals: BTreeMap::new(),
            silently_refused: None,
            unmounted: BTreeMap::new(),
            misplaced: None,
            repairing: BTreeSet::new(),
            steps: Vec::new(),
            followers: None,
            transcript: run.transcript(),
            is_cancelled: Rc::default(),
            has_removed_an_id: false,
            is_over: false,
        }
    }

    /// Returns `None` if a continuation of `why` reaches a step. Like a fault, a step never follows the fork.
    async fn perform_until_fork(&mut self, listed: Option<Vec<Step>>) -> Option<Outcome> {
        let is_cancelled = self.is_cancelled.clone();
        let mut performing = Box::pin(self.perform(listed));
        poll_fn(|cx| match performing.as_mut().poll(cx) {
            _ if is_cancelled.get() => Poll::Ready(None),
            polled => polled.map(Some),
        })
        .await
    }

    /// Starts a new cluster. Some founders may start late, and find others stopped.
    async fn found(&mut self) -> Outcome {
        self.founding.token = self.one_in(2).then(|| NAME.to_owned());
        self.draw_founders();
        let way = self.stream.below(4);
        if way == 0 {
            self.found_with_quorum();
        }
        if way < 2 {
            for member in self.shuffled(self.all()).into_iter().take(self.situation.quorum()) {
                self.start(member).await;
            }
            self.verify().await?;
        }
        if way == 0 {
            self.write().await?;
            let stopped = self.some_of(self.running());
            self.stop(&stopped).await;
        }
        self.start_rest().await
    }

    /// Gives `--found-with-quorum` to every member that starts from now on.
    fn found_with_quorum(&mut self) {
        self.operator.machines.settings.founds_with_quorum = true;
        self.situation.founds_with_quorum = true;
    }

    fn draw_founders(&mut self) {
        let voters = self.pick(&[1, 1, 2, 3, 3, 3, 3, 3, 3, 4, 5]);
        let founders: Vec<_> = MACHINES.map(Member::of).take(voters).collect();
        let arbiter = (voters > 2 && self.one_in(2)).then(|| self.pick(&founders));
        self.founding.cluster = with_urls(&founders);
        for member in founders {
            let role = if arbiter == Some(member) { Role::Arbiter } else { Role::Data };
            self.provision(member, Node::stopped(role, true, Directory::New));
            self.wipe(member);
            self.operator.set_flags(member, self.founding.clone());
        }
    }

    /// Starts the stopped members in a drawn order, and checks some of the situations on the way.
    async fn start_rest(&mut self) -> Outcome {
        let mut stopped = self.shuffled(self.situation.select(|it| !it.is_running));
        while let Some(member) = stopped.pop() {
            self.start(member).await;
            // A slip shows at the edge of a quorum.
            let is_close = self.running().len() >= self.situation.quorum();
            if !stopped.is_empty() && self.one_in(4) != is_close {
                self.verify().await?;
            }
        }
        self.verify().await
    }

    /// Stops members for good, and moves their directories away.
    async fn discard(&mut self, group: &[Member]) {
        for &member in group {
            self.stop_by(member, Stop::Kill).await;
            self.wipe(member);
            self.situation.nodes.remove(&member);
        }
    }

    /// Puts a free machine into use.
    fn provision(&mut self, member: Member, node: Node) {
        self.operator.machines.roles.insert(member, node.role);
        self.situation.nodes.insert(member, node);
        self.separate_from_checks(member);
    }

    /// Moves a stopped member's directory away.
    fn wipe(&mut self, member: Member) {
        self.separate_from_checks(member);
        self.operator.wipe(member);
    }

    fn put_back(&mut self, member: Member, image: &Image) {
        self.separate_from_checks(member);
        self.operator.put_back(member, image);
    }

    fn lose(&mut self, member: Member, class: FileClass) {
        self.separate_from_checks(member);
        self.disks().lose(self.operator.fault, member, class);
    }

    /// Announces that a member's files are replaced. The observer compares it with the others again once it serves.
    fn separate_from_checks(&mut self, member: Member) {
        let role = self.situation.nodes.get(&member).map(|node| node.role);
        self.run.observer.separate_spare(member, role == Some(Role::Arbiter));
        self.faults.earlier_files.remove(&member);
    }

    /// Announces that the cluster goes on with another history.
    fn begin_epoch(&mut self) {
        for member in self.all() {
            self.separate_from_checks(member);
        }
        self.run.observer.begin_drill_epoch();
    }

    fn check_observer(&self) -> Outcome {
        self.run
            .observer
            .take_drill_violation()
            .map_or(Ok(()), |found| Err((found.rule, found.members.first().copied(), found.reason)))
    }

    /// Gives a member the flags that `member add` prints.
    fn set_joining_flags(&mut self, member: Member) {
        let cluster = with_urls(&self.listed());
        let flags = Flags { cluster, existing: true, ..self.founding.clone() };
        self.operator.set_flags(member, flags);
    }

    fn node(&mut self, member: Member) -> &mut Node {
        self.situation.nodes.get_mut(&member).expect("the machine is in use")
    }

    fn all(&self) -> Vec<Member> {
        self.situation.select(|_| true)
    }

    fn others(&self, member: Member) -> Vec<Member> {
        self.all().into_iter().filter(|it| *it != member).collect()
    }

    fn listed(&self) -> Vec<Member> {
        self.situation
            .select(|it| !matches!(it.directory, Directory::Removed | Directory::RemovedOnlyVoter))
    }

    fn running(&self) -> Vec<Member> {
        self.situation.select(|it| it.is_running)
    }

    fn has_leader(&self) -> bool {
        self.situation.has_leader(0) == Some(true)
    }

    /// Returns whether the cluster would serve without these members.
    fn can_spare(&self, group: &[Member]) -> bool {
        let mut rest = self.situation.clone();
        for (member, node) in &mut rest.nodes {
            node.is_running &= !group.contains(member);
        }
        rest.has_leader(0) == Some(true)
    }

    fn disks(&self) -> &DiskHandle {
        &self.run.environment.disk
    }

    fn step(&mut self, member: impl Into<Option<Member>>, text: String) {
        if self.is_over {
            return;
        }
        self.is_cancelled.set(self.run.environment.streams.has_forked(self.run.now_ns()));
        self.transcript.step(member, text.clone());
        self.steps.push(text);
    }

    fn one_in(&mut self, count: u64) -> bool {
        self.stream.below(count) == 0
    }

    fn pick<T: Copy>(&mut self, among: &[T]) -> T {
        among[self.stream.below(among.len() as u64) as usize]
    }

    fn pick_node(&mut self, is_wanted: impl Fn(Node) -> bool) -> Member {
        self.pick(&self.situation.select(is_wanted))
    }

    fn shuffled(&mut self, mut members: Vec<Member>) -> Vec<Member> {
        members.sort_by_cached_key(|_| self.stream.below(1 << 32));
        members
    }

    /// Draws a subset. Each size is equally likely.
    fn some_of(&mut self, members: Vec<Member>) -> Vec<Member> {
        let count = self.stream.between(0, members.len() as u64) as usize;
        self.shuffled(members).into_iter().take(count).collect()
    }
}

fn with_urls(members: &[Member]) -> Vec<(Member, String)> {
    members.iter().map(|it| (*it, peer_url(*it))).collect()
}
