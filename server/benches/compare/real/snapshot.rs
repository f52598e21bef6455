//! The snapshot workload. Every server's store has the same keys and value sizes.

use std::io::Write;

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::maintenance_client::MaintenanceClient;
use mettle_server::transport::Channel;

use crate::members::data;

/// Number of values: 100 MB in total, each about the size of a Kubernetes pod.
pub(crate) const VALUES: usize = 50_000;
const VALUE_BYTES: usize = 2_000;

/// Fills an empty store.
pub(crate) async fn fill(connection: Channel) {
    data::fill(connection, VALUES as u64, VALUE_BYTES, data::STRIDE).await;
}

/// Takes a snapshot as `etcdctl snapshot save` does, and writes it to `file`.
pub(crate) async fn take(client: &mut MaintenanceClient<Channel>, mut file: impl Write) {
    let mut pieces = client.snapshot(pb::SnapshotRequest {}).await.unwrap().into_inner();
    let mut bytes = 0;
    while let Some(piece) = pieces.message().await.unwrap() {
        bytes += piece.blob.len();
        file.write_all(&piece.blob).unwrap();
    }
    assert!(bytes > VALUES * VALUE_BYTES, "the snapshot is incomplete: only {bytes} bytes");
}
