//! The proxy's Watch service.
//!
//! A stream is served wholly from the cache (`cached`) or wholly by the cluster (`forwarded`), because a progress
//! notification speaks for all watchers of its stream. It starts in the cache. At the first request or event that the
//! cache cannot serve, all its watchers move to the cluster, without a gap and unnoticed by the client.

mod cached;
mod forwarded;

use std::pin::Pin;
use std::sync::Arc;

use futures_util::stream::{self, Stream, StreamExt as _, TryStreamExt as _};
use mettle_api::etcdserverpb::{self as pb, watch_server};
use tonic::{Request, Response, Status, Streaming};

use super::state::State;
use cached::{CachedStream, Step};

type Responses = Pin<Box<dyn Stream<Item = Result<pb::WatchResponse, Status>> + Send>>;

pub(super) struct Watch(pub(super) Arc<State>);

#[tonic::async_trait]
impl watch_server::Watch for Watch {
    type WatchStream = Responses;

    async fn watch(
        &self,
        request: Request<Streaming<pb::WatchRequest>>,
    ) -> Result<Response<Responses>, Status> {
        let (metadata, _, requests) = request.into_parts();
        let start =
            Phase::Cached(Box::new(CachedStream::new(Arc::clone(&self.0), metadata, requests)));
        Ok(Response::new(Box::pin(stream::try_unfold(start, Phase::next))))
    }
}

enum Phase {
    Cached(Box<CachedStream>),
    Forwarded(Responses),
}

impl Phase {
    async fn next(self) -> Result<Option<(pb::WatchResponse, Phase)>, Status> {
        let mut responses = match self {
            Phase::Forwarded(responses) => responses,
            Phase::Cached(mut stream) => match stream.next().await? {
                Step::Respond(response) => return Ok(Some((response, Phase::Cached(stream)))),
                Step::Move => Box::pin(forwarded::open(stream.into_handover())).await?.boxed(),
            },
        };
        let response = responses.try_next().await?;
        let response =
            response.ok_or_else(|| Status::unavailable("the cluster ended the watch stream"))?;
        Ok(Some((response, Phase::Forwarded(responses))))
    }
}
