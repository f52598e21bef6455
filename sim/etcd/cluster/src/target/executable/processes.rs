//! The members' traced processes. They belong to the thread that started them, and so does this state.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::io;
use std::path::PathBuf;
use std::pin::{Pin, pin};
use std::rc::{Rc, Weak};
use std::sync::OnceLock;
use std::task::Poll;

use madsim::time::TimeHandle;
use mettle_checker::display::duration;
use mettle_debugger::{NodeStill, Request};
use mettle_excuses::Release;
use mettle_exec::{Event, ExitStatus, Function, Machines, Names, Process};
use mettle_observe::model::Flags;
use mettle_observe::observer::Observer;
use mettle_observe::spec::RunSpec;
use mettle_platform::BoxFuture;
use mettle_platform::hook::Hook as _;
use mettle_reports::timeline::Topic;
use mettle_scenarios::fault::executable::{FUNCTION, KERNEL_PROBES};
use mettle_world::disk::{Caller, IoMode, Profile, Volume};
use mettle_world::environment::Environment;
use mettle_world::host::{ClientNumber, Host};
use mettle_world::member::Member;
use tokio::sync::watch;

use super::exit::{Output, printable};
use super::layout::Layout;
use super::{Identity, command, settings};
use crate::excuse;
use crate::stored_log::StoredLogs;
use crate::target::executable::{Programs, probes};
use crate::target::{Boot, Cause, Ended};

/// New members of etcd that start at the same instant each wait a second for every peer.
const FIRST_START_GAP_NS: u64 = 100_000_000;

thread_local! {
    static STATE: Cell<Option<&'static State>> = const { Cell::new(None) };
}

/// A process has only one run, and a disk classifies its files with a plain function.
static LAYOUT: OnceLock<Layout> = OnceLock::new();

fn layout() -> &'static Layout {
    LAYOUT.get().expect("the disks are mounted")
}

struct State {
    chosen: &'static Programs,
    machines: Machines,
    observer: Observer,
    environment: Environment,
    /// The plan's function probes.
    probes: BTreeSet<&'static str>,
    /// The breakpoints in each program.
    functions: BTreeMap<&'static PathBuf, Vec<Function>>,
    running: RefCell<BTreeMap<Member, Weak<RefCell<Process>>>>,
    /// That of each member's latest process.
    outputs: RefCell<BTreeMap<Member, Rc<RefCell<Output>>>>,
    swapped: RefCell<BTreeSet<Member>>,
    /// Why the run cannot have a verdict.
    failure: watch::Sender<String>,
}

fn state() -> &'static State {
    STATE.get().expect("the machines have started")
}

/// Fails unless ptrace is permitted. Returns whether programs see the same CPU on every machine.
pub(crate) fn check_support() -> io::Result<bool> {
    Ok(mettle_exec::check_support()?.fixes_cpu)
}

/// Gives the disks a file system. No clone of the environment may exist yet.
pub(crate) fn mount(chosen: &Programs, environment: &mut Environment) {
    let usual = if chosen.are_one_mettled() { Profile::Unordered } else { Profile::Journalled };
    let profile = chosen.file_system().unwrap_or(usual);
    LAYOUT.get_or_init(|| Layout::of(chosen).expect("the run was admitted"));
    let classify = |path: &str| layout().classify(path);
    environment.disk = environment.disk.clone().with_file_system(profile, classify);
}

/// Creates the kernel, and finds the functions at which the plan aims.
pub(crate) fn start(
    chosen: &Programs,
    environment: &Environment,
    observer: &Observer,
    spec: &RunSpec,
) {
    let chosen: &'static Programs = Box::leak(Box::new(chosen.clone()));
    let Environment { streams, net, disk, clock, trace, .. } = environment.clone();
    // The observer counts probes by static names, and a process has only one run.
    let faults = spec.faults.iter().cloned().map(probes::translate).collect::<Vec<_>>().leak();
    let needed = faults.iter().flat_map(probes::needed);
    let probes: BTreeSet<_> = needed.filter(|it| it.starts_with(FUNCTION)).collect();
    let (mut functions, (failure, _)) = (BTreeMap::new(), watch::channel(String::new()));
    for program in chosen.server.iter().chain(&chosen.swap_server).filter(|_| !probes.is_empty()) {
        let names: Vec<_> =
            probes.iter().map(|it| function_of(chosen.release(program), it)).collect();
        match mettle_exec::find_functions(program, &names) {
            Ok(found) => drop(functions.insert(program, found)),
            Err(error) => drop(failure.send_replace(error.to_string())),
        }
    }
    settings::overridden(chosen, spec).for_each(|it| observer.model().not_checked(it));
    let state = State {
        chosen,
        machines: Machines::new(streams, net, disk, clock, trace),
        observer: observer.clone(),
        environment: environment.clone(),
        probes,
        functions,
        running: RefCell::default(),
        outputs: RefCell::default(),
        swapped: RefCell::default(),
        failure,
    };
    STATE.set(Some(Box::leak(Box::new(state))));
}

