//! Protocol buffers and generated gRPC code for etcd v3, gRPC health checking and Mettle's peer protocol.
//!
//! Field numbers and names match the upstream definitions, so any etcd client is compatible. `bytes` fields are
//! [`bytes::Bytes`](prost::bytes::Bytes). `tests/generated.rs` generates the code from `proto/`.

mod codec;
mod nested;

/// Maximum number of nested transactions, including the outermost. etcd's default of `--max-txn-ops` allows no more.
pub const TXN_DEPTH_MAX: usize = 129;

/// Maximum number of comparisons and operations in a transaction, nested ones included, whatever `--max-txn-ops` is.
/// Each takes a hundred times as much memory as it can take on the wire.
pub const TXN_ITEMS_MAX: usize = 100_000;

include!("generated/call.rs");

/// All compiled `.proto` files, as an encoded `google.protobuf.FileDescriptorSet`.
pub const DESCRIPTORS: &[u8] = include_bytes!("generated/descriptors.bin");

/// `etcdserverpb`: etcd's gRPC services and their messages.
#[allow(missing_docs, clippy::pedantic, reason = "generated code")]
pub mod etcdserverpb {
    include!("generated/etcdserverpb.rs");
}

/// `mvccpb`: keys, values and events.
#[allow(missing_docs, clippy::pedantic, reason = "generated code")]
pub mod mvccpb {
    include!("generated/mvccpb.rs");
}

/// `authpb`: users, roles and permissions.
#[allow(missing_docs, clippy::pedantic, reason = "generated code")]
pub mod authpb {
    include!("generated/authpb.rs");
}

/// `v3lockpb`: the Lock service.
#[allow(missing_docs, clippy::pedantic, reason = "generated code")]
pub mod v3lockpb {
    include!("generated/v3lockpb.rs");
}

/// `v3electionpb`: the Election service.
#[allow(missing_docs, clippy::pedantic, reason = "generated code")]
pub mod v3electionpb {
    include!("generated/v3electionpb.rs");
}

/// `grpc.health.v1`: the standard gRPC health checking service.
#[allow(missing_docs, clippy::pedantic, reason = "generated code")]
pub mod health {
    include!("generated/grpc.health.v1.rs");
}

/// `mettle.peer.v1`: the protocol between cluster members.
#[allow(missing_docs, clippy::pedantic, reason = "generated code")]
pub mod peer {
    include!("generated/mettle.peer.v1.rs");
}
