//! Cancels the watchers whose client has lost its permission, and discards what is queued for them.

use bytes::Bytes;

use super::hub::Hub;
use super::message::{WatchBody, WatchRejected};
use super::shared::SharedEvent;
use super::stream::StreamId;
use crate::command::{AuthError, KeyRange};

impl Hub {
    /// Wakes every stream, so that an idle one also notices a new policy.
    pub(crate) fn wake_streams(&self) {
        self.streams.values().for_each(|stream| (stream.wake)());
    }

    /// Ends each watcher of a stream whose range `check` denies, with a [`WatchBody::Rejected`] under its id.
    pub fn revoke(&mut self, stream: StreamId, check: impl Fn(&KeyRange) -> Result<(), AuthError>) {
        let Some(opened) = self.streams.get_mut(&stream) else { return };
        let denied: Vec<_> = (opened.watchers.iter())
            .filter_map(|(&id, watcher)| Some((id, check(&watcher.request.range).err()?)))
            .collect();
        let mut ended = Vec::new();
        for (id, error) in denied {
            ended.extend(opened.watchers.remove_entry(&id));
            opened.cut_short(id, self.revision, WatchBody::Rejected(WatchRejected::Auth(error)));
        }
        // A watcher that a compaction has ended may still have events queued.
        let is_denied = |event: &SharedEvent| {
            check(&KeyRange { key: event.kv().key.clone(), range_end: Bytes::new() }).is_err()
        };
        opened.discard(|_, response| {
            matches!(&response.body, WatchBody::Events { events, .. } if events.iter().any(is_denied))
        });
        for (id, watcher) in ended {
            self.unlist((stream, id), &watcher);
        }
        self.answer_progress(stream);
        self.check_after_call();
    }
}
