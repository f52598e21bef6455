//! Tests of starting, killing, pausing and fencing simulated member processes.
//!
//! Each test runs the real server in a subprocess, because the server's hook can be set only once per process, and
//! another test's observer must not receive these members' events.

use std::future::Future;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use madsim::runtime::Runtime;
use madsim::time::TimeHandle;
use mettle_cluster::members::Cluster;
use mettle_observe::observer::Observer;
use mettle_platform::{BoxFuture, Platform};
use mettle_reports::timeline::Stop;
use mettle_server::probe::NAMES;
use mettle_world::disk::{DiskFault, FailedSync, FileClass, Keep, PowerLoss};
use mettle_world::environment::{Environment, EnvironmentConfig};
use mettle_world::member::Member;
use mettle_world::stream::{FaultId, Streams};
use mettle_world::trace::{Keep as KeepLines, Trace};
use tokio::sync::{Mutex, mpsc};

use crate::custom::Custom;
use crate::system::{Cause, Ended, LogReader, MemberSpec, Mettle, Process, System};

/// Environment variable that marks the subprocess of a test.
const ALONE: &str = "METTLE_TEST_ALONE";

const MS: Duration = Duration::from_millis(1);
const M1: Member = Member::new(1);
const FIRST: FaultId = FaultId(1);
const SECOND: FaultId = FaultId(2);

/// A single-member cluster and its simulated environment.
struct Fixture {
    cluster: Cluster,
    environment: Environment,
    observer: Observer,
    /// Makes the running process exit.
    exit: mpsc::UnboundedSender<Ended>,
}

/// Mettle's server, which also exits on request.
struct Interruptible(Arc<Mutex<mpsc::UnboundedReceiver<Ended>>>);

impl System for Interruptible {
    fn run(&self, spec: MemberSpec, platform: Platform, stop: BoxFuture<'static, ()>) -> Process {
        let (server, exits) = (Mettle.run(spec, platform, stop), self.0.clone());
        Box::pin(async move {
            let mut exits = exits.lock().await;
            tokio::select! {
                biased;
                Some(ended) = exits.recv() => Err(ended),
                result = server => result,
            }
        })
    }

    fn id(&self, spec: &MemberSpec) -> u64 {
        Mettle.id(spec)
    }

    fn log_reader(&self) -> Option<LogReader> {
        Mettle.log_reader()
    }
}

impl Fixture {
    async fn wait(&self, duration: Duration) {
        TimeHandle::current().sleep(duration).await;
    }

    fn runs(&self) -> bool {
        self.cluster.running() == [M1]
    }

    /// Returns whether the member produces any event in the next second.
    async fn acts(&self) -> bool {
        let before = self.environment.trace.member_hash(M1);
        self.wait(1000 * MS).await;
        self.environment.trace.member_hash(M1) != before
    }

    /// Waits until the member has exited `times` times.
    async fn ends(&self, times: usize) -> Vec<Stop> {
        for _ in 0..600 {
            if self.cluster.exits().len() >= times {
                return self.cluster.exits();
            }
            self.wait(100 * MS).await;
        }
        panic!("too few exits after a minute: {:?}", self.cluster.exits());
    }

    /// Makes every later fsync fail.
    fn break_syncs(&self, fault: FaultId) {
        let class = FileClass::Any;
        let broken = DiskFault::SyncError { class, sticky: true, cache: FailedSync::Kept };
        self.environment.disk.inject(fault, M1, broken);
    }
}

