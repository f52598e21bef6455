//! An etcd-compatible key-value server, written against a platform interface that is either real or simulated.
//!
//! This crate has the API, the flags, startup and the tools. Raft and storage are in the internal crate `mettle-core`.

/// The etcd version whose API this server implements. A macro, so that it can be used in `concat!`.
macro_rules! etcd_version {
    () => {
        "3.7.0"
    };
}

#[cfg(not(madsim))]
pub mod adopt;
pub mod api;
pub mod bolt;
#[cfg(not(madsim))]
pub mod discovery;
pub mod etcd_file;
#[cfg(not(madsim))]
pub mod etcd_guard;
#[cfg(test)]
mod fixtures;
pub mod flags;
#[cfg(not(madsim))]
pub mod format1;
#[cfg(not(madsim))]
pub mod process;
pub mod proxy;
pub mod server;
#[cfg(not(madsim))]
pub mod snapshot_command;
#[cfg(not(madsim))]
pub mod wal_dir;

// For the tests, the fuzz targets and the simulator.
pub use mettle_core::{
    apply, auth, command, config, consensus, identity, limits, mvcc, node, peer, planted, platform,
    probe, threshold, transport, wal, watch,
};
