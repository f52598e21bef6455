//! Writes and reads snapshot files in memory, with the server's own code.

use std::collections::BTreeMap;

use mettle_api::etcdserverpb::SnapshotResponse;
use mettle_checker::history::{Blob, KeyValue, RangeRequest, Request, Response};
use mettle_server::etcd_file::{Reader, SkippedChecks};
#[cfg(madsim)]
use mettle_server::{
    config::Config, etcd_file::Writer, mvcc::StoreError, platform::Platform, server,
};
use tonic::{Status, Streaming};

use crate::client::Client;
use crate::member::Member;

/// Key, value, and `[create_revision, mod_revision, version, lease]`.
pub(crate) type Held = (Blob, Blob, [i64; 4]);

fn held(kv: &KeyValue) -> Held {
    (kv.key.clone(), kv.value.clone(), [kv.create_revision, kv.mod_revision, kv.version, kv.lease])
}

/// Builds a linearizable read of the whole key space.
pub(crate) fn all_keys() -> RangeRequest {
    RangeRequest { key: Blob::from(b"\0"), range_end: Blob::from(b"\0"), ..RangeRequest::default() }
}

/// Reads all keys at `revision` from a member, which is what a snapshot of that revision must hold.
pub(crate) async fn expected(
    client: &mut Client,
    member: Member,
    revision: i64,
    deadline_ns: u64,
) -> Option<Vec<Held>> {
    let request = RangeRequest { revision, ..all_keys() };
    let called = client.call(member, Request::Range(request), deadline_ns).await;
    let Response::Range(range) = called.response()? else { return None };
    Some(range.kvs.iter().map(held).collect())
}

/// Returns the whole file that `Maintenance.Snapshot` streams.
pub(crate) async fn download(mut pieces: Streaming<SnapshotResponse>) -> Result<Vec<u8>, Status> {
    let (mut saved, mut left) = (Vec::new(), u64::MAX);
    while let Some(SnapshotResponse { blob, remaining_bytes, .. }) = pieces.message().await? {
        saved.extend(blob);
        left = remaining_bytes;
    }
    if left == 0 { Ok(saved) } else { Err(Status::unavailable("the snapshot stream ended early")) }
}

/// Saves the data directory of a stopped member. Returns the file, and the number of writes in the WAL that it omits.
#[cfg(madsim)]
pub(crate) async fn save_directory(
    config: &Config,
    platform: &Platform,
) -> Option<(Vec<u8>, usize)> {
    let server::Stopped { store, writes_left } =
        server::open_stopped(config, platform).await.ok()?;
    let save = move || write(Writer::begin(store.into()));
    Some((mettle_platform::blocking(&platform.disk, save).await.ok()?, writes_left))
}

/// The outcome of `mettled snapshot save --salvage`.
#[cfg(madsim)]
pub(crate) struct Salvage {
    pub(crate) file: Result<Vec<u8>, String>,
    /// Writes in the WAL that the file omits.
    pub(crate) writes_left: usize,
    pub(crate) reports_loss: bool,
}

/// Salvages the data directory of a stopped member. Returns `None` if the command refuses.
#[cfg(madsim)]
pub(crate) async fn salvage(config: &Config, platform: &Platform) -> Option<Salvage> {
    let server::Salvaged { store, damaged, writes_left, warnings, .. } =
        Box::pin(server::salvage(config, platform)).await.ok()?;
    let reports_loss = !damaged.is_empty() || !warnings.is_empty();
    let save = move || write(Writer::omitting(store.into(), damaged));
    let file = mettle_platform::blocking(&platform.disk, save).await;
    Some(Salvage { file, writes_left, reports_loss })
}

/// Returns the whole file of a writer.
#[cfg(madsim)]
pub(crate) fn write(writer: Result<Writer, StoreError>) -> Result<Vec<u8>, String> {
    let (mut writer, mut file) = (writer.map_err(|error| error.to_string())?, Vec::new());
    while let Some((piece, _)) = writer.next_piece().map_err(|error| error.to_string())? {
        file.extend(piece);
    }
    Ok(file)
}

/// Parses a snapshot file. Returns its revision and its live keys in key order.
pub(crate) fn read(saved: Vec<u8>) -> Result<(i64, Vec<Held>), String> {
    let bytes = saved.len() as u64;
    let reader =
        Reader::open(saved, bytes, SkippedChecks::default()).map_err(|error| error.to_string())?;
    let mut held = BTreeMap::new();
    let read = reader.changes(&mut |_, kv| {
        let key = Blob::from(&kv.key[..]);
        if kv.version == 0 {
            held.remove(&key);
        } else {
            let numbers = [kv.create_revision, kv.mod_revision, kv.version, kv.lease];
            held.insert(key.clone(), (key, Blob::from(&kv.value[..]), numbers));
        }
        Ok(())
    });
    read.map_err(|error| error.to_string())?;
    Ok((reader.summary().revision, held.into_values().collect()))
}

/// `--bump-revision` with `--mark-compacted`, unless it is 0, and `--drop-auth`.
#[cfg(madsim)]
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RestoreOptions {
    pub(crate) bump: i64,
    pub(crate) drops_auth: bool,
}

/// Restores the file as `mettled snapshot restore` does.
#[cfg(madsim)]
pub(crate) async fn restore(
    config: &Config,
    platform: &Platform,
    saved: &[u8],
    options: RestoreOptions,
) -> Result<(), String> {
    let describe = |error: &dyn std::fmt::Display| format!("the restore failed: {error}");
    let cluster_id = config.identity().map_err(|error| describe(&error))?.cluster_id;
    let waived = SkippedChecks { auth: options.drops_auth, hash: false };
    let mut reader = Reader::open(saved.to_vec(), saved.len() as u64, waived)
        .map_err(|error| describe(&error))?;
    if options.bump > 0 {
        reader.bump(options.bump);
    }
    let (sender, chunks) = tokio::sync::mpsc::channel(saved.len());
    let read = reader.chunks(cluster_id, |chunk| sender.try_send(chunk).is_ok());
    read.map_err(|error| describe(&error))?;
    drop(sender);
    server::restore(config, platform, chunks).await.map_err(|error| describe(&error))
}
