//! Reads a range with `RangeStream` and assembles the chunks into one `Range` response.

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_checker::history::{RangeRequest, Request, SortOrder, SortTarget};
use tonic::{Code, Response, Status};

use super::{Client, Converted, timed};
use crate::excuse::overtaken_stream;
use crate::generator::RangeRpc;

const FORM: &str = "RangeStream";

impl Client {
    /// Returns the RPC for the history's next request, if there is a choice. Every second such range is streamed.
    pub(crate) fn next_rpc(&self, request: &Request) -> Option<RangeRpc> {
        matches!(request, Request::Range(range) if self.can_stream(range)).then(|| {
            let is_even = self.recorder.next_id().is_multiple_of(2);
            if is_even { RangeRpc::RangeStream } else { RangeRpc::Range }
        })
    }

    /// Returns whether to try `RangeStream`, which needs key order and no revision filters.
    fn can_stream(&self, request: &RangeRequest) -> bool {
        let bounds = [
            request.min_mod_revision,
            request.max_mod_revision,
            request.min_create_revision,
            request.max_create_revision,
        ];
        let is_supported = if self.has_edge_cases {
            let is_in_key_order =
                request.sort_target == SortTarget::Key && request.sort_order != SortOrder::Descend;
            // Most reads of one key still take the path that real clients use.
            let is_wanted = !request.range_end.is_empty() || request.revision != 0;
            is_in_key_order && is_wanted && !self.transport.is_json()
        } else {
            request.sort_order == SortOrder::None && !request.range_end.is_empty()
        };
        is_supported && bounds == [0; 4]
    }

    /// Reads all chunks for the record `id`.
    pub(super) async fn stream_range(
        &self,
        kv: &mut KvClient<Converted>,
        id: u64,
        request: pb::RangeRequest,
        deadline_ns: u64,
    ) -> Result<Response<pb::RangeResponse>, Status> {
        self.recorder.wire_forms(|it| it.add_record(FORM, id));
        let gathering = async {
            let mut pieces = kv.range_stream(timed(request.clone(), deadline_ns)).await?;
            let mut whole = pb::RangeResponse::default();
            while let Some(piece) = pieces.get_mut().message().await? {
                let piece = piece.range_response.unwrap_or_default();
                whole.kvs.extend(piece.kvs);
                (whole.header, whole.more, whole.count) = (piece.header, piece.more, piece.count);
            }
            Ok::<_, Status>(pieces.map(|_| whole))
        };
        match gathering.await {
            Err(status) if self.falls_back(&request, &status) => {
                self.recorder.wire_forms(|it| it.remove_record(FORM, id));
                kv.range(timed(request, deadline_ns)).await
            }
            result => result,
        }
    }

    /// Returns whether to repeat a failed stream with `Range`, so that the history does not record its error.
    fn falls_back(&self, request: &pb::RangeRequest, status: &Status) -> bool {
        // The server may lack `RangeStream`, as etcd does before 3.7.
        if !self.has_edge_cases && status.code() == Code::Unimplemented {
            return true;
        }
        // A client of an external cluster has no model that would count the excuse.
        overtaken_stream(
            &self.model.clone().unwrap_or_default(),
            request.revision,
            status.message(),
        )
    }
}
