//! Re-exports the gRPC transport, which runs over the platform's byte streams and is defined in the platform crate.

pub use mettle_platform::transport::*;
