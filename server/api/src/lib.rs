//! Protocol buffers and generated gRPC code for etcd v3, gRPC health checking and Mettle's peer protocol.
//!
//! Field numbers and names match the upstream definitions, so any etcd client is compatible. `bytes` fields are
//! [`bytes::Bytes`](prost::bytes::Bytes). Servers and clients are generated from `proto/` at build time.

mod codec;
mod nested;

/// Maximum number of nested transactions, including the outermost. etcd's default of `--max-txn-ops` allows no more.
pub const TXN_DEPTH_MAX: usize = 129;

include!(concat!(env!("OUT_DIR"), "/call.rs"));

/// All compiled `.proto` files, as an encoded `google.protobuf.FileDescriptorSet`.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// `etcdserverpb`: etcd's gRPC services and their messages.
#[allow(missing_docs, clippy::pedantic, reason = "generated code")]
pub mod etcdserverpb {
    tonic::include_proto!("etcdserverpb");
}

/// `mvccpb`: keys, values and events.
#[allow(missing_docs, clippy::pedantic, reason = "generated code")]
pub mod mvccpb {
    tonic::include_proto!("mvccpb");
}

/// `authpb`: users, roles and permissions.
#[allow(missing_docs, clippy::pedantic, reason = "generated code")]
pub mod authpb {
    tonic::include_proto!("authpb");
}

/// `v3lockpb`: the Lock service.
#[allow(missing_docs, clippy::pedantic, reason = "generated code")]
pub mod v3lockpb {
    tonic::include_proto!("v3lockpb");
}

/// `v3electionpb`: the Election service.
#[allow(missing_docs, clippy::pedantic, reason = "generated code")]
pub mod v3electionpb {
    tonic::include_proto!("v3electionpb");
}

/// `grpc.health.v1`: the standard gRPC health checking service.
#[allow(missing_docs, clippy::pedantic, reason = "generated code")]
pub mod health {
    tonic::include_proto!("grpc.health.v1");
}

/// `mettle.peer.v1`: the protocol between cluster members.
#[allow(missing_docs, clippy::pedantic, reason = "generated code")]
pub mod peer {
    tonic::include_proto!("mettle.peer.v1");
}
