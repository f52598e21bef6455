//! Reads a range with `RangeStream` and assembles the chunks into one `Range` response.

use std::time::Duration;

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_checker::history::{RangeRequest, SortOrder};
use mettle_platform::transport::Dial;
use tonic::{Code, Status};

use super::{Converted, opened, timed};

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
    asked: &pb::RangeRequest,
    deadline: Duration,
) -> Result<(pb::RangeResponse, Dial), Status> {
    match gather(kv, asked, deadline).await {
        Err(status) if matches!(status.code(), Code::Unimplemented | Code::OutOfRange) => {
            Ok(opened(kv.range(timed(asked.clone(), deadline)).await?))
        }
        answered => answered,
    }
}

async fn gather(
    kv: &mut KvClient<Converted>,
    asked: &pb::RangeRequest,
    deadline: Duration,
) -> Result<(pb::RangeResponse, Dial), Status> {
    let (mut pieces, dial) = opened(kv.range_stream(timed(asked.clone(), deadline)).await?);
    let mut whole = pb::RangeResponse::default();
    while let Some(piece) = pieces.message().await? {
        let pb::RangeResponse { header, kvs, more, count } =
            piece.range_response.unwrap_or_default();
        whole.kvs.extend(kvs);
        (whole.header, whole.more, whole.count) = (header, more, count);
    }
    Ok((whole, dial))
}
