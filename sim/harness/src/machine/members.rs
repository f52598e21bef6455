//! The members as processes of this machine: started, killed, frozen, stopped, and started again.
//!
//! A fault holds a member down until it lets go ([`Cluster::release`]). A process that ends by itself is
//! a [`Stop`] of the report, and is started again after a second, as a service manager does.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::TcpListener;
use std::process::{Child, ExitStatus};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use mettle_reports::timeline::Stop;
use mettle_scenarios::Plan;
use mettle_scenarios::settings::ClusterSettings;

use super::environment::Environment;
use super::farewell;
use super::process::{Server, signal};
use super::proxy;
use crate::member::Member;
use crate::stream::FaultId;
use crate::trace::Kind;

/// How often somebody looks whether a process has ended.
const LOOK: Duration = Duration::from_millis(20);

/// From the end of a process to the next start, unless a fault caused the end (ns).
const RESTART_NS: u64 = 1_000_000_000;

/// Starts of a member that ended by itself; then it stays down until the faults are over.
const RESTARTS: usize = 5;

/// All members; clones are handles to the same ones.
#[derive(Clone)]
pub struct Cluster(Arc<Inner>);

struct Inner {
    environment: Environment,
    server: Server,
    /// The user's further flags.
    flags: Vec<String>,
    /// `--initial-cluster`.
    initial: String,
    settings: ClusterSettings,
    members: Mutex<BTreeMap<Member, MemberProcess>>,
    exits: Mutex<Vec<Stop>>,
}

#[derive(Default)]
struct MemberProcess {
    child: Option<Child>,
    /// The faults that keep it from running.
    held_by: BTreeSet<FaultId>,
    /// The faults that have frozen it.
    frozen_by: BTreeSet<FaultId>,
    /// It was told to stop.
    is_told: bool,
    /// When it ended by itself (ns), since the faults of the plan were undone last.
    ended: Vec<u64>,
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

    /// The same, with further flags for each member.
    pub fn start_with_flags(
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
        farewell::prepare(cluster.clone(), cluster.0.server.data.clone())?;
        for (member, listener) in proxies {
            proxy::stand(environment, &cluster, member, listener)?;
            cluster.members().insert(member, MemberProcess::default());
        }
        for member in Member::all(plan.members) {
            cluster.boot(member)?;
        }
        tokio::spawn(cluster.clone().supervise());
        Ok(cluster)
    }

    fn members(&self) -> MutexGuard<'_, BTreeMap<Member, MemberProcess>> {
        self.0.members.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn with<T>(&self, member: Member, work: impl FnOnce(&mut MemberProcess) -> T) -> T {
        work(self.members().get_mut(&member).expect("a member of the plan"))
    }

    fn note(&self, member: Member, words: std::fmt::Arguments<'_>) {
        let environment = &self.0.environment;
        environment.trace.record(environment.now_ns(), Some(member), Kind::Process, words);
    }

    /// Starts a member's process if it is down and no fault keeps it so.
    fn boot(&self, member: Member) -> io::Result<()> {
        let Inner { environment, server, flags, initial, settings, .. } = &*self.0;
        self.with(member, |process| {
            if process.child.is_some() || !process.held_by.is_empty() {
                return Ok(());
            }
            let doors = &environment.doors[&member];
            process.child = Some(server.start(member, doors, initial, settings, flags)?);
            process.frozen_by.clear();
            process.is_told = false;
            self.note(member, format_args!("starts"));
            Ok(())
        })
    }

    /// Starts a member again. That the program could be started before makes a failure a stop.
    fn boot_again(&self, member: Member) {
        if let Err(cause) = self.boot(member) {
            self.ended(member, format!("the program cannot be started again: {cause}"));
        }
    }

