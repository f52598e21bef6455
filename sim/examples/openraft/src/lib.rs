//! A replicated map from numbers to numbers, on openraft, tokio and tonic.

mod client;
mod log;
mod network;
mod server;
mod state;

use std::io::Cursor;

pub use client::{CallError, Client};
pub use server::Server;

/// Any error of the store.
pub type Error = Box<dyn std::error::Error + Send + Sync>;

openraft::declare_raft_types!(
    /// A log entry sets a key to a value.
    pub Types: D = (u64, u64), R = ()
);

mod rpc {
    include!(concat!(env!("OUT_DIR"), "/kv.Rpc.rs"));
}

fn encode(value: &impl serde::Serialize) -> Vec<u8> {
    postcard::to_stdvec(value).expect("the store's types serialize")
}
