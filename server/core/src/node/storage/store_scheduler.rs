//! Writes applied changes to the state file in the background, so that a client write waits only for the WAL's fsync.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use crate::mvcc::{DefragState, Store, StoreError};
use crate::node::Fatal;
use crate::node::event::{Defragmented, Event, NodeError};
use crate::node::handle::Shared;
use crate::node::storage::defragment::InPlace;
use crate::platform::{BoxFuture, Sleep, storing};

/// Delay between a change and the flush of the store, even if no log truncation is due. It limits how much of the WAL
/// a restart replays.
const FLUSH_AFTER: Duration = Duration::from_secs(2);

/// Delay between two steps of a compaction.
///
/// # Source
/// etcd's `--experimental-compaction-sleep-interval`.
const REMOVE_AFTER: Duration = Duration::from_millis(10);

/// Delay between two segment cleanup steps. Each copies about one segment, so this limits the disk load.
const TIDY_AFTER: Duration = Duration::from_millis(50);

/// Polling interval of a defragmentation that is waiting for readers.
const SHRINK_AFTER: Duration = Duration::from_millis(20);

/// A kind of background operation on the state file.
#[derive(Clone, Copy)]
enum Step {
    Flush,
    Store,
    Tidy,
    Shrink,
}

/// Schedules the background operations on the state file, one at a time.
pub(crate) struct StoreScheduler<'a> {
    shared: &'a Arc<Shared>,
    /// The operation in progress. A defragmentation step yields its progress.
    under_way: Option<BoxFuture<'static, Result<Option<DefragState>, Fatal>>>,
    in_place: Option<InPlace>,
    /// The last step started. Defragmentation alternates with the other steps, so that neither starves.
    last: Step,
    /// Whether to flush as soon as the operation in progress has finished.
    wants_flush: bool,
    flush_at: Option<Pin<Box<dyn Sleep>>>,
    remove_at: Option<Pin<Box<dyn Sleep>>>,
    tidy_at: Option<Pin<Box<dyn Sleep>>>,
    /// The polling timer of a defragmentation that is waiting for readers.
    shrink_at: Option<Pin<Box<dyn Sleep>>>,
}

