//! The task that keeps a cache current: it lists the keys, watches them, and resumes or lists again after a failure.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::maintenance_client::MaintenanceClient;
use mettle_api::etcdserverpb::watch_client::WatchClient;
use mettle_api::etcdserverpb::watch_request::RequestUnion;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Response, Status, Streaming};

use super::Shared;
use super::continuity::{Connection, discard, verify};
use super::store::Link;
use super::version::orders_progress;
use crate::backoff::retry_delay;
use crate::error::{is_denial, is_transient, needs_login};
use crate::kv::{kv, revision_request};
use crate::{Endpoint, Error, KeyRange};

/// Delay before keys that were too large are listed again.
const TOO_LARGE_DELAY: Duration = Duration::from_mins(1);

pub(super) async fn run(cache: Arc<Shared>) {
    let (mut failures, mut needs_list, mut last_denial) = (0, true, None);
    loop {
        let Err(error) = Box::pin(follow(&cache, &mut needs_list)).await;
        let was_connected =
            cache.update(|store| std::mem::replace(&mut store.link, Link::Down)) != Link::Down;
        failures = if was_connected { 1 } else { count_failure(failures, needs_list, &error) };
        let can_log_in = cache.client.options.login.is_some();
        // `None` if the cached keys stay valid, though stale.
        let discard_for = match &error {
            Error::TooLarge(_) => Some(TOO_LARGE_DELAY),
            Error::Failed(status) if is_denial(status) && !(needs_login(status) && can_log_in) => {
                Some(cache.options.probe_interval)
            }
            _ => None,
        };
        let denial = discard_for.map(|_| error.to_string());
        if failures == 1 || denial.is_some() && denial != last_denial {
            tracing::warn!(%error, "the watch cache is not following the cluster; retrying");
        }
        last_denial = denial;
        needs_list |= discard_for.is_some() || matches!(error, Error::Compacted);
        if discard_for.is_some() {
            cache.update(|store| store.invalidate(error));
        }
        cache.client.clock.sleep(discard_for.unwrap_or(retry_delay(failures))).await;
    }
}

/// Returns the new number of consecutive failures. A member that refuses to resume has answered, so the list that
/// follows need not wait out the backoff of an outage.
fn count_failure(failures: u32, needs_list: bool, error: &Error) -> u32 {
    if !needs_list && matches!(error, Error::Compacted) { 1 } else { failures + 1 }
}

/// Follows one member until something fails. [`Error::Compacted`] means that the keys must be listed again.
async fn follow(cache: &Shared, needs_list: &mut bool) -> Result<Infallible, Error> {
    let endpoint = cache.client.endpoint().await?;
    let Err(error) = watch(cache, &endpoint, needs_list).await;
    if let Error::Failed(status) = &error {
        cache.client.report(&endpoint, status).await;
    }
    Err(error)
}

async fn watch(
    cache: &Shared,
    endpoint: &Endpoint,
    needs_list: &mut bool,
) -> Result<Infallible, Error> {
    let endpoint = &mut endpoint.clone();
    let member = probe(cache, endpoint).await?.into_inner();
    let has_progress = has_ordered_progress(cache, endpoint, member.member_id).await?;
    // Resume at the last applied revision, and not after it: some releases of etcd omit a deletion that was made at
    // exactly the compact revision.
    let start = if *needs_list { 0 } else { cache.store().header.revision };
    // The watch opens before the keys are read, so that a restore at any later time breaks it.
    let (requests, responses) = cache.client.timed(open(cache, endpoint.clone(), start)).await?;
    let connection = Connection::of(endpoint, &responses);
    if *needs_list {
        let listing =
            cache.client.list_within(cache.range.clone(), cache.options.bytes_max).await?;
        cache.update(|store| store.load(listing));
        *needs_list = false;
    } else {
        verify(cache).await?;
    }
    cache.update(|store| {
        store.header = pb::ResponseHeader { revision: store.header.revision, ..member };
        store.connection = Some(connection.clone());
        store.link = if has_progress { Link::EventsAndProgress } else { Link::Events };
    });
    let probes = async {
        loop {
            cache.client.clock.sleep(cache.options.probe_interval).await;
            match probe(cache, endpoint).await {
                Ok(probed) if Connection::of(endpoint, &probed) == connection => {}
                Ok(_) => return Status::aborted("the connection of the watch was replaced").into(),
                Err(error) => return error,
            }
            // Keep the revision recent even if the cached keys do not change, so that a compaction forces no list.
            cache.wants_progress.notify_one();
        }
    };
    let progress_requests = async {
        loop {
            cache.wants_progress.notified().await;
            let request_union = Some(RequestUnion::ProgressRequest(pb::WatchProgressRequest {}));
            let _ = requests.try_send(pb::WatchRequest { request_union });
        }
    };
    tokio::select! {
        biased;
        error = probes => Err(error),
        never = progress_requests, if has_progress => never,
        ended = receive(cache, responses.into_inner(), has_progress) => ended,
    }
}

