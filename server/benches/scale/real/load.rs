//! Puts of random keys that go on beside other work, and how long they took.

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
use crate::members::calls::{PATIENCE, within};
use crate::members::cluster::Cluster;
use crate::members::data;
use crate::members::latencies::Latencies;

/// Connections that the clients of a closed loop share.
const CONNECTIONS: usize = 4;

/// The thread that sends the puts that are timed.
static TIMED: LazyLock<Runtime> = LazyLock::new(own_thread);

/// A runtime for clients that no other client is to hold up.
pub(crate) fn own_thread() -> Runtime {
    Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap()
}

/// When a put is sent.
#[derive(Clone, Copy)]
pub(crate) enum Pace {
    /// So many clients, each of which waits for its answer: a closed loop.
    Clients(usize),
    /// So many a second on one connection, whether or not answers come: an open loop.
    PerSecond(u32),
}

#[derive(Clone, Copy)]
pub(crate) struct Load {
    pub(crate) pace: Pace,
    /// Keys are drawn among so many.
    pub(crate) keys: u64,
    pub(crate) value_bytes: usize,
}

impl Load {
    /// Begins to ask a member.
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

    /// Asks the first member for so long.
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
        let mut under_way = JoinSet::new();
        let mut ticks = interval(Duration::from_secs(1) / rate);
        while !stop.load(Ordering::Relaxed) {
            ticks.tick().await;
            under_way.spawn(self.put(kv.clone()));
            while let Some(put) = under_way.try_join_next() {
                puts.push(put.unwrap());
            }
        }
        puts.extend(under_way.join_all().await);
        puts
    }

    async fn put(self, mut kv: KvClient<Channel>) -> Put {
        let request = data::put(data::random_below(self.keys), self.value_bytes);
        let sent = Instant::now();
        let answer = within(PATIENCE, kv.put(request)).await;
        let revision = answer.map(|answer| answer.header.unwrap().revision);
        Put { sent, answered: Instant::now(), revision }
    }
}

/// A load that goes on until it is finished or dropped.
pub(crate) struct Running {
    began: Instant,
    stop: Arc<AtomicBool>,
    tasks: Vec<JoinHandle<Vec<Put>>>,
}

impl Running {
    /// Sends no more puts, and waits for those that are under way.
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
    answered: Instant,
    revision: Result<i64, String>,
}

/// All puts of a load.
pub(crate) struct Puts {
    began: Instant,
    ended: Instant,
    all: Vec<Put>,
}

impl Puts {
    /// The revision of each put that succeeded, and when its answer came.
    pub(crate) fn acknowledged(&self) -> Vec<(i64, Instant)> {
        let puts = self.all.iter();
        puts.filter_map(|put| Some((*put.revision.as_ref().ok()?, put.answered))).collect()
    }

    pub(crate) fn figures(&self) -> Figures {
        self.between(self.began, self.ended)
    }

    /// Of the puts that were under way at some time between two instants. The rate counts only answers between them.
    pub(crate) fn between(&self, from: Instant, to: Instant) -> Figures {
        let puts: Vec<&Put> =
            self.all.iter().filter(|put| put.answered >= from && put.sent <= to).collect();
        let done = puts.iter().filter(|put| put.revision.is_ok() && put.answered <= to).count();
        Figures {
            times: Latencies::of(puts.iter().map(|put| put.answered - put.sent).collect()),
            per_second: done as f64 / (to - from).as_secs_f64(),
            failures: puts.iter().filter_map(|put| put.revision.clone().err()).collect(),
        }
    }
}

/// How puts did. Those that failed count with the time they took.
pub(crate) struct Figures {
    times: Latencies,
    pub(crate) per_second: f64,
    failures: Vec<String>,
}

impl Figures {
    /// These figures as a text, with their p99 as a multiple of an earlier one; and whether no put failed and the
    /// multiple is at most `bar`.
    pub(crate) fn against(&self, before: &Figures, bar: f64) -> (String, bool) {
        let ratio = self.times.p99.div_duration_f64(before.times.p99);
        (format!("**{ratio:.2}x**: {self}"), ratio <= bar && self.failures.is_empty())
    }
}

impl Display for Figures {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let [median, p99, longest] =
            [self.times.median, self.times.p99, self.times.longest].map(ms);
        write!(f, "p99 {p99}, median {median}, longest {longest}")?;
        write!(f, ", {:.0} puts a second", self.per_second)?;
        if let Some(why) = self.failures.first() {
            write!(f, "; {} **failed** ({why})", self.failures.len())?;
        }
        Ok(())
    }
}
