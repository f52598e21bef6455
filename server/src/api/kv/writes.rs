//! Proposes writes so that their responses stay within the response budget.

use http::Extensions;
use mettle_core::command::{
    DeleteRangeResponse, KeyValue, Proposable, PutResponse, ResponseOp, TxnRequest, TxnResponse,
};
use tonic::Status;

use super::Kv;
use super::reads::extensions;
use crate::api::Refusal;
use crate::api::access::Permit;
use crate::api::response::read;
use crate::api::response_budget::{ResponsePermit, check_size, small_bytes};

/// A response that may carry values.
pub(super) trait Values {
    /// Returns their size in bytes.
    fn bytes(&self) -> usize;
}

impl Values for [KeyValue] {
    fn bytes(&self) -> usize {
        self.iter().map(|kv| kv.key.len() + kv.value.len()).sum()
    }
}

impl Values for PutResponse {
    fn bytes(&self) -> usize {
        self.prev_kv.as_slice().bytes()
    }
}

impl Values for DeleteRangeResponse {
    fn bytes(&self) -> usize {
        self.prev_kvs.bytes()
    }
}

impl Values for TxnResponse {
    fn bytes(&self) -> usize {
        let bytes = |op: &ResponseOp| match op {
            ResponseOp::Range(range) => range.kvs.bytes(),
            ResponseOp::Put(put) => put.bytes(),
            ResponseOp::DeleteRange(delete) => delete.bytes(),
            ResponseOp::Txn(nested) => nested.bytes(),
        };
        self.responses.iter().map(bytes).sum()
    }
}

impl Kv {
    /// Waits for the memory of a response with whole ranges, or refuses the write while it has had no effect.
    pub(super) async fn reserve(&self, txn: TxnRequest) -> Result<Option<ResponsePermit>, Status> {
        let bytes = read(&self.node, move |store| store.weigh_txn(&txn).map(Ok)).await?;
        if bytes <= small_bytes(&self.node) {
            return Ok(None);
        }
        check_size(bytes)?;
        Ok(Some(ResponsePermit::wait(&self.node, bytes).await?))
    }

    /// Proposes a write. Also returns the extensions of its response, which hold `room` or a new permit.
    pub(super) async fn write<R: Proposable<Answer: Values>>(
        &self,
        permit: &Permit<'_>,
        request: R,
        mut room: Option<ResponsePermit>,
    ) -> Result<(R::Answer, Extensions), Refusal> {
        let answer = permit.propose(request).await?;
        let bytes = answer.bytes() as u64;
        if room.is_none() && bytes > small_bytes(&self.node) {
            // The write has taken effect, so the error must leave its outcome open.
            let waited = Box::pin(ResponsePermit::wait(&self.node, bytes)).await;
            room = Some(waited.map_err(|_| Refusal::Timeout)?);
        }
        Ok((answer, extensions(room)))
    }
}
