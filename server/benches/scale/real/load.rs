//! A background load of puts to random keys, and its latency statistics.

use std::fmt::{self, Display, Formatter};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_server::transport::Channel;
use tokio::runtime::{Builder, Runtime};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{interval, sleep};

use super::rows::ms;
use crate::members::calls::{RPC_TIMEOUT, within};
use crate::members::cluster::Cluster;
use crate::members::data;
use crate::members::latencies::Latencies;

/// Number of connections that closed-loop clients share.
const CONNECTIONS: usize = 4;

/// The runtime that sends the timed puts.
static TIMED: LazyLock<Runtime> = LazyLock::new(own_thread);

/// Returns a runtime with its own thread, so that other clients cannot delay the clients that run on it.
pub(crate) fn own_thread() -> Runtime {
    Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap()
}

/// How puts are paced.
#[derive(Clone, Copy)]
pub(crate) enum Pace {
    /// Closed loop: this many clients, each waiting for its response before it sends again.
    Clients(usize),
    /// Open loop: this many puts per second on one connection, regardless of responses.
    PerSecond(u32),
}

#[derive(Clone, Copy)]
pub(crate) struct Load {
    pub(crate) pace: Pace,
    /// Number of distinct keys to draw from.
    pub(crate) keys: u64,
    pub(crate) value_bytes: usize,
}

impl Load {
    /// Starts sending puts to `member` in the background.
    pub(crate) fn start(self, cluster: &Cluster, member: usize) -> Running {
        let connect = || KvClient::new(cluster.channel(member));
        let began = Instant::now();
        let stop = Arc::new(AtomicBool::new(false));
        let tasks: Vec<JoinHandle<Vec<Put>>> = match self.pace {
            Pace::Clients(count) => {
                let shared: [KvClient<Channel>; CONNECTIONS] = std::array::from_fn(|_| connect());
                let clients = (0..count).map(|number| shared[number % CONNECTIONS].clone());
                clients.map(|kv| TIMED.spawn(self.closed_loop(kv, Arc::clone(&stop)))).collect()
            }
            Pace::PerSecond(rate) => {
                vec![TIMED.spawn(self.open_loop(connect(), rate, Arc::clone(&stop)))]
            }
        };
        Running { began, stop, tasks }
    }

    /// Sends puts to the first member for `duration`.
    pub(crate) async fn run(self, cluster: &Cluster, duration: Duration) -> Puts {
        let running = self.start(cluster, 0);
        sleep(duration).await;
        running.finish().await
    }

    async fn closed_loop(self, kv: KvClient<Channel>, stop: Arc<AtomicBool>) -> Vec<Put> {
        let mut puts = Vec::new();
        while !stop.load(Ordering::Relaxed) {
            let put = self.put(kv.clone()).await;
            if put.revision.is_err() {
                sleep(Duration::from_millis(10)).await;
            }
            puts.push(put);
        }
        puts
    }

    async fn open_loop(self, kv: KvClient<Channel>, rate: u32, stop: Arc<AtomicBool>) -> Vec<Put> {
        let mut puts = Vec::new();
        let mut in_flight = JoinSet::new();
        let mut ticks = interval(Duration::from_secs(1) / rate);
        while !stop.load(Ordering::Relaxed) {
            ticks.tick().await;
            in_flight.spawn(self.put(kv.clone()));
            while let Some(put) = in_flight.try_join_next() {
                puts.push(put.unwrap());
            }
        }
        puts.extend(in_flight.join_all().await);
        puts
    }

    async fn put(self, mut kv: KvClient<Channel>) -> Put {
        let request = data::put(data::random_below(self.keys), self.value_bytes);
        let sent = Instant::now();
        let response = within(RPC_TIMEOUT, kv.put(request)).await;
        let revision = response.map(|response| response.header.unwrap().revision);
        Put { sent, completed: Instant::now(), revision }
    }
}

/// A background load, which runs until it is finished or dropped.
pub(crate) struct Running {
    began: Instant,
    stop: Arc<AtomicBool>,
    tasks: Vec<JoinHandle<Vec<Put>>>,
}

impl Running {
    /// Stops sending puts and waits for those in flight.
    pub(crate) async fn finish(mut self) -> Puts {
        self.stop.store(true, Ordering::Relaxed);
        let mut all: Vec<Put> = Vec::new();
        for task in &mut self.tasks {
            all.extend(task.await.unwrap());
        }
        Puts { began: self.began, ended: Instant::now(), all }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}

struct Put {
    sent: Instant,
    completed: Instant,
    revision: Result<i64, String>,
}

/// The timing and result of every put in a load.
pub(crate) struct Puts {
    began: Instant,
    ended: Instant,
    all: Vec<Put>,
}

impl Puts {
    /// Returns the revision and response time of each successful put.
    pub(crate) fn acknowledged(&self) -> Vec<(i64, Instant)> {
        let puts = self.all.iter();
        puts.filter_map(|put| Some((*put.revision.as_ref().ok()?, put.completed))).collect()
    }

    pub(crate) fn figures(&self) -> Figures {
        self.between(self.began, self.ended)
    }

    /// Summarizes the puts in flight at any time in `from..=to`. The rate counts only successes within that interval.
    pub(crate) fn between(&self, from: Instant, to: Instant) -> Figures {
        let puts: Vec<&Put> =
            self.all.iter().filter(|put| put.completed >= from && put.sent <= to).collect();
        let done = puts.iter().filter(|put| put.revision.is_ok() && put.completed <= to).count();
        Figures {
            times: Latencies::of(puts.iter().map(|put| put.completed - put.sent).collect()),
            per_second: done as f64 / (to - from).as_secs_f64(),
            failures: puts.iter().filter_map(|put| put.revision.clone().err()).collect(),
        }
    }
}

/// Latency and throughput of a set of puts. The latencies include failed puts.
pub(crate) struct Figures {
    times: Latencies,
    pub(crate) per_second: f64,
    failures: Vec<String>,
}

impl Figures {
    /// Compares the p99 latency with the baseline `before`. Returns the text for the table, and whether no put failed
    /// and the ratio is at most `target`.
    pub(crate) fn against(&self, before: &Figures, target: f64) -> (String, bool) {
        let ratio = self.times.p99.div_duration_f64(before.times.p99);
        (format!("**{ratio:.2}x**: {self}"), ratio <= target && self.failures.is_empty())
    }
}

impl Display for Figures {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let [median, p99, longest] =
            [self.times.median, self.times.p99, self.times.longest].map(ms);
        write!(f, "p99 {p99}, median {median}, max {longest}")?;
        write!(f, ", {:.0} puts/s", self.per_second)?;
        if let Some(why) = self.failures.first() {
            write!(f, "; {} **failed** ({why})", self.failures.len())?;
        }
        Ok(())
    }
}
