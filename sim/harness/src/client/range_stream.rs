//! Reads a range with `RangeStream` and assembles the chunks into one `Range` response.

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_checker::history::{RangeRequest, SortOrder};
use tonic::{Code, Response, Status};

use super::{Converted, timed};

/// Returns whether `RangeStream` supports the request: a key range with no sort order and no revision filters.
pub(super) fn may_be(request: &RangeRequest) -> bool {
    let bounds = [
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    ];
    let is_plain = request.sort_order == SortOrder::None && bounds == [0; 4];
    is_plain && !request.range_end.is_empty()
}

/// Reads all chunks. Falls back to `Range` if the server lacks `RangeStream` (before etcd 3.7), or if the revision is
/// compacted mid-stream.
pub(super) async fn read(
    kv: &mut KvClient<Converted>,
    request: pb::RangeRequest,
    deadline_ns: u64,
) -> Result<Response<pb::RangeResponse>, Status> {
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
        Err(status) if matches!(status.code(), Code::Unimplemented | Code::OutOfRange) => {
            kv.range(timed(request, deadline_ns)).await
        }
        result => result,
    }
}
