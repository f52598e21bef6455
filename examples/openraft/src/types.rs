//! The types that the store's modules share.

use std::io::Cursor;

/// Any error of the store.
pub type Error = Box<dyn std::error::Error + Send + Sync>;

openraft::declare_raft_types!(
    /// A log entry sets a key to a value.
    pub Types: D = (u64, u64), R = ()
);

pub(crate) mod rpc {
    include!(concat!(env!("OUT_DIR"), "/kv.Rpc.rs"));
}

pub(crate) fn encode(value: &impl serde::Serialize) -> Vec<u8> {
    postcard::to_stdvec(value).expect("the store's types serialize")
}
