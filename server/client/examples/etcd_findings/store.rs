//! The findings in reads, transactions and compactions. Each shows at the first attempt.

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::range_request::SortTarget;
use mettle_api::etcdserverpb::request_op::Request::{
    self as Op, RequestDeleteRange, RequestPut, RequestRange,
};
use mettle_client::EventType;

use crate::server::{Finding, Result, Server, UNBOUNDED, get, put, revision, watcher};

fn txn(ops: [Op; 2]) -> pb::TxnRequest {
    pb::TxnRequest {
        success: ops.map(|it| pb::RequestOp { request: Some(it) }).into(),
        ..Default::default()
    }
}

/// etcd's check for a key that a transaction changes twice overlooks such a range.
fn delete_from(key: &'static str) -> Op {
    RequestDeleteRange(pb::DeleteRangeRequest {
        key: key.into(),
        range_end: UNBOUNDED.into(),
        prev_kv: false,
    })
}

async fn compact(server: &Server, revision: i64) -> Result<()> {
    server.kv().compact(pb::CompactionRequest { revision, physical: true }).await?;
    Ok(())
}

/// Runs a transaction, and compacts at its revision. Returns that, unless the server rejects the duplicate key.
async fn change_twice(server: &Server, ops: [Op; 2]) -> Result<Option<i64>> {
    let changed = match server.kv().txn(txn(ops)).await {
        Err(status) if status.message().contains("duplicate key") => return Ok(None),
        response => revision(response?.into_inner().header),
    };
    compact(server, changed).await.map(|()| Some(changed))
}

pub(crate) async fn sorted_stream(server: &Server) -> Finding {
    // The lowest key is the newest, so the two orders differ.
    for number in (1..12).chain([0, 1]) {
        server.put(&format!("findings/sorted/{number:02}"), "v").await?;
    }
    let (range_end, sort_target) = ("findings/sorted0".into(), SortTarget::Mod.into());
    let request = pb::RangeRequest { range_end, sort_target, ..get("findings/sorted/") };
    let (whole, mut streamed) =
        (server.kv().range(request.clone()).await?.into_inner().kvs, Vec::new());
    let read = async {
        let mut chunks = server.kv().range_stream(request).await?.into_inner();
        while let Some(chunk) = chunks.message().await? {
            streamed.extend(chunk.range_response.unwrap_or_default().kvs);
        }
        Ok::<_, tonic::Status>(())
    };
    match read.await {
        Err(status) if status.code() == tonic::Code::Unimplemented => return Ok(None),
        result => result?,
    }
    Ok((streamed != whole).then(|| {
        format!("RangeStream returned {} keys, and Range {}", streamed.len(), whole.len())
    }))
}

pub(crate) async fn lost_put(server: &Server) -> Finding {
    const KEY: &str = "~findings/lost";
    let Some(changed) = change_twice(server, [RequestPut(put(KEY, "1")), delete_from(KEY)]).await?
    else {
        return Ok(None);
    };
    server.put(KEY, "2").await?;
    let (mut stream, _) = server.watch(watcher(KEY, changed), "").await?;
    let events = stream.next().await?.events;
    let is_first_put = |it: &mettle_client::Event| {
        it.r#type() == EventType::Put && it.kv.as_ref().is_some_and(|kv| kv.mod_revision == changed)
    };
    Ok((!events.iter().any(is_first_put))
        .then(|| format!("a watch from revision {changed} missed the put in it")))
}

pub(crate) async fn recreated_key(server: &Server) -> Finding {
    const KEY: &str = "~findings/recreated";
    server.put(KEY, "1").await?;
    if change_twice(server, [delete_from(KEY), RequestPut(put(KEY, "2"))]).await?.is_none() {
        return Ok(None);
    }
    Ok(match server.kv().range(get(KEY)).await {
        Ok(response) => response.into_inner().kvs.is_empty().then(|| "the key is gone".to_owned()),
        Err(status) => Some(format!("reading the key failed: {}", status.message().escape_debug())),
    })
}

pub(crate) async fn compacted_read(server: &Server, other: &Server) -> Finding {
    const KEY: &str = "findings/compacted";
    let written = server.put(KEY, "1").await?;
    compact(server, written).await?;
    let old_read = RequestRange(pb::RangeRequest { revision: written - 1, ..get(KEY) });
    if server.kv().txn(txn([old_read, RequestPut(put(KEY, "2"))])).await.is_ok() {
        return Err("a read of a compacted revision succeeded".into());
    }
    let kvs = other.kv().range(get(KEY)).await?.into_inner().kvs;
    Ok(kvs
        .iter()
        .any(|it| it.value == "2")
        .then(|| "another member applied the rejected transaction".to_owned()))
}
