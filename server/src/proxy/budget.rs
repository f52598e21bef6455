//! Limits the memory of responses that clients have not read yet.
//!
//! A large response needs a reservation from the proxy's budget, and from its connection's share of it. Small responses
//! need none, so slow clients cannot block them. `stall` ends a response whose client stops reading.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use mettle_core::peer::{ByteBudget, BytePermit};
use mettle_core::platform::{Clock, timeout};
use tokio::sync::watch;
use tonic::Status;

use crate::api::Refusal;

/// A response of up to this size needs no reservation.
const SMALL_BYTES: usize = 64 << 10;

/// A response is in memory both decoded and encoded for a while.
const COPIES: usize = 2;

/// Time that a read waits for memory.
const WAIT_MAX: Duration = Duration::from_secs(10);

/// Interval at which a waiter outside the queue tries again.
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// A number of bytes, which its clones share.
#[derive(Clone)]
pub(super) struct Budget {
    bytes: ByteBudget,
    waiters: Arc<Waiters>,
}

#[derive(Default)]
struct Waiters {
    /// Held by the oldest waiter.
    front: tokio::sync::Mutex<()>,
    /// Notified of each new waiter. Every waiter holds a receiver.
    arrivals: watch::Sender<()>,
}

impl Budget {
    /// Sets a quarter aside for what no reservation covers: flow control windows, and the allocator's free memory.
    pub(super) fn total(bytes: usize) -> Budget {
        Budget::new(bytes - bytes / 4)
    }

    fn new(bytes: usize) -> Budget {
        Budget { bytes: ByteBudget::new(bytes), waiters: Arc::default() }
    }

    /// Returns a new budget for one connection.
    pub(super) fn share(&self) -> Budget {
        Budget::new(self.bytes.bytes_max() / 2)
    }

    pub(super) fn taken_bytes(&self) -> usize {
        self.bytes.taken_bytes()
    }

    pub(super) fn has_waiters(&self) -> bool {
        self.waiters.arrivals.receiver_count() > 0
    }

    /// Serves the oldest waiter, so that none starves, and the newest, so that it need not outwait a burst of stalled calls.
    async fn wait(&self, bytes: usize) -> BytePermit {
        if let Some(permit) = self.bytes.take(bytes) {
            return permit;
        }
        self.waiters.arrivals.send_replace(());
        let mut arrivals = self.waiters.arrivals.subscribe();
        let as_oldest = async {
            let _front = self.waiters.front.lock().await;
            self.bytes.wait(bytes).await
        };
        let as_newest = async {
            tokio::select! {
                biased;
                permit = self.bytes.wait(bytes) => Some(permit),
                _ = arrivals.changed() => None,
            }
        };
        tokio::select! {
            biased;
            permit = as_oldest => permit,
            Some(permit) = as_newest => permit,
        }
    }
}

/// The memory that one call holds.
pub(super) struct Reservation {
    pub(super) total: Budget,
    pub(super) share: Budget,
    held: Mutex<Held>,
}

#[derive(Default)]
struct Held {
    /// The size of the response that is provided for.
    bytes: usize,
    _permits: [Option<BytePermit>; 2],
}

impl Reservation {
    pub(super) fn new(total: Budget, share: Budget) -> Reservation {
        Reservation { total, share, held: Mutex::default() }
    }

    fn held(&self) -> MutexGuard<'_, Held> {
        self.held.lock().expect("lock poisoned")
    }

    pub(super) fn is_held(&self) -> bool {
        self.held().bytes > 0
    }

    pub(super) fn release(&self) {
        *self.held() = Held::default();
    }

    /// Provides for a response of `bytes` without waiting, and returns whether it fits. A response that is sent although
    /// it does not fit still gets a send timeout.
    pub(super) fn take(&self, bytes: usize) -> bool {
        if bytes <= SMALL_BYTES || bytes <= self.held().bytes {
            return true;
        }
        self.release();
        let permits =
            [&self.share, &self.total].map(|it| it.bytes.take(bytes.saturating_mul(COPIES)));
        let fits = permits.iter().all(Option::is_some);
        *self.held() = Held { bytes, _permits: permits };
        fits
    }

    /// Waits until a response of `bytes` fits. One that exceeds the budget takes all of it.
    pub(super) async fn wait(&self, bytes: usize) {
        self.release();
        let share = self.share.wait(bytes.saturating_mul(COPIES)).await;
        let total = self.total.wait(bytes.saturating_mul(COPIES)).await;
        *self.held() = Held { bytes, _permits: [Some(share), Some(total)] };
    }

    /// Like [`Reservation::wait`], for a future that may stop being polled. In the queue, it would be given memory that
    /// no timeout reclaims.
    pub(super) async fn wait_unqueued(&self, clock: &dyn Clock, bytes: usize) {
        while !self.take(bytes) {
            self.release();
            let has_share = self.share.bytes.take(bytes.saturating_mul(COPIES)).is_some();
            let exhausted = if has_share { &self.total } else { &self.share };
            let _waiting = exhausted.waiters.arrivals.subscribe();
            clock.sleep(RETRY_DELAY).await;
        }
    }

    /// Waits for a limited time, before a read is made or repeated. Leaves room for its result to grow meanwhile.
    pub(super) async fn wait_to_read(&self, clock: &dyn Clock, bytes: usize) -> Result<(), Status> {
        let waited = timeout(clock, WAIT_MAX, self.wait(bytes + bytes / 16)).await;
        waited.map_err(|_| Refusal::TooManyRequests.into())
    }
}
