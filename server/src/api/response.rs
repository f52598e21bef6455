//! Helpers shared by the services: response headers, and store reads that retry after a repair.

use std::sync::Arc;

use mettle_api::etcdserverpb::ResponseHeader;
use mettle_core::mvcc::{ApplyResult, Store, StoreError};
use mettle_core::node::event::Event;
use mettle_core::node::{Handle, NodeStatus};
use mettle_core::platform::{reading, timeout};
use mettle_core::wire::Refusal;

use crate::planted;

/// Builds a response header for `revision`.
pub(super) fn header(node: &Handle, revision: i64) -> ResponseHeader {
    header_in(node, &node.status(), revision)
}

/// Builds a response header from `status`, for responses that report other fields of the same status.
pub(super) fn header_in(node: &Handle, status: &NodeStatus, revision: i64) -> ResponseHeader {
    let identity = node.identity();
    let (term, _) = status.told();
    let term = if planted!("term_reported_before_durable") { status.term } else { term };
    let term = if planted!("header_term_always_one") { 1 } else { term };
    ResponseHeader {
        cluster_id: identity.cluster_id,
        member_id: identity.member_id,
        revision,
        raft_term: term,
    }
}

/// Runs a store read on a reader thread, retrying after each repair of a corrupt record.
pub(super) async fn read<T: Send + 'static>(
    node: &Handle,
    mut work: impl Fn(&Arc<Store>) -> ApplyResult<T> + Send + 'static,
) -> Result<T, Refusal> {
    loop {
        let store = node.store();
        let found;
        (found, work) = reading(&node.platform().disk, move || (work(&store), work)).await;
        if let Some(answer) = trusted(node, found).await? {
            mettle_core::window!("window after store read");
            return Ok(answer);
        }
    }
}

/// Continues reading from an older view of the store. Returns `None` after a repair, like [`trusted`], but does not
/// retry, because the old view still contains the corrupt record.
pub(super) async fn read_on<T: Send + 'static>(
    node: &Handle,
    work: impl FnOnce() -> ApplyResult<T> + Send + 'static,
) -> Result<Option<T>, Refusal> {
    trusted(node, reading(&node.platform().disk, work).await).await
}

/// Unwraps a store result. On a corrupt record, waits for its repair and returns `None`. An unrecoverable store error
/// stops the member.
pub(super) async fn trusted<T>(node: &Handle, found: ApplyResult<T>) -> Result<Option<T>, Refusal> {
    match found {
        Ok(answer) => Ok(Some(answer?)),
        // Boxed so that this rarely used future does not enlarge the future of every read.
        Err(error) => Box::pin(wait_for_repair(node, error)).await.map(|()| None),
    }
}

async fn wait_for_repair(node: &Handle, error: StoreError) -> Result<(), Refusal> {
    let mended = node.shared().mended(error.into());
    match timeout(&*node.platform().clock, node.request_timeout(), mended).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(fatal)) => {
            let _ = node.shared().inbox.send(Event::Fatal(fatal)).await;
            Err(Refusal::Stopped)
        }
        Err(_) => Err(Refusal::Timeout),
    }
}
