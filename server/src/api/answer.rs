//! What the services share: the header of an answer, and reading the store for one.

use std::sync::Arc;

use mettle_api::etcdserverpb::ResponseHeader;

use super::status::Refusal;
use crate::mvcc::{Applies, Store};
use crate::node::event::Event;
use crate::node::{Handle, NodeStatus};
use crate::planted;
use crate::platform::{reading, timeout};

/// The header of an answer that speaks of this revision.
pub(super) fn header(node: &Handle, revision: i64) -> ResponseHeader {
    header_in(node, &node.status(), revision)
}

/// The same, where the answer tells more of the member's status.
pub(super) fn header_in(node: &Handle, status: &NodeStatus, revision: i64) -> ResponseHeader {
    let identity = node.identity();
    let term = if planted!("S6") { status.term } else { status.told().0 };
    ResponseHeader {
        cluster_id: identity.cluster_id,
        member_id: identity.member_id,
        revision,
        raft_term: if planted!("M35") { 1 } else { term },
    }
}

/// Reads the store beside its writer, and reads again after each repair of a damaged record.
pub(super) async fn read<T: Send + 'static>(
    node: &Handle,
    mut work: impl Fn(&Arc<Store>) -> Applies<T> + Send + 'static,
) -> Result<T, Refusal> {
    loop {
        let store = node.store();
        let found;
        (found, work) = reading(&node.platform().disk, move || (work(&store), work)).await;
        if let Some(answer) = trusted(node, found).await? {
            return Ok(answer);
        }
    }
}

/// Reads on in the state of an earlier moment, as [`trusted`]. That state keeps a damaged record after the repair.
pub(super) async fn read_on<T: Send + 'static>(
    node: &Handle,
    work: impl FnOnce() -> Applies<T> + Send + 'static,
) -> Result<Option<T>, Refusal> {
    trusted(node, reading(&node.platform().disk, work).await).await
}

/// What the store answers; none if a record was damaged, and is mended now. A store that cannot be trusted stops the
/// member.
pub(super) async fn trusted<T>(node: &Handle, found: Applies<T>) -> Result<Option<T>, Refusal> {
    let error = match found {
        Ok(answer) => return Ok(Some(answer?)),
        Err(error) => error,
    };
    let mended = node.shared().mended(error.into());
    // The box keeps the future of every read small.
    match Box::pin(timeout(&*node.platform().clock, node.request_timeout(), mended)).await {
        Ok(Ok(())) => Ok(None),
        Ok(Err(fatal)) => {
            let _ = node.shared().inbox.send(Event::Fatal(fatal)).await;
            Err(Refusal::Stopped)
        }
        Err(_) => Err(Refusal::Timeout),
    }
}
