//! The etcd-compatible server: the rooms of a member, and the seam to the world they run in.

/// The version of etcd whose API this server speaks, as text that other texts can hold.
macro_rules! etcd_version {
    () => {
        "3.7.0"
    };
}

#[cfg(not(madsim))]
pub mod adopt;
pub mod api;
pub mod apply;
pub mod bolt;
pub mod command;
pub mod config;
pub mod consensus;
#[cfg(not(madsim))]
pub mod discovery;
mod encoding;
pub mod etcd_file;
pub mod flags;
#[cfg(not(madsim))]
pub mod format1;
pub mod identity;
pub mod limits;
pub mod mvcc;
pub mod node;
pub mod peer;
pub mod platform;
pub mod probe;
#[cfg(not(madsim))]
pub mod process;
pub mod server;
#[cfg(not(madsim))]
pub mod snapshot_command;
pub mod times;
pub mod transport;
pub mod wal;
#[cfg(not(madsim))]
pub mod wal_dir;
pub mod watch;
