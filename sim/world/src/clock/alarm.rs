//! An exact timer on simulated time that registers once per deadline and wakes nothing after it is dropped.
//!
//! madsim's own timer sleeps at least 1 ms and registers again on every poll. This one avoids the minimum by calling
//! `reset`, and keeps a single registration. A deadline that is extended, as idle timeouts are, reuses the existing
//! registration.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use madsim::time::TimeHandle;

use super::Slot;

/// A reusable timer with at most one pending registration.
#[derive(Debug, Default)]
pub(crate) struct Alarm {
    armed: Option<(Arc<Slot>, u64)>,
}

impl Alarm {
    /// Returns `Ready` once the time is `at_ns` or later. Otherwise schedules a wakeup at `at_ns` or earlier.
    ///
    /// Also returns the waker slot if this call created a new one.
    pub(crate) fn poll(
        &mut self,
        time: &TimeHandle,
        at_ns: u64,
        cx: &Context<'_>,
    ) -> (Poll<()>, Option<&Arc<Slot>>) {
        let now_ns = time.elapsed().as_nanos() as u64;
        if now_ns >= at_ns {
            return (Poll::Ready(()), None);
        }
        // A registration fires only once, and one for the current instant may have fired already.
        if let Some((slot, armed_ns)) = &self.armed
            && now_ns < *armed_ns
            && *armed_ns <= at_ns
        {
            slot.set(Some(cx.waker()));
            return (Poll::Pending, None);
        }
        self.disarm();
        let slot = Arc::new(Slot::default());
        slot.set(Some(cx.waker()));
        ring(time, at_ns, &Waker::from(Arc::clone(&slot)));
        let (slot, _) = self.armed.insert((slot, at_ns));
        (Poll::Pending, Some(slot))
    }

    /// Cancels the pending wakeup, if any.
    pub(crate) fn disarm(&mut self) {
        if let Some((slot, _)) = self.armed.take() {
            slot.set(None);
        }
    }
}

impl Drop for Alarm {
    fn drop(&mut self) {
        self.disarm();
    }
}

/// Wakes `waker` at simulated time `at_ns`, or immediately if that time has passed.
pub(crate) fn ring(time: &TimeHandle, at_ns: u64, waker: &Waker) {
    let ahead_ns = at_ns.saturating_sub(time.elapsed().as_nanos() as u64);
    let deadline = time.now_instant() + Duration::from_nanos(ahead_ns);
    let mut sleep = time.sleep_until(deadline);
    Pin::new(&mut sleep).reset(deadline);
    if Pin::new(&mut sleep).poll(&mut Context::from_waker(waker)).is_ready() {
        waker.wake_by_ref();
    }
}

/// Sleeps until simulated time `at_ns`, unaffected by any host's clock faults.
pub async fn until(time: &TimeHandle, at_ns: u64) {
    let mut alarm = Alarm::default();
    std::future::poll_fn(|cx| alarm.poll(time, at_ns, cx).0).await;
}

#[cfg(test)]
mod tests {
    use madsim::runtime::Runtime;

    use super::*;

    #[test]
    fn a_registration_of_this_instant_is_not_relied_on() {
        let runtime = Runtime::with_seed_and_config(1, madsim::Config::default());
        runtime.block_on(async {
            let time = TimeHandle::current();
            let now_ns = time.elapsed().as_nanos() as u64;
            let cx = &Context::from_waker(Waker::noop());
            for (armed_ns, is_new) in [(now_ns, true), (now_ns + 1, false), (now_ns + 9, true)] {
                let mut alarm = Alarm { armed: Some((Arc::default(), armed_ns)) };
                let (poll, slot) = alarm.poll(&time, now_ns + 8, cx);
                assert_eq!((poll.is_pending(), slot.is_some()), (true, is_new), "{armed_ns}");
            }
        });
    }
}
