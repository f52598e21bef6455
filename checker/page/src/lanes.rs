//! Assigns processes to timeline lanes. A client keeps its lane when an unknown outcome gives it a new process id.
//! If there are many lanes, short-lived clients share them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use serde::Serialize;

use mettle_checker::display::row::Row;
use mettle_checker::display::who;
use mettle_checker::history::{Op, Outcome};

/// Up to this many clients, each has its own lane.
const OWN_LANES_MAX: usize = 12;

/// One horizontal lane of the timeline.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Lane {
    /// The label, which lists the lane's processes in order: `c1`, `c2 c9`, or `c2 … c31` if there are more. A process
    /// that only compacts is labelled `c2 compacts`, and a shared lane `14 clients`.
    pub name: String,
    /// Whether the lane contains only watch streams.
    pub watch: bool,
    /// The lane's process ids, in time order.
    pub processes: Vec<u64>,
}

/// Processes of different kinds never share a lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum LaneKind {
    Client,
    Compactor,
    Watcher,
}

struct Process {
    number: u64,
    kind: LaneKind,
    first_ns: u64,
    last_ns: u64,
    /// Estimated time at which the client gave up and continued as a new process (ns).
    ended_ns: Option<u64>,
    /// Whether its last watch stream is still open at the end of the history.
    is_watching: bool,
}

/// The processes of one lane.
struct Group {
    kind: LaneKind,
    processes: Vec<u64>,
    /// The number of clients that these processes stand for.
    clients: usize,
    from_ns: u64,
    until_ns: u64,
}

/// Returns the lanes, clients first, and each process's lane index. `deadline_ns` is the clients' request timeout.
pub fn assign(rows: &[Row], deadline_ns: u64) -> (Vec<Lane>, BTreeMap<u64, usize>) {
    let mut groups = clients(processes(rows, deadline_ns));
    if groups.len() > OWN_LANES_MAX {
        groups = shared(groups);
    }
    groups.sort_by_key(|group| (group.kind, group.clients > 1, group.processes[0]));
    let mut of = BTreeMap::new();
    for (lane, group) in groups.iter().enumerate() {
        of.extend(group.processes.iter().map(|process| (*process, lane)));
    }
    let lane = |Group { kind, processes, clients, .. }| {
        let name = match (kind, clients) {
            (LaneKind::Watcher, 2..) => format!("{clients} watchers"),
            (_, 2..) => format!("{clients} clients"),
            (LaneKind::Compactor, _) if processes.len() == 1 => named(&processes) + " compacts",
            _ => named(&processes),
        };
        Lane { name, watch: kind == LaneKind::Watcher, processes }
    };
    (groups.into_iter().map(lane).collect(), of)
}

/// Returns one group per client, sorted by kind and then by start time.
///
/// A history does not record which process succeeds which, so a new process continues the client whose estimated end
/// is closest to its start.
fn clients(processes: Vec<Process>) -> Vec<Group> {
    let mut groups: Vec<Group> = Vec::new();
    // Clients whose process has ended: (time of the last record, estimated end, index in `groups`).
    let mut free: Vec<(u64, u64, usize)> = Vec::new();
    for Process { number, kind, first_ns, last_ns, ended_ns, is_watching } in processes {
        let fitting = free
            .iter()
            .enumerate()
            .filter(|(_, (last_ns, _, group))| *last_ns < first_ns && groups[*group].kind == kind)
            .min_by_key(|(_, (_, ended_ns, _))| ended_ns.abs_diff(first_ns))
            .map(|(at, _)| at);
        let index = fitting.map_or(groups.len(), |at| free.swap_remove(at).2);
        if index == groups.len() {
            let (from_ns, until_ns) = (first_ns, last_ns);
            groups.push(Group { kind, processes: Vec::new(), clients: 1, from_ns, until_ns });
        }
        let group = &mut groups[index];
        group.processes.push(number);
        let is_open = kind == LaneKind::Watcher && is_watching;
        group.until_ns = if is_open { u64::MAX } else { last_ns.max(ended_ns.unwrap_or(0)) };
        free.extend(ended_ns.map(|ended_ns| (last_ns, ended_ns, index)));
    }
    groups
}

/// Packs the clients that lived for less than half of the history into as few groups as possible.
fn shared(clients: Vec<Group>) -> Vec<Group> {
    let length = |group: &Group| group.until_ns - group.from_ns;
    let times =
        || clients.iter().flat_map(|it| [it.from_ns, it.until_ns]).filter(|ns| *ns < u64::MAX);
    let whole = times().max().unwrap_or(0) - times().min().unwrap_or(0);
    let mut groups: Vec<Group> = Vec::new();
    // The shared groups of each kind, as (end, index in `groups`), with the one that ends first on top.
    let mut open: BTreeMap<LaneKind, BinaryHeap<Reverse<(u64, usize)>>> = BTreeMap::new();
    for client in clients {
        let open = open.entry(client.kind).or_default();
        match open.peek().copied() {
            _ if length(&client) > whole / 2 => groups.push(client),
            Some(Reverse((until_ns, index))) if until_ns < client.from_ns => {
                open.pop();
                open.push(Reverse((client.until_ns, index)));
                groups[index].processes.extend(client.processes);
                groups[index].clients += 1;
            }
            _ => {
                open.push(Reverse((client.until_ns, groups.len())));
                groups.push(client);
            }
        }
    }
    groups
}

/// Returns the processes, sorted by kind and then by start time.
fn processes(rows: &[Row], deadline_ns: u64) -> Vec<Process> {
    let mut processes: BTreeMap<u64, Process> = BTreeMap::new();
    for row in rows {
        let kind = match row.op {
            Op::Compact => LaneKind::Compactor,
            op if op.is_watch() => LaneKind::Watcher,
            _ => LaneKind::Client,
        };
        let process = processes.entry(row.process).or_insert(Process {
            number: row.process,
            kind,
            first_ns: row.call,
            last_ns: row.call,
            ended_ns: None,
            is_watching: false,
        });
        process.kind = process.kind.min(kind);
        process.first_ns = process.first_ns.min(row.call);
        process.last_ns = process.last_ns.max(row.returned.unwrap_or(row.call));
        match row.op {
            Op::WatchCreate => process.is_watching = true,
            Op::WatchCancel | Op::WatchEnd => process.is_watching = false,
            _ => {}
        }
        if row.outcome == Outcome::Unknown {
            let waited_ns = if row.ran_out { deadline_ns } else { 0 };
            process.ended_ns = Some(row.call + waited_ns);
        }
    }
    let mut processes: Vec<Process> = processes.into_values().collect();
    processes.sort_by_key(|process| (process.kind, process.first_ns, process.number));
    processes
}

/// Returns a label for a lane's processes that fits in the left margin.
fn named(processes: &[u64]) -> String {
    const CHARS: usize = 12;
    let (first, last) = (who(processes[0]), who(processes[processes.len() - 1]));
    let name = match processes.len() {
        1 => return first,
        2 => format!("{first} {last}"),
        _ => format!("{first} … {last}"),
    };
    if name.chars().count() > CHARS { format!("{first} …") } else { name }
}
