//! A client, which searches for the leader.

use std::net::SocketAddr;

use serde::de::DeserializeOwned;
use tonic::{Code, Status};

use crate::network::{Connection, Request};

/// Why a call failed.
#[derive(Debug)]
pub enum CallError {
    /// Every member rejected the call, so it had no effect.
    NoLeader,
    /// The call may still take effect.
    Failed(Status),
}

/// A client of all members.
pub struct Client(Vec<Connection>);

impl Client {
    /// Creates a client that tries the members in this order.
    pub fn new(members: impl IntoIterator<Item = SocketAddr>) -> Client {
        Client(members.into_iter().map(|address| Connection::to(&address.to_string())).collect())
    }

    /// Sets a key.
    pub async fn put(&mut self, key: u64, value: u64) -> Result<(), CallError> {
        self.call(Request::Put(key, value)).await
    }

    /// Reads a key, linearizably.
    pub async fn get(&mut self, key: u64) -> Result<Option<u64>, CallError> {
        self.call(Request::Get(key)).await
    }

    async fn call<R: DeserializeOwned>(&mut self, request: Request) -> Result<R, CallError> {
        for _ in 0..self.0.len() {
            match self.0[0].call(&request).await {
                Err(status) if status.code() == Code::FailedPrecondition => self.0.rotate_left(1),
                result => return result.map_err(CallError::Failed),
            }
        }
        Err(CallError::NoLeader)
    }
}
