//! Runs a connection and all its calls in a single task.
//!
//! By default hyper spawns a task per call. Those tasks contend for the connection's lock and migrate between cores,
//! and the first response of a batch is written alone. Here all ready calls run first, and their responses go out in
//! one write.

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker};

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use futures_util::task::AtomicWaker;

use crate::BoxFuture;

/// Maximum rounds before the task yields. A round polls the connection and then its calls.
const ROUNDS_MAX: usize = 3;

/// Bits of [`Due::bits`]: the connection was woken; a call was woken; the task is running and will see both bits.
const CONNECTION: u8 = 1;
const CALLS: u8 = 2;
const RUNNING: u8 = 4;

/// Returns whether the task has any of tokio's cooperative scheduling (coop) budget left. Without it, sockets, channels
/// and timers return `Pending`.
fn has_budget() -> bool {
    #[cfg(not(madsim))]
    return tokio::task::coop::has_budget_remaining();
    #[cfg(madsim)]
    true
}

/// A call that yields once the coop budget is spent. This ends the round, instead of polling every ready call in vain.
struct Call(BoxFuture<'static, ()>);

impl Future for Call {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        if has_budget() {
            return self.0.as_mut().poll(cx);
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    }
}

/// hyper's executor for one connection. It queues new calls instead of spawning tasks.
#[derive(Clone, Default)]
pub(super) struct CallQueue(Arc<Mutex<Vec<Call>>>);

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for CallQueue {
    fn execute(&self, call: F) {
        self.0.lock().expect("lock poisoned").push(Call(Box::pin(call)));
    }
}

/// The calls of one connection.
#[derive(Default)]
pub(super) struct Calls {
    arrived: CallQueue,
    running: FuturesUnordered<Call>,
}

impl Calls {
    pub(super) fn executor(&self) -> CallQueue {
        self.arrived.clone()
    }

    /// Runs the connection and the calls, until the connection ends.
    pub(super) fn run_with<F: Future + Unpin>(
        &mut self,
        mut connection: F,
    ) -> impl Future<Output = F::Output> {
        let due = Arc::new(Due { bits: (CONNECTION | CALLS).into(), task: AtomicWaker::new() });
        let [of_connection, of_calls] =
            [CONNECTION, CALLS].map(|bit| Waker::from(Arc::new(Part { due: due.clone(), bit })));
        poll_fn(move |cx| {
            due.task.register(cx.waker());
            due.bits.fetch_or(RUNNING, Ordering::AcqRel);
            for _ in (0..ROUNDS_MAX).take_while(|_| has_budget()) {
                let mut has_new = false;
                if due.take(CONNECTION) {
                    let polled =
                        Pin::new(&mut connection).poll(&mut Context::from_waker(&of_connection));
                    has_new = self.take_arrived();
                    if polled.is_ready() {
                        return polled;
                    }
                }
                if due.take(CALLS) || has_new {
                    self.run_ready(&due, &mut Context::from_waker(&of_calls));
                }
            }
            if due.bits.fetch_and(!RUNNING, Ordering::AcqRel) != RUNNING {
                cx.waker().wake_by_ref();
            }
            Poll::Pending
        })
    }

    /// Polls the ready calls. h2 wakes a stream for each message sent, and `FuturesUnordered` yields after two
    /// self-wakes. So polling is repeated until every call could have woken itself once.
    fn run_ready(&mut self, due: &Due, cx: &mut Context<'_>) {
        for pauses_left in (0..=self.running.len() / 2).rev() {
            while self.running.poll_next_unpin(cx) == Poll::Ready(Some(())) {}
            if pauses_left == 0 || !has_budget() || !due.take(CALLS) {
                return;
            }
        }
    }

    fn take_arrived(&mut self) -> bool {
        let before = self.running.len();
        self.running.extend(self.arrived.0.lock().expect("lock poisoned").drain(..));
        self.running.len() > before
    }

    /// Runs the remaining calls after the connection has closed. They read their buffered input and then see the close.
    pub(super) async fn finish(mut self) {
        while self.running.next().await.is_some() {}
    }
}

/// Tracks which parts of the task (the connection or its calls) were woken.
struct Due {
    bits: AtomicU8,
    task: AtomicWaker,
}

impl Due {
    fn take(&self, bit: u8) -> bool {
        self.bits.fetch_and(!bit, Ordering::AcqRel) & bit != 0
    }
}

/// The waker for one part of the task. If the task is running, it only sets a bit, to avoid unparking a thread.
struct Part {
    due: Arc<Due>,
    bit: u8,
}

impl Wake for Part {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if self.due.bits.fetch_or(self.bit, Ordering::AcqRel) == 0 {
            self.due.task.wake();
        }
    }
}

