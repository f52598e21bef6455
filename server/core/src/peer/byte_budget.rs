//! A byte budget that limits how many proposal bytes a leader accepts ahead of the applied index.
//!
//! A forwarded proposal waits for a permit before it reaches the event loop. Proposals have their own connection, so
//! backpressure reaches the forwarding peer, which rejects client requests once its own queue is full.
//!
//! The same type also limits the memory held by responses to clients.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A semaphore over a fixed number of bytes. Clones share the budget.
#[derive(Clone, Debug)]
pub struct ByteBudget {
    left: Arc<Semaphore>,
    bytes_max: u32,
}

/// A permit for some bytes of a [`ByteBudget`]. Dropping it releases them.
#[derive(Debug)]
pub struct BytePermit(OwnedSemaphorePermit);

impl BytePermit {
    /// Returns the number of bytes held.
    pub fn bytes(&self) -> usize {
        self.0.num_permits()
    }

    /// Moves bytes from `other` until this permit holds `bytes_max`, and releases the rest. Both must share a budget.
    pub fn fill_from(&mut self, mut other: BytePermit, bytes_max: usize) {
        let missing = bytes_max.saturating_sub(self.bytes()).min(other.bytes());
        self.0.merge(other.0.split(missing).expect("`missing` is at most the size of `other`"));
    }

    /// Releases any bytes held beyond `bytes_max`.
    pub(crate) fn shrink_to(&mut self, bytes_max: usize) {
        drop(self.0.split(self.bytes().saturating_sub(bytes_max)));
    }
}

impl ByteBudget {
    /// Creates a budget with all `bytes_max` bytes available.
    pub fn new(bytes_max: usize) -> ByteBudget {
        let bytes_max = u32::try_from(bytes_max).unwrap_or(u32::MAX).max(1);
        ByteBudget { left: Arc::new(Semaphore::new(bytes_max as usize)), bytes_max }
    }

    /// Acquires a permit for `bytes` without waiting, or returns `None`.
    pub fn take(&self, bytes: usize) -> Option<BytePermit> {
        self.left.clone().try_acquire_many_owned(self.of(bytes)).ok().map(BytePermit)
    }

    /// Acquires a permit for `bytes`, waiting until they are available.
    pub async fn wait(&self, bytes: usize) -> BytePermit {
        let share = self.left.clone().acquire_many_owned(self.of(bytes)).await;
        BytePermit(share.expect("the semaphore is never closed"))
    }

    /// Returns the total budget in bytes.
    pub fn bytes_max(&self) -> usize {
        self.bytes_max as usize
    }

    /// Returns the number of bytes currently held by permits.
    pub fn taken_bytes(&self) -> usize {
        self.bytes_max().saturating_sub(self.left.available_permits())
    }

    /// Returns a permit for zero bytes.
    pub fn nothing(&self) -> BytePermit {
        BytePermit(
            self.left
                .clone()
                .try_acquire_many_owned(0)
                .expect("acquiring zero permits always succeeds"),
        )
    }

    /// Acquires all available bytes. Returns `None` if it loses a race with another caller.
    pub fn rest(&self) -> Option<BytePermit> {
        let free = u32::try_from(self.left.available_permits()).unwrap_or(u32::MAX);
        self.left.clone().try_acquire_many_owned(free).ok().map(BytePermit)
    }

    /// Clamps a request to the total budget, so that an oversized request can still be granted.
    fn of(&self, bytes: usize) -> u32 {
        u32::try_from(bytes).unwrap_or(u32::MAX).min(self.bytes_max)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn dropped_permits_are_released() {
        let allowance = ByteBudget::new(10);
        let large = allowance.take(1000).expect("the whole budget is available");
        assert!(allowance.take(1).is_none());
        assert!(allowance.wait(1).now_or_never().is_none());
        assert_eq!(allowance.taken_bytes(), 10);
        drop(large);
        assert_eq!(allowance.taken_bytes(), 0);
        let _small = allowance.wait(4).now_or_never().expect("the budget has enough bytes left");
        assert!(allowance.take(7).is_none());
        assert!(allowance.take(6).is_some());
    }
}
