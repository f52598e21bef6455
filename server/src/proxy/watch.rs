//! The proxy's Watch service.
//!
//! A stream is served wholly from the cache (`cached`) or wholly by the cluster (`forwarded`), because a progress
//! notification speaks for all watchers of its stream. It moves to the cluster at the first request or event that the
//! cache cannot serve, and returns once the cache can serve all its watchers. Everything that the client can observe is
//! in the `session`, which outlasts the moves.

mod cached;
mod forwarded;
mod session;

use std::pin::Pin;

use futures_util::stream::{self, Stream};
use mettle_api::etcdserverpb::{self as pb, watch_server};
use prost::Message as _;
use tonic::{Request, Response, Status, Streaming};

use super::caller::Caller;
use cached::Cached;
use forwarded::Forwarded;
use session::{Cursors, Session};

type Responses = Pin<Box<dyn Stream<Item = Result<pb::WatchResponse, Status>> + Send>>;

pub(super) struct Watch;

#[tonic::async_trait]
impl watch_server::Watch for Watch {
    type WatchStream = Responses;

    async fn watch(
        &self,
        request: Request<Streaming<pb::WatchRequest>>,
    ) -> Result<Response<Responses>, Status> {
        let session = Session::new(Caller::of(request.extensions()), request.into_inner());
        let source = Source::Cache(Box::new(Cached::new(&session, Cursors::new())));
        let start = Box::new(WatchStream { session, source });
        Ok(Response::new(Box::pin(stream::try_unfold(start, WatchStream::next))))
    }
}

struct WatchStream {
    session: Session,
    source: Source,
}

enum Source {
    Cache(Box<Cached>),
    Cluster(Box<Forwarded>),
}

impl WatchStream {
    async fn next(mut self: Box<Self>) -> Result<Option<(pb::WatchResponse, Box<Self>)>, Status> {
        // The client has taken the previous response.
        self.session.caller.memory.release();
        loop {
            let Some(response) = self.session.outbox.pop_front() else {
                // Boxed, so that it does not enlarge the future of each response.
                Box::pin(self.step()).await?;
                continue;
            };
            let (memory, bytes) = (&self.session.caller.memory, response.encoded_len());
            if !memory.take(bytes) {
                Box::pin(memory.wait(bytes)).await;
            }
            return Ok(Some((response, self)));
        }
    }

    async fn step(&mut self) -> Result<(), Status> {
        let WatchStream { session, source } = self;
        match source {
            Source::Cache(cached) if cached.must_move => {
                *source = Source::Cluster(Box::new(Box::pin(Forwarded::open(session)).await?));
            }
            Source::Cache(cached) => cached.step(session).await?,
            Source::Cluster(forwarded) => {
                if let Some(cursors) = forwarded.step(session).await? {
                    *source = Source::Cache(Box::new(Cached::new(session, cursors)));
                }
            }
        }
        Ok(())
    }
}
