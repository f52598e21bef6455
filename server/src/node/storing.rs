//! Gives the state's file what was applied, beside the applier: a write waits for the log's disk and for no other.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use super::Fatal;
use super::defragment::InPlace;
use super::event::{Defragmented, Event, NodeError};
use super::handle::Shared;
use crate::mvcc::{Shrinking, Store, StoreError};
use crate::platform::{BoxFuture, Sleep, storing};

/// The state becomes durable this long after a change, whether or not the log wants to be cut: it
/// bounds what a restart applies again.
const FLUSH_AFTER: Duration = Duration::from_secs(2);

/// Between two steps of a compaction.
///
/// # Source
/// etcd's `--experimental-compaction-sleep-interval`.
const REMOVE_AFTER: Duration = Duration::from_millis(10);

/// Between two steps that tidy the file. A step copies about one segment, so this bounds what the disk is asked for.
const TIDY_AFTER: Duration = Duration::from_millis(50);

/// Between two looks of a defragmentation that waits for readers.
const SHRINK_AFTER: Duration = Duration::from_millis(20);

/// What the state's file is given to do.
#[derive(Clone, Copy)]
enum Step {
    Flush,
    Store,
    Tidy,
    Shrink,
}

/// See the head of the file. One thing at a time goes to the state's file.
pub(super) struct Storing<'a> {
    shared: &'a Arc<Shared>,
    /// A step of a defragmentation says how far that has come.
    under_way: Option<BoxFuture<'static, Result<Option<Shrinking>, Fatal>>>,
    in_place: Option<InPlace>,
    /// A defragmentation takes turns with all other steps, so that neither starves.
    last: Step,
    /// The state is to be durable, now if nothing is under way.
    wants_flush: bool,
    flush_at: Option<Pin<Box<dyn Sleep>>>,
    remove_at: Option<Pin<Box<dyn Sleep>>>,
    tidy_at: Option<Pin<Box<dyn Sleep>>>,
    /// The defragmentation waits for readers.
    shrink_at: Option<Pin<Box<dyn Sleep>>>,
}

impl Storing<'_> {
    pub(super) fn new(shared: &Arc<Shared>) -> Storing<'_> {
        let (flush_at, remove_at, tidy_at) = (None, None, None);
        Storing {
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

    /// The state has changed.
    pub(super) fn applied(&mut self) {
        let clock = &self.shared.platform.clock;
        self.flush_at.get_or_insert_with(|| clock.sleep(FLUSH_AFTER));
    }

    /// Makes the state durable as soon as possible.
    pub(super) fn flush(&mut self) {
        self.wants_flush = true;
    }

    /// Begins a defragmentation in place, unless one goes on.
    pub(super) fn shrink(&mut self, reply: Defragmented) {
        if self.in_place.is_some() {
            let _ = reply.send(Err(NodeError::TooManyRequests));
        } else {
            self.in_place = Some(InPlace::begin(self.shared, reply));
        }
    }

    /// Does the next thing that is due, or goes on with it. Whoever stops waiting may go on later.
    ///
    /// # Errors
    /// When storage fails.
    pub(super) async fn next(&mut self) -> Result<(), Fatal> {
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

    /// Waits until nothing is under way.
    ///
    /// # Errors
    /// When storage fails.
    pub(super) async fn finish(&mut self) -> Result<(), Fatal> {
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
                let shrinking = self.in_place.as_ref().expect("one goes on").shrinking;
                self.change(move |state| state.shrink(shrinking).map(Some));
            }
        }
    }

    /// Begins a change of the file. The loop hears at the next flush how far the state is durable then.
    fn change(
        &mut self,
        work: impl FnOnce(&Store) -> Result<Option<Shrinking>, StoreError> + Send + 'static,
    ) {
        self.applied();
        let shared = Arc::clone(self.shared);
        self.under_way = Some(Box::pin(async move {
            let state = shared.store();
            Ok(storing(&shared.platform.disk, move || work(&state)).await?)
        }));
    }
}

/// Waits for a timer, if there is one.
async fn due(timer: &mut Option<Pin<Box<dyn Sleep>>>) {
    match timer {
        Some(timer) => timer.await,
        None => std::future::pending().await,
    }
}

/// Removes whatever is left of what was compacted, without the pauses between two steps.
///
/// # Errors
/// When storage fails.
pub(super) async fn remove_compacted(shared: &Shared) -> Result<(), Fatal> {
    while shared.store().is_removing() {
        let state = shared.store();
        storing(&shared.platform.disk, move || state.store_some()).await?;
    }
    Ok(())
}

/// Makes the state durable, and tells the loop how far.
///
/// # Errors
/// When storage fails.
pub(super) async fn flush(shared: &Arc<Shared>) -> Result<(), Fatal> {
    let state = shared.store();
    let began = shared.platform.clock.now();
    let mark = storing(&shared.platform.disk, move || state.flush()).await?;
    shared.metrics.state_syncs.took(shared.platform.clock.now() - began);
    let _ = shared.inbox.send(Event::Flushed(mark.index)).await;
    Ok(())
}
