//! The events that come on watch streams while puts go on.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures_util::StreamExt as _;
use futures_util::stream::select_all;
use mettle_api::etcdserverpb as pb;
use tokio::time::timeout;
use tonic::Status;

use super::load::{Load, Puts};
use crate::members::calls::PATIENCE;
use crate::members::cluster::Cluster;
use crate::members::watching::Watching;

/// What came on all streams.
#[derive(Default)]
pub(crate) struct Events {
    pub(crate) count: usize,
    /// How many the acknowledged puts have caused.
    pub(crate) due: usize,
    /// When each revision was seen first.
    pub(crate) arrivals: BTreeMap<i64, Instant>,
}

impl Events {
    fn take(&mut self, said: Option<Result<pb::WatchResponse, Status>>, value_bytes: usize) {
        let said = said.expect("the streams go on").unwrap();
        assert!(!said.canceled, "a watcher is cancelled: {}", said.cancel_reason);
        for event in said.events {
            let kv = event.kv.unwrap();
            assert_eq!(kv.value.len(), value_bytes, "length of a value in an event");
            self.arrivals.entry(kv.mod_revision).or_insert_with(Instant::now);
            self.count += 1;
        }
    }
}

/// Reads streams while a load runs, and then until each put has caused so many events or the streams fall silent.
pub(crate) async fn follow(
    cluster: &Cluster,
    streams: &mut [Watching],
    load: Load,
    duration: Duration,
    events_per_put: usize,
) -> (Puts, Events) {
    let mut events = Events::default();
    let mut answers = select_all(streams.iter_mut().map(|stream| &mut stream.answers));
    let mut running = Box::pin(load.run(cluster, duration));
    let puts = loop {
        tokio::select! {
            biased;
            puts = &mut running => break puts,
            said = answers.next() => events.take(said, load.value_bytes),
        }
    };
    events.due = puts.acknowledged().len() * events_per_put;
    while events.count < events.due {
        let Ok(said) = timeout(PATIENCE, answers.next()).await else { break };
        events.take(said, load.value_bytes);
    }
    (puts, events)
}