/// Returns the name of a probe's function in a release.
fn function_of(release: Option<Release>, probe: &str) -> &str {
    probes::name_in(release, probe.strip_prefix(FUNCTION).unwrap_or_default())
}

/// Completes when a process has escaped from the simulation, or could not start.
pub(crate) async fn failure() -> String {
    let mut failure = state().failure.subscribe();
    failure.wait_for(|it| !it.is_empty()).await.expect("the sender is never dropped").clone()
}

/// Records the threads that were held, and the files that the processes have loaded.
pub(crate) fn finish() {
    let model = state().observer.model();
    let begun = state().machines.holds(|holds| std::mem::take(&mut holds.begun));
    let names = Names::new(&begun, mettle_exec::functions_at);
    for held in &begun {
        let text = names.describe(held, &duration(held.hold.length_ns));
        model.annotate(Topic::Hold, Some(held.hold.member), held.time(), text);
    }
    match state().machines.files() {
        Ok(files) => Identity::with(model, |it| {
            it.hashes.extend(files.into_iter().map(|file| (file.path, file.hash)));
        }),
        Err(error) => model.not_checked(format!("the hashes of the libraries: {error}")),
    }
}

/// Describes the members of a run that has stopped, and writes the core file that is wanted.
pub(crate) fn describe(members: &[Member], core: Option<&Request>) -> Result<String, String> {
    let State { machines, environment, outputs, .. } = state();
    let describe = |member: &Member| {
        let output = outputs.borrow().get(member).map(|output| output.borrow().last_lines());
        let still = NodeStill {
            name: member.to_string(),
            processes: with_process(*member, |host| mettle_debugger::describe_processes(host))
                .unwrap_or_default(),
            sockets: machines.list_sockets(Host::Member(*member)),
            unsynced: environment.disk.with(*member, Volume::list_unsynced),
            output: output.unwrap_or_default(),
        };
        format!("\n{still}")
    };
    let mut parts: Vec<String> = members.iter().map(describe).collect();
    if let Some(Request { target, output: mettle_debugger::Output::Core(path) }) = core {
        let lines = with_process(Member::new(target.node), |host| {
            mettle_debugger::write_core(host, target, path)
        });
        parts.push(format!("\n{}", lines.ok_or_else(|| target.absence())??.join("\n")));
    }
    Ok(parts.concat())
}

/// Runs one process of a member until it exits.
pub(super) async fn run(boot: Boot, stop: BoxFuture<'static, ()>) -> Result<(), Ended> {
    let (state, output) = (state(), Rc::<RefCell<Output>>::default());
    state.outputs.borrow_mut().insert(boot.member, output.clone());
    if boot.number == 1 {
        sleep_until(boot.member.index() as u64 * FIRST_START_GAP_NS).await;
    }
    let failure = match state.supervise(&boot, output.clone(), stop).await {
        // After a graceful stop, etcd raises the signal again.
        Ok((ExitStatus::Code(0) | ExitStatus::Signal(libc::SIGTERM), true)) => return Ok(()),
        Ok((status, _)) => {
            let ended = if state.chosen.are_mettle() {
                output.borrow_mut().explain_mettled(now_ns(), status)
            } else {
                output.borrow_mut().explain(now_ns(), status, boot.spec.unrestricted)
            };
            if let Some(stack) = output.borrow().stack.text() {
                state.observer.model().annotate(
                    Topic::Stack,
                    Some(boot.member),
                    now_ns()..now_ns(),
                    stack,
                );
            }
            if state.machines.totals().syncs > 0 || matches!(ended.cause, Cause::Error(_)) {
                return Err(ended);
            }
            format!(
                "{} exited before it stored anything, with {}\n  remedy: check that --server accepts etcd's flags, and each --server-flag",
                boot.member, ended.reason
            )
        }
        Err(error) => error.to_string(),
    };
    state.failure.send_replace(failure);
    std::future::pending().await
}