/// Checks that the member has a quorum, that access is still granted, and that the cluster has not gone back in time.
async fn probe(
    cache: &Shared,
    endpoint: &mut Endpoint,
) -> Result<Response<pb::ResponseHeader>, Error> {
    let (client, known) = (&cache.client, cache.store().header);
    let read = |endpoint: Endpoint| async move {
        client.timed(kv(endpoint).range(revision_request(cache.range.key.clone()))).await
    };
    cache.written().start_probe();
    let response = match read(endpoint.clone()).await {
        // The watch outlives its token, and resuming it would read all keys.
        Err(status) if needs_login(&status) && client.options.login.is_some() => {
            client.report(endpoint, &status).await;
            *endpoint = client.logged_in(endpoint.clone()).await?;
            read(endpoint.clone()).await?
        }
        response => response?,
    };
    let header = response.get_ref().header.unwrap_or_default();
    cache.written().finish_probe(header.revision);
    if header.revision < known.revision || ![0, header.cluster_id].contains(&known.cluster_id) {
        return Err(discard(cache));
    }
    cache.update(|store| {
        store.header = pb::ResponseHeader { revision: store.header.revision, ..header }
    });
    Ok(response.map(|_| header))
}

/// Returns whether the progress notifications of member `id` can be trusted. Not if `endpoint` does not reveal its
/// version.
pub(super) async fn has_ordered_progress(
    cache: &Shared,
    endpoint: &Endpoint,
    id: u64,
) -> Result<bool, Status> {
    match cache
        .client
        .timed(MaintenanceClient::new(endpoint.clone()).status(pb::StatusRequest {}))
        .await
    {
        Ok(status) => {
            let pb::StatusResponse { header, version, .. } = status.into_inner();
            Ok(header.is_some_and(|it| it.member_id == id) && orders_progress(&version))
        }
        Err(status)
            if is_transient(&status) && !status.message().ends_with("permission denied") =>
        {
            Err(status)
        }
        Err(_) => Ok(false),
    }
}

async fn open(
    cache: &Shared,
    endpoint: Endpoint,
    start_revision: i64,
) -> Result<(mpsc::Sender<pb::WatchRequest>, Response<Streaming<pb::WatchResponse>>), Status> {
    let KeyRange { key, range_end } = cache.range.clone();
    let create = pb::WatchCreateRequest { key, range_end, start_revision, ..Default::default() };
    let (requests, queue) = mpsc::channel(1);
    let _ = requests
        .try_send(pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) });
    let mut client = WatchClient::new(endpoint).max_decoding_message_size(usize::MAX);
    let mut responses = client.watch(ReceiverStream::new(queue)).await?;
    let created = next(responses.get_mut()).await?;
    if created.canceled {
        // etcd gives the cause only as text. A stale token is recognized by that text, and the probe finds the others.
        let is_denied = created.cancel_reason.ends_with("permission denied");
        let status = if is_denied { Status::permission_denied } else { Status::aborted };
        return Err(status(created.cancel_reason));
    }
    Ok((requests, responses))
}

async fn next(responses: &mut Streaming<pb::WatchResponse>) -> Result<pb::WatchResponse, Status> {
    responses.message().await?.ok_or_else(|| Status::unavailable("the server ended the watch"))
}

async fn receive(
    cache: &Shared,
    mut responses: Streaming<pb::WatchResponse>,
    has_progress: bool,
) -> Result<Infallible, Error> {
    loop {
        let response = next(&mut responses).await?;
        if response.compact_revision > 0 {
            return Err(Error::Compacted);
        } else if response.canceled {
            return Err(Status::aborted(response.cancel_reason).into());
        } else if !response.events.is_empty() {
            cache.update(|store| store.apply(&response.events))?;
        } else if let Some(header) = response.header.filter(|_| has_progress) {
            cache.update(|store| {
                store.header.revision = store.header.revision.max(header.revision);
                store.progress_count += 1;
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_to_resume_resets_the_backoff() {
        assert_eq!(count_failure(6, false, &Error::Compacted), 1);
        assert_eq!(count_failure(6, true, &Error::Compacted), 7);
        assert_eq!(count_failure(6, false, &Status::unavailable("down").into()), 7);
    }
}