    /// Looks after processes that end by themselves.
    async fn supervise(self) {
        loop {
            self.0.environment.sleep(LOOK).await;
            let now_ns = self.0.environment.now_ns();
            let numbers: Vec<Member> = self.members().keys().copied().collect();
            for member in numbers {
                if let Some((status, is_told)) = self.has_ended(member) {
                    self.note(member, format_args!("has ended: {status}"));
                    if !is_told {
                        let words = self.0.server.last_words(member);
                        self.ended(member, format!("{status}; its last words: {words}"));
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

    /// How a member's process has ended by itself since the last look, and whether it was told to.
    fn has_ended(&self, member: Member) -> Option<(ExitStatus, bool)> {
        self.with(member, |process| {
            let status = process.child.as_mut()?.try_wait().ok()??;
            process.child = None;
            Some((status, process.is_told))
        })
    }

    /// A member ended for a reason that no fault explains.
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

    /// `kill -9`. False when the process did not run. It stays down until the fault lets go of it.
    pub fn kill(&self, member: Member, fault: FaultId) -> bool {
        let killed = self.with(member, |process| {
            let Some(mut child) = process.child.take() else { return false };
            // A process that has ended by itself at this moment is waited for as well.
            let _ = child.kill();
            let _ = child.wait();
            process.held_by.insert(fault);
            true
        });
        if killed {
            self.note(member, format_args!("is killed"));
        }
        killed
    }

    /// A fault lets go of a member: it starts, unless another fault keeps it down.
    pub fn release(&self, member: Member, fault: FaultId) {
        if self.with(member, |process| process.held_by.remove(&fault)) {
            self.boot_again(member);
        }
    }

    /// SIGTERM. False when the process does not run or was told already. It stays down until the fault
    /// lets go of it.
    pub fn stop(&self, member: Member, fault: FaultId) -> bool {
        self.with(member, |process| {
            let Some(child) = process.child.as_ref().filter(|_| !process.is_told) else {
                return false;
            };
            process.is_told = signal(child, libc::SIGTERM);
            process.held_by.insert(fault);
            process.is_told
        })
    }

    /// SIGSTOP. False when the process does not run.
    pub fn pause(&self, member: Member, fault: FaultId) -> bool {
        let frozen = self.with(member, |process| {
            let Some(child) = &process.child else { return false };
            let frozen = signal(child, libc::SIGSTOP);
            if frozen {
                process.frozen_by.insert(fault);
            }
            frozen
        });
        if frozen {
            self.note(member, format_args!("is frozen"));
        }
        frozen
    }

    /// SIGCONT, unless another fault keeps the process frozen.
    pub fn resume(&self, member: Member, fault: FaultId) {
        let thawed = self.with(member, |process| {
            let is_last = process.frozen_by.remove(&fault) && process.frozen_by.is_empty();
            is_last && process.child.as_ref().is_some_and(|child| signal(child, libc::SIGCONT))
        });
        if thawed {
            self.note(member, format_args!("is thawed"));
        }
    }

    /// The process of each member that runs.
    pub fn processes(&self) -> Vec<(Member, u32)> {
        let members = self.members();
        let running = members.iter();
        running.filter_map(|(member, it)| Some((*member, it.child.as_ref()?.id()))).collect()
    }

    /// Members whose process runs, ascending.
    pub fn running(&self) -> Vec<Member> {
        self.processes().into_iter().map(|(member, _)| member).collect()
    }

    /// Members that ended too often and stay down, ascending.
    pub fn gone(&self) -> Vec<Member> {
        let members = self.members();
        let gone =
            |process: &MemberProcess| process.child.is_none() && process.ended.len() > RESTARTS;
        members.iter().filter(|(_, it)| gone(it)).map(|(member, _)| *member).collect()
    }

    /// Members that refused their own disks: nobody knows why a real process ends.
    pub fn refused(&self) -> Vec<Member> {
        Vec::new()
    }

    /// Thaws all, and starts all that are down, whatever keeps them so.
    pub fn raise_all(&self) {
        let numbers: Vec<Member> = self.members().keys().copied().collect();
        for member in numbers {
            self.raise(member);
        }
    }

    /// Thaws a member, and starts it if it is down, whatever keeps it so.
    pub fn raise(&self, member: Member) {
        self.with(member, |process| {
            process.held_by.clear();
            process.ended.clear();
            if !std::mem::take(&mut process.frozen_by).is_empty()
                && let Some(child) = &process.child
            {
                signal(child, libc::SIGCONT);
            }
        });
        self.boot_again(member);
    }

    /// Freezes a member, or keeps it down, until it is raised.
    pub fn set_aside(&self, member: Member, fault: FaultId) {
        if !self.pause(member, fault) {
            self.with(member, |process| process.held_by.insert(fault));
        }
    }

    /// Ends all members for good.
    pub fn end_all(&self) {
        for process in self.members().values_mut() {
            // Whatever would start it again finds it held.
            process.held_by.insert(FaultId(u32::MAX));
            if let Some(mut child) = process.child.take() {
                let _ = child.kill();
                let _ = child.wait();
            }
        }
    }

    /// The ends that no fault caused.
    pub fn exits(&self) -> Vec<Stop> {
        self.0.exits.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}
