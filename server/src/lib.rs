//! An etcd-compatible key-value server, written against a platform interface that is either real or simulated.

/// The etcd version whose API this server implements. A macro, so that it can be used in `concat!`.
macro_rules! etcd_version {
    () => {
        "3.7.0"
    };
}

#[cfg(not(madsim))]
pub mod adopt;
pub mod api;
pub mod apply;
pub mod auth;
pub mod bolt;
pub mod command;
mod compat;
pub mod config;
pub mod consensus;
#[cfg(not(madsim))]
pub mod discovery;
mod encoding;
pub mod etcd_file;
pub mod flags;
#[cfg(not(madsim))]
pub mod format1;
pub mod histogram;
pub mod identity;
pub mod limits;
mod meters;
pub mod mvcc;
pub mod node;
pub mod peer;
pub mod platform;
pub mod probe;
#[cfg(not(madsim))]
pub mod process;
pub mod proxy;
pub mod server;
#[cfg(not(madsim))]
pub mod snapshot_command;
pub mod transport;
pub mod wal;
#[cfg(not(madsim))]
pub mod wal_dir;
pub mod watch;

// Aliases for renamed items, kept for backward compatibility.
#[doc(hidden)]
pub use self::histogram as times;
