//! The Lock service.

use mettle_api::Call;
use mettle_api::v3lockpb::{self as pb, lock_server};
use mettle_core::command::DeleteRangeRequest;
use tonic::{Request, Response, Status};

use super::queue::{Contender, single};
use super::{Concurrency, QueueError};
use crate::api::Refusal;
use crate::api::access::{Credentials, authorize, open};
use crate::api::response::header;

impl Concurrency {
    /// Deletes the key, whichever client holds it, and returns the revision.
    async fn release(
        &self,
        credentials: Credentials,
        request: pb::UnlockRequest,
    ) -> Result<i64, QueueError> {
        if request.key.is_empty() {
            return Err(Refusal::EmptyKey.into());
        }
        self.check_size(request.key.len())?;
        let permit = authorize(&self.node, &credentials, Call::Unlock(&request)).await?;
        let delete = DeleteRangeRequest { range: single(request.key), prev_kv: false };
        Ok(permit.propose(delete).await?.revision)
    }
}

#[tonic::async_trait]
impl lock_server::Lock for Concurrency {
    async fn lock(
        &self,
        request: Request<pb::LockRequest>,
    ) -> Result<Response<pb::LockResponse>, Status> {
        let (credentials, request) = open(request);
        let held = self.acquire(credentials, Contender::Lock(request)).await?;
        let header = Some(header(&self.node, held.revision));
        Ok(Response::new(pb::LockResponse { header, key: held.key.key }))
    }

    async fn unlock(
        &self,
        request: Request<pb::UnlockRequest>,
    ) -> Result<Response<pb::UnlockResponse>, Status> {
        let (credentials, request) = open(request);
        let header = Some(header(&self.node, self.release(credentials, request).await?));
        Ok(Response::new(pb::UnlockResponse { header }))
    }
}
