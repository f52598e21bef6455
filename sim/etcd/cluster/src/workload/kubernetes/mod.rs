//! The traffic of Kubernetes' API servers, which the action `kubernetes` starts.
//!
//! Each server keeps a watch `cache`, and makes the `writes` of its storage layer. The history's checks cover each
//! page, event and progress notification. The checks here cover what Kubernetes builds from them.
//!
//! # Source
//! `k8s.io/apiserver/pkg/storage`: `etcd3/store.go`, `etcd3/compact.go` and `cacher`.

mod cache;
mod writes;

use std::sync::{Arc, Mutex};

use futures_util::future::{join_all, select_all};
use mettle_checker::history::{Blob, Request, Response};
use mettle_observe::wait::RunEvent;
use mettle_scenarios::kinds::kubernetes::{KUBERNETES, SERVERS};
use mettle_scenarios::plan::PlannedFault;
use mettle_world::host::ClientNumber;
use mettle_world::member::Member;
use mettle_world::stream::Stream;

use super::{Tasks, Workload};
use crate::client::Client;
use crate::context::RunContext;
use cache::Cache;

pub(super) const WORKLOAD: Workload =
    Workload { is_requested: |run| requests(run).next().is_some(), start };

const FIRST_HOST: u16 = 80;

/// The keys of the objects that the caches hold.
const PODS: [&str; 2] = ["/registry/pods/", "/registry/pods0"];

fn requests(run: &RunContext) -> impl Iterator<Item = &PlannedFault> {
    run.spec.faults.iter().filter(|it| it.fault.word() == KUBERNETES.name)
}

/// The first action that fires decides the settings.
fn start(run: &RunContext, tasks: &mut Tasks<'_>) {
    let begins =
        requests(run).map(|it| Box::pin(run.event(RunEvent::Began(it.id), run.spec.duration_ns)));
    let (first, run) = (select_all(begins), run.clone());
    tasks.foreground(async move {
        let (Some(()), place, _) = first.await else { return };
        let planned = requests(&run).nth(place).expect("it has begun").clone();
        run.each_epoch_of_traffic(move |run| serve(run, planned.clone())).await;
    });
}

async fn serve(run: RunContext, planned: PlannedFault) {
    let server = async |number: u64| {
        let client = run.client(ClientNumber::auxiliary(FIRST_HOST + number as u16));
        let server =
            ApiServer { run: &run, planned: &planned, number, client, cache: Arc::default() };
        tokio::join!(biased; server.keep_cache(), server.read_consistently(), server.write(), server.compact());
    };
    join_all((0..planned.arguments().number(&SERVERS)).map(server)).await;
}

struct ApiServer<'a> {
    run: &'a RunContext,
    planned: &'a PlannedFault,
    number: u64,
    client: Client,
    cache: Arc<Mutex<Cache>>,
}

impl ApiServer<'_> {
    /// Returns a logical process and the random stream for one of the server's loops.
    fn process(&self, purpose: &str) -> (Client, Stream) {
        let stream = self.run.environment.streams.open(
            purpose,
            self.number,
            self.run.model().epochs().len() as u64,
        );
        (self.client.beside(), stream)
    }

    /// Pauses for about `mean_ns`. Returns whether the traffic goes on.
    async fn pause(&self, mean_ns: u64, stream: &mut Stream) -> bool {
        self.run
            .sleep_until(self.run.now_ns() + mean_ns / 2 + 1 + stream.below(mean_ns.max(1)))
            .await;
        self.run.now_ns() < self.run.spec.duration_ns
    }

    fn any_member(&self, stream: &mut Stream) -> Member {
        let endpoints = self.run.model().endpoints();
        endpoints[stream.below(endpoints.len() as u64) as usize]
    }

    /// Makes a call, unless the traffic has ended.
    async fn call(&self, client: &mut Client, at: Member, request: Request) -> Option<Response> {
        (self.run.now_ns() < self.run.spec.duration_ns).then_some(())?;
        client.call(at, request, self.run.spec.traffic.deadline_ns).await.response().cloned()
    }
}

fn pod(number: u64) -> Blob {
    format!("{}ns{}/p{number}", PODS[0], number % 3).into()
}
