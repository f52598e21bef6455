//! The gRPC health service. A member is serving while it knows a leader and keeps up with the log.

use std::pin::Pin;

use futures_util::stream;
use mettle_api::health::health_check_response::ServingStatus;
use mettle_api::health::{
    HealthCheckRequest, HealthCheckResponse, HealthListRequest, HealthListResponse, health_server,
};
use mettle_core::node::Handle;
use tokio::sync::watch::Receiver;
use tokio_stream::{Stream, StreamExt as _};
use tonic::{Request, Response, Status};

use super::{Refusal, SERVICES};
use crate::planted;

/// The Health service of a member.
pub(super) struct Health {
    node: Handle,
}

impl Health {
    pub(super) fn new(node: Handle) -> Self {
        Health { node }
    }

    fn current(&self, service: &str) -> HealthCheckResponse {
        if !is_offered(&self.node, service) {
            return response(false);
        }
        // `serves` is only updated on ticks and may be stale, so check the leader too.
        let status = self.node.status();
        let (_, leader) = status.told();
        let leader = if planted!("healthy_without_leader") { status.leader } else { leader };
        let serves = *self.node.serves().borrow() && leader != 0;
        let serves = if planted!("always_healthy") { true } else { serves };
        response(serves)
    }
}

/// Returns whether the requested service exists. The empty name means the whole server; all share one status.
fn known(request: &HealthCheckRequest) -> bool {
    request.service.is_empty() || SERVICES.contains(&request.service.as_str())
}

/// Returns whether a member of this kind serves `service` at all.
fn is_offered(node: &Handle, service: &str) -> bool {
    let name = service.rsplit('.').next().unwrap_or_default();
    node.config().kind().rules().serves_keys
        || !["KV", "Watch", "Lease", "Lock", "Election"].contains(&name)
}

fn response(serves: bool) -> HealthCheckResponse {
    let status = if serves { ServingStatus::Serving } else { ServingStatus::NotServing };
    HealthCheckResponse { status: status.into() }
}

/// Waits for the serving status to change and returns the new value, or `None` if the member has stopped.
async fn next_status(serves: &mut Receiver<bool>) -> Option<bool> {
    serves.changed().await.ok()?;
    // Planted bug: never reports `NOT_SERVING`.
    if planted!("health_watch_misses_failure") {
        while !*serves.borrow() {
            serves.changed().await.ok()?;
        }
    }
    Some(*serves.borrow_and_update())
}

#[tonic::async_trait]
impl health_server::Health for Health {
    type WatchStream = Pin<Box<dyn Stream<Item = Result<HealthCheckResponse, Status>> + Send>>;

    async fn check(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        if !known(request.get_ref()) {
            return Err(Refusal::UnknownService.into());
        }
        Ok(Response::new(self.current(&request.get_ref().service)))
    }

    async fn list(
        &self,
        _: Request<HealthListRequest>,
    ) -> Result<Response<HealthListResponse>, Status> {
        let mut list = HealthListResponse::default();
        for service in SERVICES.into_iter().chain([""]) {
            list.statuses.insert(service.to_owned(), self.current(service));
        }
        Ok(Response::new(list))
    }

    /// Streams the current status and then every change.
    async fn watch(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        if !known(request.get_ref()) {
            let status = ServingStatus::ServiceUnknown.into();
            let now = stream::once(async move { Ok(HealthCheckResponse { status }) });
            return Ok(Response::new(Box::pin(now.chain(stream::pending()))));
        }
        if !is_offered(&self.node, &request.get_ref().service) {
            let now = stream::once(async { Ok(response(false)) });
            return Ok(Response::new(Box::pin(now.chain(stream::pending()))));
        }
        let mut serves = self.node.serves();
        serves.mark_changed();
        let told = stream::unfold(serves, async |mut serves| {
            let now = next_status(&mut serves).await?;
            Some((Ok(response(now)), serves))
        });
        Ok(Response::new(Box::pin(told)))
    }
}