/// Runs the first program as a gRPC proxy, on a host that has just booted. No fault makes it exit by itself.
pub(crate) fn start_proxy(spec: &RunSpec, root_password: Option<String>) {
    let (state, output) = (state(), Rc::<RefCell<Output>>::default());
    let command = command::proxy(state.chosen, spec, root_password).on_line(log_to(output.clone()));
    let process = state.machines.spawn(Host::Client(ClientNumber::PROXY), command, sleep_until);
    madsim::task::spawn_local(async move {
        let reason = match async { process?.await.map_err(io::Error::other) }.await {
            Ok(status) => output.borrow_mut().explain(now_ns(), status, false).reason,
            Err(error) => error.to_string(),
        };
        state.failure.send_replace(format!("the proxy has ended: {reason}"));
    });
}

/// Runs `snapshot restore` on a machine whose member is stopped. Returns whether it succeeded by `until_ns`.
pub(crate) async fn restore(
    environment: Environment,
    member: Member,
    flags: Flags,
    snapshot: Vec<u8>,
    until_ns: u64,
) -> bool {
    let run = async move || -> io::Result<bool> {
        let tool = state().chosen.restore_tool().ok_or(io::ErrorKind::NotFound)?;
        let command = command::restore(state().chosen, layout(), &tool, member, &flags, snapshot)
            .on_line(log_to(Rc::default()));
        drop(environment.boot(member));
        let mut process = state().machines.spawn(Host::Member(member), command, sleep_until)?;
        let mut timeout = pin!(sleep_until(until_ns));
        let status = poll_fn(|context| {
            // The machine may lose power.
            if !environment.is_alive(member) || timeout.as_mut().poll(context).is_ready() {
                return Poll::Ready(None);
            }
            Pin::new(&mut process).poll(context).map(Some)
        })
        .await;
        drop(process);
        environment.kill(member);
        Ok(matches!(status.transpose().map_err(io::Error::other)?, Some(ExitStatus::Code(0))))
    };
    // A process cannot move between threads, but the caller's future must be `Send`.
    let task = madsim::task::spawn_local(async move { run().await });
    task.await.expect("nothing aborts the task").unwrap_or_else(|error| {
        state().failure.send_replace(format!("cannot run `snapshot restore`: {error}"));
        false
    })
}

impl State {
    /// Returns the exit status, and whether a stop was requested.
    async fn supervise(
        &'static self,
        boot: &Boot,
        output: Rc<RefCell<Output>>,
        stop: BoxFuture<'static, ()>,
    ) -> io::Result<(ExitStatus, bool)> {
        let process = Rc::new(RefCell::new(self.spawn(boot, output)?));
        self.running.borrow_mut().insert(boot.member, Rc::downgrade(&process));
        let mut exit = pin!(poll_fn(|context| Pin::new(&mut *process.borrow_mut()).poll(context)));
        let (status, is_requested) = tokio::select! {
            biased;
            () = stop => {
                process.borrow().terminate();
                (exit.await, true)
            }
            status = &mut exit => (status, false),
        };
        let escaped =
            |escape| io::Error::other(format!("a process escaped from the simulation: {escape}"));
        Ok((status.map_err(escaped)?, is_requested))
    }

    /// Returns the program that a member runs now, or after a swap.
    fn program(&self, member: Member, after_swap: bool) -> &'static PathBuf {
        let Programs { server, swap_server, .. } = self.chosen;
        let is_swapped = self.swapped.borrow().contains(&member) != after_swap;
        swap_server
            .as_ref()
            .filter(|_| is_swapped)
            .unwrap_or(&server[member.index() % server.len()])
    }

    /// Runs `sync` on the machine of a member that has created its files. etcd does not sync the names of its first
    /// files, and a power loss that took them all, however long after, would hide every other mistake.
    fn sync_machine(&self, member: Member) {
        self.environment.disk.with(member, |disk, now_ns| {
            let caller = Caller { now_ns, incarnation: disk.incarnation(), mode: IoMode::Waiting };
            drop(disk.sync_all(caller, false));
        });
    }

    fn spawn(&'static self, boot: &Boot, output: Rc<RefCell<Output>>) -> io::Result<Process> {
        let (member, model, program) =
            (boot.member, self.observer.model(), self.program(boot.member, false));
        let (release, spec, mut log) =
            (self.chosen.release(program), boot.spec.clone(), log_to(output));
        let logs = StoredLogs::of(model);
        logs.restarts(member);
        if let Some(release) = release {
            Identity::with(model, |it| it.versions.insert(release.to_string()));
        }
        let has_wal = self
            .environment
            .disk
            .view_durable(member, |disk| !disk.files(layout().wal_directory()).is_empty());
        let mut is_installing =
            self.chosen.file_system().is_some_and(|it| it != Profile::Journalled)
                && release.is_some()
                && !has_wal;
        let command = command::member(self.chosen, program, boot)?
            .on_line(move |line| {
                if let Some(setting) = settings::ignored(line, release, &spec) {
                    model.not_checked_for(u64::MAX - 1, setting);
                }
                log(line);
            })
            .on_event(move |event| {
                if matches!(event, Event::SyncFinished) {
                    logs.synced(member);
                }
                if matches!(event, Event::ConnectionAccepted)
                    && std::mem::take(&mut is_installing)
                    && excuse::unsynced_first_files(model, member, release)
                {
                    self.sync_machine(member);
                }
                self.observer.probe(probe_of(event));
            });
        let mut process = self.machines.spawn(Host::Member(member), command, sleep_until)?;
        if let Some(functions) = self.functions.get(program) {
            process.set_breakpoints(functions, move |name| {
                let hit = self.probes.iter().filter(|it| function_of(release, it) == name);
                hit.for_each(|it| self.observer.probe(it));
            })?;
        }
        Ok(process)
    }
}

