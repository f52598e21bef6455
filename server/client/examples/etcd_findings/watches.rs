//! The races between a watch stream's goroutines. Each is rare, so it is tried many times.

use std::collections::BTreeMap;

use futures_util::future::try_join_all;
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::watch_request::RequestUnion::{
    CancelRequest, CreateRequest, ProgressRequest,
};
use tokio::sync::OnceCell;

use crate::server::{Finding, Result, Server, revision, watcher};

const BUSY_KEY: &str = "findings/busy";
const WRITERS: usize = 16;
const STREAMS: usize = 64;
const WATCHERS_PER_STREAM: usize = 400;
const PROGRESS_STREAMS: usize = 30;

/// How many watchers showed each finding.
type Counts = BTreeMap<&'static str, usize>;

/// One run shows three findings, so it is made once.
static RACE: OnceCell<Vec<Counts>> = OnceCell::const_new();

/// Counts the watchers that show the finding `name`.
pub(crate) async fn creation_race(server: &Server, name: &str) -> Finding {
    let counts = RACE.get_or_try_init(|| race(server)).await?;
    let count: usize = counts.iter().filter_map(|it| it.get(name)).sum();
    Ok((count > 0).then(|| format!("{count} of {} watchers", STREAMS * WATCHERS_PER_STREAM)))
}

/// Creates and cancels watchers of a key that is being written.
async fn race(server: &Server) -> Result<Vec<Counts>> {
    server.put(BUSY_KEY, "v").await?;
    let write = async |_| -> Result<()> {
        loop {
            server.put(BUSY_KEY, "v").await?;
        }
    };
    tokio::select! {
        biased;
        counts = try_join_all((0..STREAMS).map(|_| watch_repeatedly(server))) => counts,
        failed = try_join_all((0..WRITERS).map(write)) => failed.map(|_| Vec::new()),
    }
}

async fn watch_repeatedly(server: &Server) -> Result<Counts> {
    let request = || pb::WatchCreateRequest { prev_kv: true, ..watcher(BUSY_KEY, 0) };
    let lacks_previous =
        |it: &pb::WatchResponse| it.events.iter().any(|event| event.prev_kv.is_none());
    let (mut stream, mut created) = server.watch(request(), "").await?;
    let mut counts = BTreeMap::new();
    for _ in 0..WATCHERS_PER_STREAM {
        let watch_id = created.watch_id;
        let mut response = stream.next().await?;
        while response.watch_id != watch_id || response.events.is_empty() {
            response = stream.next().await?;
        }
        let first = response.events[0].kv.as_ref().map_or(0, |kv| kv.mod_revision);
        // The cancellation comes later, so it cannot explain this event.
        let (is_late, lacks_first) = (first <= revision(created.header), lacks_previous(&response));
        stream.send(CancelRequest(pb::WatchCancelRequest { watch_id }))?;
        let mut lacks_last = false;
        while !response.canceled {
            response = stream.next().await?;
            lacks_last |= response.watch_id == watch_id && lacks_previous(&response);
        }
        let seen = [
            ("late-created-revision", is_late),
            ("missing-prev-kv", lacks_first),
            ("cancelled-prev-kv", lacks_last),
        ];
        for (name, is_seen) in seen {
            *counts.entry(name).or_default() += usize::from(is_seen);
        }
        stream.send(CreateRequest(request()))?;
        while !response.created {
            response = stream.next().await?;
        }
        created = response;
    }
    Ok(counts)
}

/// Requests progress, and at once adds a watcher that has an old event to receive.
pub(crate) async fn queued_progress(server: &Server) -> Finding {
    let old = server.put("findings/old", "v").await?;
    let mut count = 0;
    for _ in 0..PROGRESS_STREAMS {
        let (mut stream, _) = server.watch(watcher("findings/idle", 0), "").await?;
        for _ in 0..20 {
            stream.send(ProgressRequest(pb::WatchProgressRequest {}))?;
        }
        stream.send(CreateRequest(watcher("findings/old", old)))?;
        while !stream.next().await?.created {}
        // Only a progress notification can come before the event.
        count += usize::from(stream.next().await?.events.is_empty());
    }
    Ok((count > 0).then(|| {
        format!("{count} of {PROGRESS_STREAMS} streams reported progress past an undelivered event")
    }))
}
