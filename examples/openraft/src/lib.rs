//! A replicated map from numbers to numbers, on openraft, tokio and tonic.

mod client;
mod log;
mod network;
mod server;
mod state;
mod types;

pub use client::{CallError, Client};
pub use server::Server;
pub use types::Error;