/// Runs the body of the calling test in a subprocess.
fn story<F: Future<Output = ()>>(body: impl FnOnce(Fixture) -> F + Send + 'static) {
    if std::env::var_os(ALONE).is_none() {
        // The test runner names each thread after its test.
        let test = std::thread::current().name().unwrap().to_owned();
        let myself = std::env::current_exe().unwrap();
        let child = Command::new(myself).args(["--exact", &test]).env(ALONE, "yes").output();
        let child = child.unwrap();
        let output_text = String::from_utf8_lossy(&child.stdout).into_owned();
        let passed = child.status.success() && output_text.contains("1 passed");
        assert!(passed, "{output_text}{}", String::from_utf8_lossy(&child.stderr));
        return;
    }
    #[expect(clippy::disallowed_methods, reason = "a simulation needs a fresh thread")]
    let thread = std::thread::spawn(move || {
        let runtime = Runtime::with_seed_and_config(1, madsim::Config::default());
        runtime.block_on(async move {
            let text = "title = 't'\nwhy = 'w'\n[cluster]\nmembers = 1\n";
            let scenario = mettle_scenarios::parse("x", "test/x", text, NAMES).unwrap();
            let plan =
                Arc::new(super::choose(&Custom::default(), None, None).plan(&scenario, 1, &[]));
            let (exit, exits) = mpsc::unbounded_channel();
            let system: Arc<dyn System> = Arc::new(Interruptible(Arc::new(Mutex::new(exits))));
            let trace = Trace::new(KeepLines::Nothing);
            let (streams, config) = (Streams::new(1), EnvironmentConfig::default());
            let environment = Environment::new(streams, config, trace);
            let options = crate::server::observer_options(&plan, system.log_reader());
            let target = super::choose(&Custom { system, ..Custom::default() }, None, None);
            let spec = Arc::new(mettle_observe::spec::RunSpec::from(plan));
            let observer = Observer::new(environment.clone(), &spec, options);
            let cluster = Cluster::start(&target, &spec, environment.clone(), &observer);
            let story = Fixture { cluster, environment, observer, exit };
            story.wait(3000 * MS).await;
            assert!(story.runs() && story.acts().await, "the member must be healthy at the start");
            body(story).await;
        });
        // Dropping the runtime would drop the remaining tasks outside their member's context.
        std::mem::forget(runtime);
    });
    thread.join().unwrap();
}

#[test]
fn a_kill_that_ends_does_not_boot_a_machine_without_power() {
    story(|story| async move {
        let cluster = &story.cluster;
        assert!(cluster.kill(M1, FIRST));
        assert!(cluster.power_loss(SECOND, M1, PowerLoss::clean(Keep::Nothing)).is_some());
        cluster.release(M1, FIRST);
        story.wait(100 * MS).await;
        assert!(!story.runs() && !story.acts().await, "the power is still off");
        cluster.release(M1, SECOND);
        assert!(story.runs() && story.acts().await);
    });
}

#[test]
fn a_command_on_a_killed_leaders_machine_is_not_a_leader() {
    story(|story| async move {
        let (cluster, observer) = (&story.cluster, &story.observer);
        assert!(observer.in_office().contains_key(&M1));
        assert!(cluster.kill(M1, FIRST));
        let _platform = cluster.start_command(M1);
        assert!(story.environment.is_alive(M1) && observer.in_office().is_empty());
    });
}

#[test]
fn an_old_copy_explains_one_rejection_and_no_other_exit() {
    story(|story| async move {
        let (cluster, rejection) = (&story.cluster, Cause::Lost(FileClass::Wal));
        cluster.set_old_copy(M1, true);
        for cause in [Cause::Own, rejection, rejection] {
            story.exit.send(Ended { reason: String::new(), cause, for_good: false }).unwrap();
            story.wait(3000 * MS).await;
        }
        let explained: Vec<_> = cluster.exits().iter().map(|it| it.explained).collect();
        assert_eq!(explained, [false, true, false]);
        let excuses: Vec<_> = story.observer.model().excuses().counts().collect();
        assert!(excuses.contains(&("exit_old_copy", 1)), "{excuses:?}");
    });
}

#[test]
fn a_pause_lasts_as_long_as_the_longest_of_those_that_overlap() {
    story(|story| async move {
        let cluster = &story.cluster;
        assert!(cluster.pause(M1, FIRST) && cluster.pause(M1, SECOND));
        story.wait(100 * MS).await;
        assert!(!story.acts().await);
        cluster.resume(M1, FIRST);
        assert!(!story.acts().await, "the second pause is still active");
        cluster.resume(M1, FIRST);
        assert!(!story.acts().await, "resuming the first pause twice must not end the second");
        cluster.resume(M1, SECOND);
        assert!(story.acts().await);
    });
}

