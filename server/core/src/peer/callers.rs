//! Records the members that have dialled this one.
//!
//! A member with an empty or stale data directory uses them to discover its cluster.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use mettle_api::peer::Frame;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tonic::Status;

use super::checksum::open;
use super::header::speaker;
use super::history::History;
use crate::consensus::types::{MemberKind, NodeId};
use crate::identity::Identity;

/// Maximum number of recorded callers. Further ones are ignored until the list is drained; they will redial.
const CALLERS_MAX: usize = 16;
/// Maximum length of the advertised URL in a stream's first frame. Longer ones are ignored.
const URL_BYTES_MAX: usize = 1 << 10;

/// The sender's process id and log history, sent on a Raft stream. Earlier releases omit it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Greeting {
    /// The random first sequence number of the sender's proposals, which identifies the process.
    pub(super) process: u64,
    pub(super) history: History,
}

impl Greeting {
    pub(super) fn in_frame(frame: &Frame) -> Result<Option<Greeting>, Status> {
        (!frame.history.is_empty()).then(|| open(&frame.history)).transpose()
    }
}

/// Returns the count of copies that may follow a leader's greeting. Earlier releases neither send nor read it.
pub(super) fn copies_in(frame: &Frame) -> Option<u32> {
    let (_, copies): (Greeting, _) =
        (!frame.history.is_empty()).then(|| open(&frame.history).ok())??;
    Some(copies)
}

/// Returns the peer URL advertised in the first frame of a stream.
pub(super) fn url_in(first: &Frame) -> Result<Option<String>, Status> {
    let is_usable = (1..=URL_BYTES_MAX).contains(&first.payload.len());
    if is_usable { open(&first.payload) } else { Ok(None) }
}

/// Returns the kind that follows the URL in the first frame of a stream. Earlier releases neither send nor read it.
pub(super) fn kind_in(first: &Frame) -> Option<MemberKind> {
    let is_usable = !first.payload.is_empty();
    let (_, kind): (Option<String>, _) = is_usable.then(|| open(&first.payload).ok())??;
    Some(kind)
}

/// A member that has opened a stream, whether or not the stream was accepted.
#[derive(Clone, Debug)]
pub struct Caller {
    /// Its cluster id and member id.
    pub identity: Identity,
    /// Its peer URL.
    pub url: String,
    /// A summary of its log, or `None` if it runs an earlier release.
    pub history: Option<History>,
}

/// The members that have recently dialled this one. Clones share the list.
#[derive(Clone, Debug, Default)]
pub struct Callers(Arc<(Mutex<BTreeMap<NodeId, Caller>>, Notify)>);

impl Callers {
    pub(super) fn note(&self, first: &Frame) {
        let Some(Ok(speaker)) = first.head.map(speaker) else { return };
        let (Ok(Some(url)), Ok(greeting)) = (url_in(first), Greeting::in_frame(first)) else {
            return;
        };
        let (identity, history) = (speaker.identity, greeting.map(|greeting| greeting.history));
        let mut callers = self.0.0.lock().expect("lock poisoned");
        if callers.len() < CALLERS_MAX {
            callers.insert(identity.member_id, Caller { identity, url, history });
            self.0.1.notify_one();
        }
    }

    /// Drains and returns the callers recorded since the last call.
    pub fn take(&self) -> Vec<Caller> {
        std::mem::take(&mut *self.0.0.lock().expect("lock poisoned")).into_values().collect()
    }

    /// Waits until another member dials this one.
    pub async fn arrival(&self) {
        self.0.1.notified().await;
    }
}