fn now_ns() -> u64 {
    state().environment.now_ns()
}

async fn sleep_until(at_ns: u64) {
    mettle_world::clock::until(&TimeHandle::current(), at_ns).await;
}

fn log_to(output: Rc<RefCell<Output>>) -> impl FnMut(&str) {
    move |line| {
        tracing::info!(target: "mettle_server::output", "{}", printable(line));
        output.borrow_mut().add(now_ns(), line);
    }
}

fn probe_of(event: Event) -> &'static str {
    match event {
        Event::FileWritten => "kernel:file_written",
        Event::FileResized => "kernel:file_resized",
        Event::NameChanged => "kernel:name_changed",
        Event::SyncStarted => "kernel:sync_started",
        Event::SyncFinished => "kernel:sync_finished",
        Event::SentDuringSync => "kernel:sent_during_sync",
        Event::ConnectionAccepted => "kernel:connection_accepted",
    }
}

/// Returns whether any of the programs can reach a probe of the plan.
pub(crate) fn has_probe(probe: &str) -> bool {
    let has = |(program, functions): (&&PathBuf, &Vec<Function>)| {
        let name = function_of(state().chosen.release(program), probe);
        functions.iter().any(|it| it.name() == name)
    };
    KERNEL_PROBES.contains(&probe) || state().functions.iter().any(has)
}

/// Returns the release of etcd that a member runs now, or after a swap.
pub(crate) fn release(member: Member, after_swap: bool) -> Option<Release> {
    state().chosen.release(state().program(member, after_swap))
}

/// Makes a member run its other program, from its next start on.
pub(crate) fn swap(member: Member) {
    let mut swapped = state().swapped.borrow_mut();
    if !swapped.remove(&member) {
        swapped.insert(member);
    }
}

fn with_process<T>(member: Member, access: impl FnOnce(&mut Process) -> T) -> Option<T> {
    let process = state().running.borrow().get(&member)?.upgrade()?;
    Some(access(&mut process.borrow_mut()))
}

/// Freezes one of a member's threads until the result is dropped.
pub(crate) fn freeze_thread(
    member: Member,
    on_frozen: impl FnOnce() + 'static,
) -> Option<Box<dyn Send>> {
    Some(Box::new(with_process(member, |it| it.freeze_thread(on_frozen))?))
}

/// While it exists, the seed holds the threads of some members.
pub(crate) struct Holding {
    members: Vec<Member>,
    earlier_holds: usize,
}

impl Holding {
    pub(crate) fn has_held(&self) -> bool {
        state().machines.holds(|holds| holds.begun.len()) > self.earlier_holds
    }
}

impl Drop for Holding {
    fn drop(&mut self) {
        state().machines.holds(|holds| holds.stop_drawing(&self.members));
    }
}

/// Returns `None` if holds are turned off.
pub(crate) fn hold_threads(members: &[Member]) -> Option<Holding> {
    let State { chosen, machines, environment, .. } = state();
    (!chosen.no_holds).then(|| {
        machines.holds(|holds| {
            holds.draw(environment.streams, members);
            Holding { members: members.to_vec(), earlier_holds: holds.begun.len() }
        })
    })
}

/// Spreads the backlog of a paused member's connections over `within_ns`.
pub(crate) fn catch_up_unevenly(member: Member, within_ns: u64) {
    with_process(member, |it| it.catch_up_unevenly(within_ns));
}
