//! The real member processes: start, kill, pause, graceful stop and restart.
//!
//! A fault keeps a member down until [`Cluster::release`]. A process that exits on its own is reported as a [`Stop`],
//! and is restarted after a second, as a service manager would do.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::TcpListener;
use std::process::{Child, ExitStatus};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use mettle_reports::timeline::Stop;
use mettle_scenarios::Plan;
use mettle_scenarios::settings::ClusterSettings;
use mettle_world::member::Member;
use mettle_world::stream::FaultId;
use mettle_world::trace::Kind;
use nix::sys::signal::Signal;

use super::environment::Environment;
use super::process::{Server, signal};
use super::{cleanup, proxy};

/// Interval at which the supervisor polls for exited processes.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Restart delay for a process that exited on its own (ns).
const RESTART_NS: u64 = 1_000_000_000;

/// Maximum number of restarts of a member that keeps exiting. After that it stays down until the faults end.
const RESTARTS: usize = 5;

/// The processes of all members. Clones share the same state.
#[derive(Clone)]
pub struct Cluster(Arc<Inner>);

struct Inner {
    environment: Environment,
    server: Server,
    /// Extra server flags from the user.
    flags: Vec<String>,
    /// The value of `--initial-cluster`.
    initial: String,
    settings: ClusterSettings,
    members: Mutex<BTreeMap<Member, MemberProcess>>,
    exits: Mutex<Vec<Stop>>,
}

#[derive(Default)]
struct MemberProcess {
    child: Option<Child>,
    /// The faults that keep the process down.
    held_by: BTreeSet<FaultId>,
    /// The faults that have paused the process.
    frozen_by: BTreeSet<FaultId>,
    /// Whether the process was sent SIGTERM.
    is_stopping: bool,
    /// Times of its unexpected exits since the last [`Cluster::raise`] (ns).
    ended: Vec<u64>,
}

impl MemberProcess {
    fn signal(&self, number: Signal) -> bool {
        self.child.as_ref().is_some_and(|child| signal(child, number))
    }
}

impl Cluster {
    /// Starts all members of a plan, each behind its proxy.
    pub fn start(
        plan: &Plan,
        environment: &Environment,
        server: Server,
        proxies: Vec<(Member, TcpListener)>,
    ) -> io::Result<Cluster> {
        Cluster::start_with_flags(plan, environment, server, Vec::new(), proxies)
    }

    /// Like [`Cluster::start`], with extra flags for each member.
    pub(crate) fn start_with_flags(
        plan: &Plan,
        environment: &Environment,
        server: Server,
        flags: Vec<String>,
        proxies: Vec<(Member, TcpListener)>,
    ) -> io::Result<Cluster> {
        let urls = environment.doors.iter();
        let urls = urls.map(|(member, doors)| format!("{member}=http://{}", doors.proxy));
        let cluster = Cluster(Arc::new(Inner {
            environment: environment.clone(),
            server,
            flags,
            initial: urls.collect::<Vec<_>>().join(","),
            settings: plan.cluster.clone(),
            members: Mutex::default(),
            exits: Mutex::default(),
        }));
        cleanup::prepare(cluster.clone(), cluster.0.server.data.clone())?;
        for (member, listener) in proxies {
            proxy::spawn(cluster.clone(), member, listener)?;
            cluster.members().insert(member, MemberProcess::default());
        }
        for member in Member::all(plan.members) {
            cluster.boot(member)?;
        }
        tokio::spawn(cluster.clone().supervise());
        Ok(cluster)
    }

    pub(super) fn environment(&self) -> &Environment {
        &self.0.environment
    }

    fn members(&self) -> MutexGuard<'_, BTreeMap<Member, MemberProcess>> {
        self.0.members.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn with<T>(&self, member: Member, work: impl FnOnce(&mut MemberProcess) -> T) -> T {
        work(self.members().get_mut(&member).expect("a member of the plan"))
    }

    fn note(&self, member: Member, text: std::fmt::Arguments<'_>) {
        let environment = &self.0.environment;
        environment.trace.record(environment.now_ns(), Some(member), Kind::Process, text);
    }

    /// Starts a member's process if it is down and no fault keeps it down.
    fn boot(&self, member: Member) -> io::Result<()> {
        let Inner { environment, server, flags, initial, settings, .. } = &*self.0;
        self.with(member, |process| {
            if process.child.is_some() || !process.held_by.is_empty() {
                return Ok(());
            }
            let doors = &environment.doors[&member];
            process.child = Some(server.start(member, doors, initial, settings, flags)?);
            process.frozen_by.clear();
            process.is_stopping = false;
            self.note(member, format_args!("starts"));
            Ok(())
        })
    }

    /// Restarts a member. The binary has started before, so a failure counts as an exit, not as a harness error.
    fn boot_again(&self, member: Member) {
        if let Err(cause) = self.boot(member) {
            self.ended(member, format!("cannot restart the server binary: {cause}"));
        }
    }

    /// Records processes that exit on their own, and restarts them.
    async fn supervise(self) {
        loop {
            self.0.environment.sleep(POLL_INTERVAL).await;
            let now_ns = self.0.environment.now_ns();
            let numbers: Vec<Member> = self.members().keys().copied().collect();
            for member in numbers {
                if let Some((status, is_stopping)) = self.has_ended(member) {
                    self.note(member, format_args!("has ended: {status}"));
                    if !is_stopping {
                        let text = self.0.server.last_log_line(member);
                        self.ended(member, format!("{status}; last log line: {text}"));
                    }
                }
                let is_due = self.with(member, |process| {
                    let last = process.ended.last();
                    process.child.is_none()
                        && process.ended.len() <= RESTARTS
                        && last.is_some_and(|last_ns| now_ns >= last_ns + RESTART_NS)
                });
                if is_due {
                    self.boot_again(member);
                }
            }
        }
    }

