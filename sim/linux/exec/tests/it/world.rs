//! A world with a minimal executor. It polls a process only when that is woken or due, so a lost wakeup shows.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::task::{Context, Poll, Wake, Waker};

use mettle_exec::{Command, Escape, ExitStatus, Machines, Process};
use mettle_testing::Need;
use mettle_world::clock::{Clocks, Now};
use mettle_world::disk::{self, DiskConfig, DiskHandle, FileClass, PowerLoss, Profile};
use mettle_world::host::{ClientNumber, Host};
use mettle_world::member::Member;
use mettle_world::net::{NetConfig, NetHandle};
use mettle_world::stream::{FaultId, Streams};
use mettle_world::trace::{Keep, Trace};

pub(crate) const PTRACE: Need = Need {
    what: "permission to use ptrace",
    is_met: || !matches!(mettle_ptrace::probe(), Err(mettle_ptrace::Error::NotPermitted(_))),
    is_installed_by_ci: false,
};
pub(crate) const SECOND: u64 = 1_000_000_000;
pub(crate) const CLIENT: Host = Host::Client(ClientNumber::OPERATOR);
pub(crate) const FAULT: FaultId = FaultId(1);

pub(crate) const fn member(number: u8) -> Host {
    Host::Member(Member::new(number))
}

struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Relaxed);
    }
}

/// Removing it from the world pauses its process.
pub(crate) struct Task {
    pub(crate) process: Process,
    woken: Arc<Woken>,
    due_ns: Rc<Cell<u64>>,
    lines: Rc<RefCell<Vec<String>>>,
    result: Option<Result<ExitStatus, Escape>>,
}

pub(crate) struct World {
    pub(crate) tasks: BTreeMap<Host, Task>,
    pub(crate) machines: Machines,
    pub(crate) net: NetHandle,
    pub(crate) disk: DiskHandle,
    pub(crate) clocks: Clocks,
    pub(crate) trace: Trace,
    time: Arc<AtomicU64>,
}

fn classify(path: &str) -> FileClass {
    match path {
        "member/snap/db" => FileClass::State,
        _ => FileClass::of(path.trim_start_matches("member/")),
    }
}

impl World {
    pub(crate) fn new(seed: u64) -> World {
        let (streams, trace) = (Streams::new(seed), Trace::new(Keep::Nothing));
        let time = Arc::new(AtomicU64::new(0));
        let read = time.clone();
        let now = Now::new(move || read.load(Relaxed));
        let net = NetHandle::new(streams, NetConfig::default(), now.clone(), trace.clone());
        let disk = DiskHandle::new(streams, DiskConfig::default(), now.clone(), trace.clone())
            .with_file_system(Profile::Journalled, classify);
        let clocks = Clocks::new(now, trace.clone());
        let machines =
            Machines::new(streams, net.clone(), disk.clone(), clocks.clone(), trace.clone());
        World { tasks: BTreeMap::new(), machines, net, disk, clocks, trace, time }
    }

    pub(crate) fn start(&mut self, host: Host, command: Command) {
        self.net.boot(host);
        if let Some(member) = host.member() {
            self.disk.boot(member);
        }
        let (due_ns, lines) = (Rc::new(Cell::new(0)), Rc::new(RefCell::new(Vec::new())));
        let (due, time, log) = (due_ns.clone(), self.time.clone(), lines.clone());
        let sleep_until = move |at_ns| {
            let (due, time) = (due.clone(), time.clone());
            poll_fn(move |_| {
                due.set(at_ns);
                if time.load(Relaxed) < at_ns { Poll::Pending } else { Poll::Ready(()) }
            })
        };
        let command = command.on_line(move |line| log.borrow_mut().push(line.to_owned()));
        let process = self.machines.spawn(host, command, sleep_until).unwrap();
        let woken = Arc::new(Woken(false.into()));
        self.tasks.insert(host, Task { process, woken, due_ns, lines, result: None });
    }

    fn run_until(&mut self, ns: u64, exits: Option<Host>) {
        let end_ns = self.time.load(Relaxed) + ns;
        let due_ns = |it: &Task| if it.woken.0.load(Relaxed) { 0 } else { it.due_ns.get() };
        while exits.is_none_or(|host| self.tasks[&host].result.is_none()) {
            let running = self.tasks.iter_mut().filter(|(_, it)| it.result.is_none());
            let next = running.min_by_key(|(_, it)| due_ns(it));
            let Some((host, task)) = next.filter(|(_, it)| due_ns(it) <= end_ns) else {
                return self.time.store(end_ns, Relaxed);
            };
            self.time.fetch_max(due_ns(task), Relaxed);
            task.woken.0.store(false, Relaxed);
            task.due_ns.set(u64::MAX);
            let waker = Waker::from(task.woken.clone());
            if let Poll::Ready(result) =
                Pin::new(&mut task.process).poll(&mut Context::from_waker(&waker))
            {
                assert_eq!(Some(*host), exits, "{result:?} after {:#?}", task.lines.borrow());
                task.result = Some(result);
            }
        }
    }

    /// Lets time pass, in which no process may end.
    pub(crate) fn run_for(&mut self, ns: u64) {
        self.run_until(ns, None);
    }

    pub(crate) fn wait(&mut self, host: Host) -> Result<ExitStatus, Escape> {
        self.run_until(30 * SECOND, Some(host));
        self.tasks[&host]
            .result
            .clone()
            .unwrap_or_else(|| panic!("{host} hangs: {:#?}", self.lines(host)))
    }

    /// Waits for a process to succeed, and returns its output.
    pub(crate) fn output(&mut self, host: Host) -> Vec<String> {
        assert_eq!(self.wait(host), Ok(ExitStatus::Code(0)), "{:#?}", self.lines(host));
        self.lines(host)
    }

    pub(crate) fn run(&mut self, host: Host, command: Command) -> Vec<String> {
        self.start(host, command);
        self.output(host)
    }

    pub(crate) fn lines(&self, host: Host) -> Vec<String> {
        self.tasks[&host].lines.borrow().clone()
    }

    /// Lets time pass, and joins the distinct lines of that time in sorted order.
    pub(crate) fn distinct_lines(&mut self, host: Host, ns: u64) -> String {
        let before = self.lines(host).len();
        self.run_for(ns);
        BTreeSet::from_iter(self.lines(host).split_off(before)).into_iter().collect()
    }

    pub(crate) fn process(&mut self, host: Host) -> &mut Process {
        &mut self.tasks.get_mut(&host).unwrap().process
    }

    /// Like a harness, it leaves the future to be dropped later.
    pub(crate) fn kill(&self, host: Host) {
        self.disk.kill(host.member().unwrap());
        self.net.kill(host);
    }

    pub(crate) fn power_loss(&self, host: Host, keep: disk::Keep) {
        self.net.power_off(host);
        self.disk.power_loss(host.member().unwrap(), FAULT, PowerLoss::clean(keep));
    }
}
