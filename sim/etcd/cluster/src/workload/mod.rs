//! The clients of a run. All workloads run side by side, and record into one history.
//!
//! To add one, write a module with a [`Workload`], and list it in [`ALL`].

mod access;
#[cfg(madsim)]
mod cache_clients;
#[cfg(madsim)]
mod cache_epochs;
#[cfg(madsim)]
mod candidates;
mod choices;
mod compaction;
#[cfg(madsim)]
mod copy_monitor;
mod evidence;
#[cfg(madsim)]
mod expiry_races;
#[cfg(madsim)]
mod invalid_requests;
#[cfg(madsim)]
mod key_races;
mod keys;
mod kubernetes;
mod operation_counts;
#[cfg(madsim)]
mod other_protocols;
#[cfg(madsim)]
mod proxy;
#[cfg(madsim)]
mod proxy_reads;
#[cfg(madsim)]
mod race;
mod racing;
#[cfg(madsim)]
mod request_sizes;
mod reserved_keys;
#[cfg(madsim)]
pub(crate) mod retention;
#[cfg(madsim)]
mod rpc;
mod schedule;
#[cfg(madsim)]
mod slow_readers;
#[cfg(madsim)]
mod status_queries;
#[cfg(madsim)]
mod storage_races;
mod watchers;

use mettle_platform::BoxFuture;
use tokio::task::JoinHandle;

use crate::context::RunContext;

/// The order determines a run's events, so append to keep saved plans valid.
const ALL: &[Workload] = &[
    keys::WORKLOAD,
    watchers::WORKLOAD,
    compaction::WORKLOAD,
    #[cfg(madsim)]
    retention::WORKLOAD,
    #[cfg(madsim)]
    status_queries::WORKLOAD,
    evidence::WORKLOAD,
    #[cfg(madsim)]
    cache_clients::WORKLOAD,
    #[cfg(madsim)]
    proxy::WORKLOAD,
    access::WORKLOAD,
    #[cfg(madsim)]
    copy_monitor::WORKLOAD,
    #[cfg(madsim)]
    cache_epochs::WORKLOAD,
    #[cfg(madsim)]
    expiry_races::WORKLOAD,
    #[cfg(madsim)]
    slow_readers::WORKLOAD,
    #[cfg(madsim)]
    request_sizes::WORKLOAD,
    #[cfg(madsim)]
    key_races::WORKLOAD,
    #[cfg(madsim)]
    storage_races::WORKLOAD,
    kubernetes::WORKLOAD,
    #[cfg(madsim)]
    rpc::WORKLOAD,
];

/// A kind of client.
struct Workload {
    /// Whether the plan's settings ask for it. No workload excludes another.
    is_requested: fn(&RunContext) -> bool,
    start: fn(&RunContext, &mut Tasks<'_>),
}

/// Spawns a task on the clients' node.
type Spawn<'a> = &'a dyn Fn(BoxFuture<'static, ()>) -> JoinHandle<()>;

struct Tasks<'a> {
    spawn: Spawn<'a>,
    awaited: Vec<JoinHandle<()>>,
}

impl Tasks<'_> {
    /// Spawns a task that ends with the traffic. The converge phase begins after it.
    fn foreground(&mut self, task: impl Future<Output = ()> + Send + 'static) {
        self.awaited.push((self.spawn)(Box::pin(task)));
    }

    /// Spawns a task that may last until the end of the run.
    fn background(&self, task: impl Future<Output = ()> + Send + 'static) {
        (self.spawn)(Box::pin(task));
    }
}

/// Starts the plan's workloads. Returns the tasks that end with the traffic.
pub(crate) fn start(run: &RunContext, spawn: Spawn<'_>) -> Vec<JoinHandle<()>> {
    let mut tasks = Tasks { spawn, awaited: Vec::new() };
    for workload in ALL.iter().filter(|it| (it.is_requested)(run)) {
        (workload.start)(run, &mut tasks);
    }
    tasks.awaited
}

/// Lets the workloads check and complete the history, which `outcome` has by now.
#[cfg(madsim)]
pub(crate) fn collect(run: &RunContext, outcome: &mut crate::outcome::Outcome) {
    proxy_reads::check(run, outcome);
    retention::record_compactions(run, outcome);
}
