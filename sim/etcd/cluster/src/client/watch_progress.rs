//! Routes the responses on a watch stream to its watchers, and tracks each watcher's progress.

use mettle_checker::history::{EVERY_WATCHER, WatchResponse};

/// The progress of one watcher.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WatcherProgress {
    /// Whether the server has confirmed the watcher's creation.
    pub created: bool,
    /// Revision up to which all events in the watched range have been delivered; 0 if none yet.
    pub revision: i64,
    /// Number of events delivered.
    pub events: u64,
    /// Why the watch ended.
    pub over: WatchOver,
}

/// Why a watch ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WatchOver {
    /// The client ended it.
    #[default]
    Left,
    /// The stream broke.
    Broken,
    /// The server cancelled it. Holds the compact revision if compaction was the cause, and 0 otherwise.
    Canceled(i64),
}

impl WatcherProgress {
    /// Updates the progress with one response.
    pub(super) fn on_response(&mut self, answer: &WatchResponse) {
        self.created |= answer.created;
        if answer.canceled {
            self.over = WatchOver::Canceled(answer.compact_revision);
            return;
        }
        self.events += answer.events.len() as u64;
        let revision = match answer.events.last() {
            // More fragments of this revision may follow.
            Some(last) if answer.fragment => last.kv.mod_revision - 1,
            Some(last) => last.kv.mod_revision,
            None if answer.created => 0,
            None => answer.header.revision,
        };
        self.revision = self.revision.max(revision);
    }
}

/// The watchers of one stream, in the order of their create requests.
#[derive(Debug, Default)]
pub(super) struct StreamWatchers {
    /// Each watcher's progress. Active watchers are marked [`WatchOver::Broken`], in case the stream ends.
    pub(super) heard: Vec<WatcherProgress>,
    /// Each watcher's id, once the server has created it.
    ids: Vec<Option<i64>>,
    /// Whether the client has cancelled each watcher.
    canceled: Vec<bool>,
    /// Number of create responses received. They arrive in request order.
    answered: usize,
    /// Cancel requests in send order: the watcher's index, and the number of create requests sent before the cancel.
    cancels_sent: Vec<(usize, usize)>,
}

impl StreamWatchers {
    /// Records that a create request was sent.
    pub(super) fn asked(&mut self) {
        self.heard.push(WatcherProgress { over: WatchOver::Broken, ..WatcherProgress::default() });
        self.ids.push(None);
        self.canceled.push(false);
    }

    /// Marks the watcher at index `place` as cancelled and returns its id, or `None` if it cannot be cancelled.
    pub(super) fn cancels(&mut self, place: usize) -> Option<i64> {
        let heard = self.heard.get(place)?;
        let id = (*self.ids.get(place)?).filter(|_| heard.over == WatchOver::Broken)?;
        if std::mem::replace(&mut self.canceled[place], true) { None } else { Some(id) }
    }

    /// Records that a cancel request was sent for the watcher at index `place`.
    pub(super) fn cancel_sent(&mut self, place: usize) {
        self.cancels_sent.push((place, self.heard.len()));
    }

    /// Returns whether `answer`, the response just processed, belongs to a request that was sent after a cancel.
    pub(super) fn follows_a_cancel(&self, answer: &WatchResponse) -> bool {
        let mut sent = self.cancels_sent.iter();
        if answer.created {
            return sent.any(|(_, asked)| self.answered > *asked);
        }
        answer.canceled && sent.skip(1).any(|(place, _)| self.ids[*place] == Some(answer.watch_id))
    }

    /// Returns the id of a watcher whose cancel request was skipped: a later request was answered first. Reports once.
    pub(super) fn passed_over(&mut self) -> Option<i64> {
        // If two watchers had the same id, it is ambiguous which cancel was answered.
        let is_answered = |&(place, _): &(usize, usize)| {
            self.heard[place].over == WatchOver::Left
                && self.ids.iter().filter(|id| **id == self.ids[place]).count() == 1
        };
        let sent = &self.cancels_sent;
        let at = (0..sent.len()).find(|at| {
            let (place, asked) = sent[*at];
            self.heard[place].over == WatchOver::Broken
                && (self.answered > asked || sent[at + 1..].iter().any(is_answered))
        })?;
        let (place, _) = self.cancels_sent.remove(at);
        self.ids[place]
    }

    /// Routes a response to its watcher, or to all watchers if it is a broadcast.
    pub(super) fn on_response(&mut self, answer: &WatchResponse) {
        if answer.created {
            let place = self.answered;
            self.answered += 1;
            if let Some(heard) = self.heard.get_mut(place) {
                self.ids[place] = Some(answer.watch_id);
                heard.on_response(answer);
            }
            return;
        }
        for (place, heard) in self.heard.iter_mut().enumerate() {
            let whose =
                answer.watch_id == EVERY_WATCHER || self.ids[place] == Some(answer.watch_id);
            if whose && self.ids[place].is_some() && heard.over == WatchOver::Broken {
                heard.on_response(answer);
                if self.canceled[place] && matches!(heard.over, WatchOver::Canceled(0)) {
                    heard.over = WatchOver::Left;
                }
            }
        }
    }

    /// Marks all active watchers as ended by the client.
    pub(super) fn leave(&mut self) {
        for heard in self.heard.iter_mut().filter(|heard| heard.over == WatchOver::Broken) {
            heard.over = WatchOver::Left;
        }
    }
}