#[test]
fn a_fenced_member_does_nothing_more_and_starts_when_its_time_has_come() {
    story(|story| async move {
        let cluster = &story.cluster;
        let fence = |environment: &Environment| environment.kill(M1);
        assert!(cluster.fence(M1, fence).is_some());
        assert!(cluster.fence(M1, fence).is_none(), "only a running member can be fenced");
        assert!(!story.environment.is_alive(M1) && !story.runs());
        cluster.drop_tasks(M1, 3000 * MS);
        story.wait(100 * MS).await;
        assert!(!story.acts().await);
        story.wait(1800 * MS).await;
        assert!(!story.runs());
        story.wait(200 * MS).await;
        assert!(story.runs() && story.acts().await);
        assert_eq!(
            (cluster.boot_number(M1), cluster.exits().len()),
            (2, 0),
            "fencing does not count as an exit"
        );
    });
}

#[test]
fn a_restart_scheduled_for_an_earlier_boot_does_nothing() {
    story(|story| async move {
        let cluster = &story.cluster;
        assert!(cluster.fence(M1, |environment| environment.kill(M1)).is_some());
        cluster.drop_tasks(M1, 1000 * MS);
        story.wait(100 * MS).await;
        assert!(cluster.take_down(M1, FIRST), "a member that is already down can be held down");
        story.wait(2000 * MS).await;
        assert!(!story.runs());
        cluster.release(M1, FIRST);
        assert!(story.runs());
    });
}

#[test]
fn a_member_that_ends_by_itself_starts_again_and_its_end_needs_a_fault_to_explain_it() {
    story(|story| async move {
        let Fixture { cluster, environment, .. } = &story;
        // This fault is not registered with the supervisor, so the exit is unexplained.
        story.break_syncs(FIRST);
        assert!(cluster.kill(M1, SECOND));
        cluster.release(M1, SECOND);
        let ends = story.ends(1).await;
        assert!(!ends[0].explained && !ends[0].last, "{ends:?}");
        assert!(!story.runs());
        environment.disk.heal(FIRST);
        story.wait(1300 * MS).await;
        assert!(story.runs() && story.acts().await);

        cluster.disk_fault(M1, SECOND, FileClass::Any);
        story.break_syncs(SECOND);
        assert!(cluster.kill(M1, FIRST));
        cluster.release(M1, FIRST);
        let ends = story.ends(2).await;
        assert!(ends[1].explained, "{ends:?}");
    });
}

#[test]
fn a_member_that_exits_too_often_stays_down_until_the_faults_end() {
    story(|story| async move {
        let Fixture { cluster, environment, .. } = &story;
        story.break_syncs(FIRST);
        assert!(cluster.kill(M1, SECOND));
        cluster.release(M1, SECOND);
        let ends = story.ends(mettle_cluster::members::STARTS_PER_MINUTE_MAX + 1).await;
        let last: Vec<bool> = ends.iter().map(|end| end.last).collect();
        assert_eq!(last, [false, false, false, false, false, true]);
        assert_eq!(cluster.gone(), [M1]);
        environment.disk.heal(FIRST);
        story.wait(5000 * MS).await;
        assert!(!story.runs());
        cluster.raise_all();
        assert!(story.runs() && story.acts().await);
    });
}

#[test]
fn a_member_that_cannot_trust_its_disk_stays_down_for_good() {
    story(|story| async move {
        let Fixture { cluster, environment, .. } = &story;
        assert!(cluster.kill(M1, SECOND));
        // Corrupt the WAL. There is no peer to repair it from.
        cluster.disk_fault(M1, FIRST, FileClass::Wal);
        environment.disk.rot(FIRST, M1, FileClass::Wal, 10_000);
        cluster.release(M1, SECOND);
        let ends = story.ends(1).await;
        assert!(ends[0].last && ends[0].explained, "{ends:?}");
        cluster.raise_all();
        assert!(!story.runs() && !cluster.kill(M1, SECOND) && !cluster.take_down(M1, SECOND));
        assert_eq!(cluster.gone(), [M1]);
    });
}