#[cfg(test)]
#[cfg(not(madsim))]
mod tests {
    use std::future::pending;
    use std::pin::pin;

    use hyper::rt::Executor as _;
    use tokio::sync::{mpsc, oneshot};

    use super::*;

    #[tokio::test]
    async fn ready_responses_are_batched() {
        let mut calls = Calls::default();
        let (executor, (answer, mut answers)) = (calls.executor(), mpsc::unbounded_channel());
        let connection = pin!(async move {
            let mut batch = Vec::new();
            for _ in 0..10 {
                let (answer, (reply, applied)) = (answer.clone(), oneshot::channel::<()>());
                executor.execute(async move { answer.send(applied.await).unwrap() });
                batch.push(reply);
            }
            tokio::spawn(async move { drop(batch) });
            answers.recv_many(&mut Vec::new(), 100).await
        });
        assert_eq!(calls.run_with(connection).await, 10);
    }

    #[tokio::test]
    async fn messages_of_streams_that_wake_themselves_leave_together() {
        let (mut calls, (message, mut messages)) = (Calls::default(), mpsc::unbounded_channel());
        for _ in 0..10 {
            let mut message = Some(message.clone());
            calls.executor().execute(poll_fn(move |cx| {
                if let Some(message) = message.take() {
                    message.send(()).unwrap();
                    cx.waker().wake_by_ref();
                }
                Poll::Pending
            }));
        }
        assert_eq!(calls.run_with(pin!(messages.recv_many(&mut Vec::new(), 100))).await, 10);
    }

    #[tokio::test]
    async fn a_busy_call_holds_up_neither_its_connection_nor_another_task() {
        let mut calls = Calls::default();
        calls.executor().execute(poll_fn(|cx| {
            cx.waker().wake_by_ref();
            Poll::Pending
        }));
        assert_eq!(calls.run_with(pin!(tokio::spawn(async { 7 }))).await.unwrap(), 7);
    }

    #[tokio::test]
    async fn thousands_of_ready_calls_are_each_polled_once() {
        let (mut calls, (asked, mut asks)) = (Calls::default(), mpsc::unbounded_channel());
        for _ in 0..5000 {
            let (asked, (_, mut ready)) = (asked.clone(), oneshot::channel::<()>());
            calls.executor().execute(poll_fn(move |cx| {
                asked.send(()).unwrap();
                Pin::new(&mut ready).poll(cx).map(drop)
            }));
        }
        drop(asked);
        let mut all = Vec::new();
        calls.run_with(pin!(async { while asks.recv_many(&mut all, 5000).await > 0 {} })).await;
        assert_eq!(all.len(), 5000);
    }

    #[tokio::test]
    async fn a_call_that_comes_with_the_end_still_runs() {
        let mut calls = Calls::default();
        let (executor, (ran, mut has_run)) = (calls.executor(), oneshot::channel());
        let call = async move { ran.send(()).unwrap() };
        calls.run_with(pin!(async move { executor.execute(call) })).await;
        calls.finish().await;
        assert!(has_run.try_recv().is_ok());
    }

    #[tokio::test]
    async fn a_call_goes_on_when_its_connection_is_run_again() {
        let mut calls = Calls::default();
        let ((reply, applied), (answer, answered)) = (oneshot::channel(), oneshot::channel());
        calls.executor().execute(async move { answer.send(applied.await.unwrap()).unwrap() });
        assert!(futures_util::poll!(pin!(calls.run_with(pin!(pending::<()>())))).is_pending());
        reply.send(7).unwrap();
        assert_eq!(calls.run_with(pin!(answered)).await, Ok(7));
    }
}
