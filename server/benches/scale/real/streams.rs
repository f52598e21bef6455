//! Collects events from watch streams while a put load runs.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures_util::StreamExt as _;
use futures_util::stream::select_all;
use mettle_api::etcdserverpb as pb;
use tokio::time::timeout;
use tonic::Status;

use super::load::{Load, Puts};
use crate::members::calls::RPC_TIMEOUT;
use crate::members::cluster::Cluster;
use crate::members::watching::WatchStream;

/// The events received on all streams.
#[derive(Default)]
pub(crate) struct Events {
    pub(crate) count: usize,
    /// Number of events expected from the acknowledged puts.
    pub(crate) due: usize,
    /// Arrival time of the first event of each revision.
    pub(crate) arrivals: BTreeMap<i64, Instant>,
}

impl Events {
    fn take(&mut self, message: Option<Result<pb::WatchResponse, Status>>, value_bytes: usize) {
        let message = message.expect("the watch streams ended early").unwrap();
        assert!(!message.canceled, "a watcher was cancelled: {}", message.cancel_reason);
        for event in message.events {
            let kv = event.kv.unwrap();
            assert_eq!(kv.value.len(), value_bytes, "value length in an event");
            self.arrivals.entry(kv.mod_revision).or_insert_with(Instant::now);
            self.count += 1;
        }
    }
}

/// Reads `streams` while `load` runs, and then until all expected events have arrived or a read times out.
pub(crate) async fn follow(
    cluster: &Cluster,
    streams: &mut [WatchStream],
    load: Load,
    duration: Duration,
    events_per_put: usize,
) -> (Puts, Events) {
    let mut events = Events::default();
    let mut responses = select_all(streams.iter_mut().map(|stream| &mut stream.responses));
    let mut running = Box::pin(load.run(cluster, duration));
    let puts = loop {
        tokio::select! {
            biased;
            puts = &mut running => break puts,
            message = responses.next() => events.take(message, load.value_bytes),
        }
    };
    events.due = puts.acknowledged().len() * events_per_put;
    while events.count < events.due {
        let Ok(message) = timeout(RPC_TIMEOUT, responses.next()).await else { break };
        events.take(message, load.value_bytes);
    }
    (puts, events)
}
