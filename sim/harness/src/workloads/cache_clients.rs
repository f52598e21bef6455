//! The workload of the clients that use `mettle-client`: a controller's reads, conditional writes and local watches.

use std::time::Duration;

use mettle_client::{Cache, Consistency, KeyRange};

use super::Workload;
use crate::client::{CacheClient, cache_options};
use crate::host::ClientNumber;
use crate::run_context::RunContext;

pub(super) const WORKLOAD: Workload = Workload {
    is_requested: |plan| plan.traffic.cache_clients > 0,
    start: |run, tasks| {
        for index in 0..run.plan.traffic.cache_clients as u16 {
            tasks.foreground(operate(run.clone(), index));
        }
    },
};

/// Pause before a watcher that has fallen behind starts again.
const PAUSE: Duration = Duration::from_millis(50);

/// Runs client `index` until the workload ends. Its watcher continues until the run ends.
pub(super) async fn operate(run: RunContext, index: u16) {
    let (number, traffic) = (ClientNumber::with_cache(index), &run.plan.traffic);
    let env = run.client_env(number);
    let mut stream = run.environment.streams.open("cache client", index.into(), 0);
    let library = CacheClient::connect(&env, run.plan.serving_members(), &mut stream);
    // A cache of fewer keys needs progress notifications to learn the current revision.
    let range = KeyRange::prefix(["", "k", "k000"][stream.below(3) as usize]);
    let cache = Cache::new(library.clone(), range.clone(), cache_options(&env, &mut stream));
    let mut client = CacheClient::new(env, run.recorder.clone(), library, cache.clone());
    tokio::spawn(watch(run.clone(), client.beside()));
    tokio::spawn(report_revision(run.clone(), number, cache));
    for ordinal in 0.. {
        run.sleep(Duration::from_nanos(stream.below(2 * traffic.pace_ns + 1))).await;
        if run.environment.now_ns() >= run.plan.duration_ns {
            return;
        }
        let key = KeyRange::key(format!("k{:04}", stream.below(traffic.keys.min(10))));
        let source = match stream.below(8) {
            0 => None,
            1 | 2 => Some(Consistency::Serializable),
            _ => Some(Consistency::Linearizable),
        };
        if stream.below(2) == 0 {
            Box::pin(client.list(range.clone(), source)).await;
        } else if let Some(read) = Box::pin(client.list(key.clone(), source)).await {
            let value = (stream.below(4) > 0).then(|| format!("{number}.{ordinal}"));
            let expected = read.value.first().map_or(0, |kv| kv.mod_revision);
            Box::pin(client.write(key.key, value, expected)).await;
        }
    }
}

async fn watch(run: RunContext, client: CacheClient) {
    loop {
        client.watch().await;
        run.sleep(PAUSE).await;
    }
}

/// Tells the converge phase how far the cache has got.
async fn report_revision(run: RunContext, number: ClientNumber, cache: Cache) {
    let mut changes = cache.changes();
    loop {
        run.recorder.cached(number, cache.header().revision);
        changes.changed().await.expect("the cache holds the sender");
    }
}
