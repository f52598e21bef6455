//! A request to freeze one thread, and the choice of the point at which it does.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use std::task::Waker;

/// At first, a thread freezes at one in this many new places.
const PLACES: u64 = 96;
/// How much rarer that is where a runtime is probably idle.
const IDLE_FACTOR: u64 = 32;
/// The chance doubles after this time (ns), and after this many points, so that every search ends.
const DOUBLING_NS: u64 = 50_000_000;
const DOUBLING_POINTS: u64 = 1_000;

/// Keeps a thread frozen. Dropping it thaws the thread, or cancels the request if none has frozen yet.
#[derive(Debug)]
#[must_use = "dropping it ends the freeze"]
pub struct ThreadFreeze {
    _thaw: Arc<Thaw>,
}

#[derive(Debug, Default)]
struct Thaw(Mutex<Option<Waker>>);

impl Drop for Thaw {
    fn drop(&mut self) {
        if let Ok(Some(waker)) = self.0.get_mut().map(Option::take) {
            waker.wake();
        }
    }
}

pub(crate) struct Request {
    thaw: Weak<Thaw>,
    on_frozen: Option<Box<dyn FnOnce()>>,
    /// The time of the first point (ns).
    begun_ns: Option<u64>,
    points: u64,
    visits: BTreeMap<u64, u64>,
}

impl Request {
    pub(crate) fn new(on_frozen: Box<dyn FnOnce()>) -> (Request, ThreadFreeze) {
        let held = Arc::default();
        let (thaw, on_frozen) = (Arc::downgrade(&held), Some(on_frozen));
        let request =
            Request { thaw, on_frozen, begun_ns: None, points: 0, visits: BTreeMap::new() };
        (request, ThreadFreeze { _thaw: held })
    }

    pub(crate) fn is_active(&self) -> bool {
        self.thaw.strong_count() > 0
    }

    /// Returns whether no thread has passed a point since it was made.
    pub(crate) fn is_new(&self) -> bool {
        self.points == 0
    }

    /// Counts a visit to a place in the code, and returns N for a chance of one in N to freeze there.
    pub(crate) fn visit(&mut self, now_ns: u64, place: u64, is_work: bool) -> u64 {
        let visits = self.visits.entry(place).or_default();
        *visits += 1;
        self.points += 1;
        let elapsed_ns = now_ns - *self.begun_ns.get_or_insert(now_ns);
        let doublings = elapsed_ns / DOUBLING_NS + self.points / DOUBLING_POINTS;
        let one_in = PLACES * *visits * if is_work { 1 } else { IDLE_FACTOR };
        (one_in >> doublings.min(63)).max(1)
    }

    /// Notes that the thread of `waker` is frozen, and reports that the first time, unless the request is cancelled.
    pub(crate) fn grant(&mut self, waker: Waker) {
        let Some(thaw) = self.thaw.upgrade() else { return };
        *thaw.0.lock().expect("no holder panics") = Some(waker);
        if let Some(on_frozen) = self.on_frozen.take() {
            on_frozen();
        }
    }
}
