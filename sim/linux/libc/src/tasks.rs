//! The executor for the harness's tasks. They all run on one simulated thread, in the order in which they were spawned.
//!
//! There are few tasks and they run rarely, so the executor needs no wakers: it polls all of them whenever one may be
//! able to continue.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use crate::backend::{self, now_ns, scheduler};
use crate::raw;

type Task = Pin<Box<dyn Future<Output = ()>>>;

thread_local! {
    static SPAWNED: RefCell<Vec<Task>> = const { RefCell::new(Vec::new()) };
    /// The earliest deadline of the tasks that were polled in this round (ns).
    static NEXT_NS: Cell<u64> = const { Cell::new(u64::MAX) };
    /// Whether a task continued in this round, which may have fulfilled another's condition.
    static HAS_PROGRESSED: Cell<bool> = const { Cell::new(false) };
}

struct HarnessWaker;

impl Wake for HarnessWaker {
    fn wake(self: Arc<Self>) {
        scheduler::wake_harness();
    }
}

pub(crate) fn spawn(task: impl Future<Output = ()> + 'static) {
    SPAWNED.with_borrow_mut(|spawned| spawned.push(Box::pin(task)));
    HAS_PROGRESSED.set(true);
}

/// Waits until `is_done` or `deadline_ns`, and returns whether it was the former.
pub(crate) async fn wait(deadline_ns: u64, mut is_done: impl FnMut(&Waker) -> bool) -> bool {
    let is_done = poll_fn(|context| match is_done(context.waker()) {
        false if now_ns() < deadline_ns => {
            NEXT_NS.set(NEXT_NS.get().min(deadline_ns));
            Poll::Pending
        }
        is_done => Poll::Ready(is_done),
    })
    .await;
    HAS_PROGRESSED.set(true);
    is_done
}

/// Runs `main` and the tasks that it spawns, until `main` returns.
pub(crate) fn run(main: impl Future<Output = ()>) {
    let (mut main, mut tasks) = (pin!(main), Vec::<Task>::new());
    let waker = Waker::from(Arc::new(HarnessWaker));
    let mut context = Context::from_waker(&waker);
    loop {
        NEXT_NS.set(u64::MAX);
        HAS_PROGRESSED.set(false);
        tasks.append(&mut SPAWNED.take());
        tasks.retain_mut(|task| task.as_mut().poll(&mut context).is_pending());
        if main.as_mut().poll(&mut context).is_ready() {
            return;
        }
        if !HAS_PROGRESSED.get() {
            assert!(NEXT_NS.get() < u64::MAX, "no task of the harness has a deadline");
            let me = raw::simulated().expect("the harness is a simulated thread");
            raw::forwarding(|| scheduler::idle_until(&mut backend::enter(me), NEXT_NS.get()));
        }
    }
}
