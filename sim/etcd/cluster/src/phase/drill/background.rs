//! The calls and streams that go on while a drill takes its steps.

use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::watch_request::RequestUnion;
use mettle_world::member::Member;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::task::JoinHandle;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Status, Streaming};

use super::Drill;
use crate::client::{NO_DEADLINE, Rpc};

/// The key and the end of the range of all keys.
pub(super) const ALL: Bytes = Bytes::from_static(b"\0");

/// What a task has learned so far.
pub(super) struct Notes<T>(Arc<Mutex<T>>);

impl<T> Notes<T> {
    pub(super) fn get(&self) -> MutexGuard<'_, T> {
        self.0.lock().expect("no holder panics")
    }
}

/// A task and its notes. Dropping it cancels the task.
pub(super) struct Background<T> {
    pub(super) notes: Notes<T>,
    task: JoinHandle<()>,
}

impl<T: Default> Background<T> {
    pub(super) fn start<F>(work: impl FnOnce(Notes<T>) -> F) -> Background<T>
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let notes = Arc::<Mutex<T>>::default();
        Background { task: tokio::spawn(work(Notes(notes.clone()))), notes: Notes(notes) }
    }
}

impl<T> Drop for Background<T> {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// A call, with its result once it has one.
pub(super) type Call<T> = Background<Option<Result<T, Status>>>;

/// The messages of a stream, and why it has ended, if it has.
pub(super) type Listener<T> = Background<(Vec<T>, Option<Status>)>;

pub(super) fn listen<T: Send + 'static>(
    opening: impl Future<Output = Result<Streaming<T>, Status>> + Send + 'static,
) -> Listener<T> {
    Listener::start(|notes| async move {
        let read = async {
            let mut stream = opening.await?;
            while let Some(message) = stream.message().await? {
                notes.get().0.push(message);
            }
            Ok(Status::ok("the stream has ended"))
        };
        let end = read.await.unwrap_or_else(|status: Status| status);
        notes.get().1 = Some(end);
    })
}

/// Asks for a watcher of one key, or with [`ALL`] of every key.
pub(super) fn create(watch_id: i64, key: Bytes, start_revision: i64) -> pb::WatchRequest {
    let range_end = if key == ALL { ALL } else { Bytes::new() };
    let create =
        pb::WatchCreateRequest { key, range_end, start_revision, watch_id, ..Default::default() };
    pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }
}

impl Drill {
    fn send<R: Rpc + 'static>(
        &self,
        at: Member,
        request: R,
    ) -> impl Future<Output = Result<R::Response, Status>> + use<R> {
        let client = self.operator.client.beside();
        async move { client.rpc(at, request, NO_DEADLINE).await }
    }

    pub(super) fn begin<R: Rpc + 'static>(&self, at: Member, request: R) -> Call<R::Response> {
        let call = self.send(at, request);
        Call::start(|notes| async move {
            let result = call.await;
            *notes.get() = Some(result);
        })
    }

    pub(super) fn open<T: Send + 'static>(
        &self,
        at: Member,
        request: impl Rpc<Response = Streaming<T>> + 'static,
    ) -> Listener<T> {
        listen(self.send(at, request))
    }

    /// Opens a watch stream, which stays open without its sender too.
    pub(super) fn watch(
        &self,
        at: Member,
        first: pb::WatchRequest,
    ) -> (UnboundedSender<pb::WatchRequest>, Listener<pb::WatchResponse>) {
        let (requests, receiver) = unbounded_channel();
        requests.send(first).expect("the receiver exists");
        (requests, self.open(at, UnboundedReceiverStream::new(receiver)))
    }
}