impl StoreScheduler<'_> {
    pub(crate) fn new(shared: &Arc<Shared>) -> StoreScheduler<'_> {
        let (flush_at, remove_at, tidy_at) = (None, None, None);
        StoreScheduler {
            shared,
            under_way: None,
            in_place: None,
            last: Step::Flush,
            wants_flush: false,
            flush_at,
            remove_at,
            tidy_at,
            shrink_at: None,
        }
    }

    /// Schedules a flush after the store has changed.
    pub(crate) fn applied(&mut self) {
        let clock = &self.shared.platform.clock;
        self.flush_at.get_or_insert_with(|| clock.sleep(FLUSH_AFTER));
    }

    /// Requests a flush as soon as possible.
    pub(crate) fn flush(&mut self) {
        self.wants_flush = true;
    }

    /// Starts an in-place defragmentation, or rejects the request if one is in progress.
    pub(crate) fn shrink(&mut self, reply: Defragmented) {
        if self.in_place.is_some() {
            let _ = reply.send(Err(NodeError::TooManyRequests));
        } else {
            self.in_place = Some(InPlace::begin(self.shared, reply));
        }
    }

    /// Finishes the operation in progress, or else waits for the next one that is due and starts it. Cancel-safe.
    ///
    /// # Errors
    /// When storage fails.
    pub(crate) async fn next(&mut self) -> Result<(), Fatal> {
        if self.under_way.is_some() {
            return self.finish().await;
        }
        let store = self.shared.store();
        let has_much = store.has_much_unstored();
        let clock = &self.shared.platform.clock;
        if store.is_removing() {
            self.remove_at.get_or_insert_with(|| clock.sleep(REMOVE_AFTER));
        }
        if store.is_untidy() {
            self.tidy_at.get_or_insert_with(|| clock.sleep(TIDY_AFTER));
        }
        drop(store);
        let shrinks = self.in_place.is_some() && self.shrink_at.is_none();
        let has_turn = shrinks && !matches!(self.last, Step::Shrink);
        let step = tokio::select! {
            biased;
            () = std::future::ready(()), if has_turn => Step::Shrink,
            () = due(&mut self.shrink_at) => Step::Shrink,
            () = std::future::ready(()), if self.wants_flush => Step::Flush,
            () = due(&mut self.flush_at) => Step::Flush,
            () = due(&mut self.tidy_at) => Step::Tidy,
            () = std::future::ready(()), if has_much => Step::Store,
            () = due(&mut self.remove_at) => Step::Store,
            () = std::future::ready(()), if shrinks => Step::Shrink,
        };
        self.begin(step);
        Ok(())
    }

    /// Waits for the operation in progress, if any.
    ///
    /// # Errors
    /// When storage fails.
    pub(crate) async fn finish(&mut self) -> Result<(), Fatal> {
        let Some(work) = &mut self.under_way else { return Ok(()) };
        let done = work.await;
        self.under_way = None;
        if let Some(shrinking) = done? {
            self.in_place = self.in_place.take().and_then(|one| one.after(self.shared, shrinking));
            if self.in_place.is_some() && shrinking.waits() {
                self.shrink_at = Some(self.shared.platform.clock.sleep(SHRINK_AFTER));
            }
        }
        Ok(())
    }

    fn begin(&mut self, step: Step) {
        self.last = step;
        match step {
            Step::Flush => {
                (self.wants_flush, self.flush_at, self.remove_at) = (false, None, None);
                let shared = Arc::clone(self.shared);
                self.under_way = Some(Box::pin(async move { flush(&shared).await.map(|()| None) }));
            }
            Step::Store => {
                self.remove_at = None;
                self.change(|state| state.store_some().map(|()| None));
            }
            Step::Tidy => {
                self.tidy_at = None;
                self.change(|state| state.tidy().map(|()| None));
            }
            Step::Shrink => {
                self.shrink_at = None;
                let shrinking =
                    self.in_place.as_ref().expect("a defragmentation is in progress").shrinking;
                self.change(move |state| state.shrink(shrinking).map(Some));
            }
        }
    }

    /// Starts `work` on the state file, and schedules a flush, which reports the new durable index to the event loop.
    fn change(
        &mut self,
        work: impl FnOnce(&Store) -> Result<Option<DefragState>, StoreError> + Send + 'static,
    ) {
        self.applied();
        let shared = Arc::clone(self.shared);
        self.under_way = Some(Box::pin(async move {
            let state = shared.store();
            Ok(storing(&shared.platform.disk, move || work(&state)).await?)
        }));
    }
}

/// Waits for `timer`, or forever if it is `None`.
async fn due(timer: &mut Option<Pin<Box<dyn Sleep>>>) {
    match timer {
        Some(timer) => timer.await,
        None => std::future::pending().await,
    }
}

/// Physically removes all compacted revisions, without pausing between steps.
///
/// # Errors
/// When storage fails.
pub(crate) async fn remove_compacted(shared: &Shared) -> Result<(), Fatal> {
    while shared.store().is_removing() {
        let state = shared.store();
        storing(&shared.platform.disk, move || state.store_some()).await?;
    }
    Ok(())
}

/// Flushes the store, and reports the durable index to the event loop.
///
/// # Errors
/// When storage fails.
pub(crate) async fn flush(shared: &Arc<Shared>) -> Result<(), Fatal> {
    let state = shared.store();
    let began = shared.platform.clock.now();
    let mark = storing(&shared.platform.disk, move || state.flush()).await?;
    shared.metrics.state_syncs.took(shared.platform.clock.now() - began);
    let _ = shared.inbox.send(Event::Flushed(mark.index)).await;
    Ok(())
}