    /// If the process has exited since the last poll, returns its exit status and whether it was sent SIGTERM.
    fn has_ended(&self, member: Member) -> Option<(ExitStatus, bool)> {
        self.with(member, |process| {
            let status = process.child.as_mut()?.try_wait().ok()??;
            process.child = None;
            Some((status, process.is_stopping))
        })
    }

    /// Records an unexpected exit.
    fn ended(&self, member: Member, reason: String) {
        let at_ns = self.0.environment.now_ns();
        let last = self.with(member, |process| {
            process.ended.push(at_ns);
            process.ended.len() > RESTARTS
        });
        let stop =
            Stop { member: member.into(), at_ns, back_ns: None, reason, last, explained: false };
        self.0.exits.lock().unwrap_or_else(PoisonError::into_inner).push(stop);
    }

    /// Sends SIGKILL, and keeps the member down until [`Cluster::release`]. Returns `false` if it was not running.
    pub fn kill(&self, member: Member, fault: FaultId) -> bool {
        self.with(member, |process| {
            let Some(mut child) = process.child.take() else { return false };
            // Reap the process even if it has just exited on its own.
            let _ = child.kill();
            let _ = child.wait();
            process.held_by.insert(fault);
            self.note(member, format_args!("is killed"));
            true
        })
    }

    /// Ends a fault's hold on a member, and starts the member unless another fault keeps it down.
    pub fn release(&self, member: Member, fault: FaultId) {
        if self.with(member, |process| process.held_by.remove(&fault)) {
            self.boot_again(member);
        }
    }

    /// Sends SIGTERM, and keeps the member down until [`Cluster::release`]. Returns `false` if the process is not
    /// running or is already stopping.
    pub fn stop(&self, member: Member, fault: FaultId) -> bool {
        self.with(member, |process| {
            let Some(child) = process.child.as_ref().filter(|_| !process.is_stopping) else {
                return false;
            };
            process.is_stopping = signal(child, Signal::SIGTERM);
            process.held_by.insert(fault);
            process.is_stopping
        })
    }

    /// Sends SIGSTOP. Returns `false` if the process is not running.
    pub fn pause(&self, member: Member, fault: FaultId) -> bool {
        self.with(member, |process| {
            let frozen = process.signal(Signal::SIGSTOP);
            if frozen {
                process.frozen_by.insert(fault);
                self.note(member, format_args!("is paused"));
            }
            frozen
        })
    }

    /// Sends SIGCONT, unless another fault keeps the process paused.
    pub fn resume(&self, member: Member, fault: FaultId) {
        self.with(member, |process| {
            let is_last = process.frozen_by.remove(&fault) && process.frozen_by.is_empty();
            if is_last && process.signal(Signal::SIGCONT) {
                self.note(member, format_args!("resumes"));
            }
        });
    }

    /// Returns the PID of each running member.
    pub fn processes(&self) -> Vec<(Member, u32)> {
        let members = self.members();
        let running = members.iter();
        running.filter_map(|(member, it)| Some((*member, it.child.as_ref()?.id()))).collect()
    }

    /// Returns the members whose process is running, in ascending order.
    pub fn running(&self) -> Vec<Member> {
        self.processes().into_iter().map(|(member, _)| member).collect()
    }

    /// Returns the members that exited too often and are no longer restarted, in ascending order.
    pub fn gone(&self) -> Vec<Member> {
        let members = self.members();
        let gone =
            |process: &MemberProcess| process.child.is_none() && process.ended.len() > RESTARTS;
        members.iter().filter(|(_, it)| gone(it)).map(|(member, _)| *member).collect()
    }

    /// Returns the members that rejected their own disk. Always empty, because a real process's exit reason is unknown.
    pub fn refused(&self) -> Vec<Member> {
        Vec::new()
    }

    /// Calls [`Cluster::raise`] for every member.
    pub fn raise_all(&self) {
        let numbers: Vec<Member> = self.members().keys().copied().collect();
        for member in numbers {
            self.raise(member);
        }
    }

    /// Resumes or starts a member regardless of any fault that holds it, and resets its restart limit.
    pub fn raise(&self, member: Member) {
        self.with(member, |process| {
            process.held_by.clear();
            process.ended.clear();
            if !std::mem::take(&mut process.frozen_by).is_empty() {
                process.signal(Signal::SIGCONT);
            }
        });
        self.boot_again(member);
    }

    /// Pauses a running member, or keeps a stopped one down, until [`Cluster::raise`].
    pub fn set_aside(&self, member: Member, fault: FaultId) {
        if !self.pause(member, fault) {
            self.with(member, |process| process.held_by.insert(fault));
        }
    }

    /// Kills all members permanently.
    pub fn end_all(&self) {
        for process in self.members().values_mut() {
            // This hold is never released, which prevents any restart.
            process.held_by.insert(FaultId(u32::MAX));
            if let Some(mut child) = process.child.take() {
                let _ = child.kill();
                let _ = child.wait();
            }
        }
    }

    /// Returns the unexpected exits.
    pub fn exits(&self) -> Vec<Stop> {
        self.0.exits.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}
