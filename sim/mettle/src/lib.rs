//! Tests a Rust system, unchanged, in a deterministic simulation of its network, disks, clocks and threads.
//!
//! You bring a function that starts a node, a [`Client`], and a [`Model`] of the system's operations. [`Sim`] runs them
//! under faults with many seeds, and checks linearizability, that nothing panics, that a fault explains each error,
//! exit and hang, and that the system makes progress once the faults are healed. A failure is shrunk, and gets a report
//! that `cargo mettle` can replay. For a storage engine that lives in one process, implement [`Engine`] instead.
//!
//! ```no_run
//! # mod my_kv {
//! #     pub async fn serve(_: std::net::SocketAddr, _: &std::path::Path) -> std::io::Result<()> { Ok(()) }
//! #     pub struct Client;
//! #     impl Client {
//! #         pub async fn connect(_: std::net::SocketAddr) -> std::io::Result<Client> { Ok(Client) }
//! #         pub async fn put(&self, _: u64, _: u64) -> std::io::Result<()> { Ok(()) }
//! #         pub async fn get(&self, _: u64) -> std::io::Result<Option<u64>> { Ok(None) }
//! #     }
//! # }
//! use mettle::models::map::{Map, Op, Reply};
//! use mettle::{Answer, Error, Node, Sim};
//!
//! struct Client(my_kv::Client);
//!
//! impl mettle::Client for Client {
//!     type Model = Map;
//!
//!     async fn connect(nodes: &[Node]) -> Result<Client, Error> {
//!         Ok(Client(my_kv::Client::connect(nodes[0].addr(4000)).await?))
//!     }
//!
//!     async fn call(&mut self, op: Op) -> Answer<Reply> {
//!         match op {
//!             Op::Put(key, value) => self.0.put(key, value).await.map(|()| Reply::Done).into(),
//!             Op::Get(key) => self.0.get(key).await.map(Reply::Value).into(),
//!         }
//!     }
//! }
//!
//! // In a function with `#[test]`:
//! Sim::cluster(3, |node: Node| async move { Ok(my_kv::serve(node.addr(4000), node.data_dir()).await?) })
//!     .clients::<Client>(4)
//!     .faults("partition, power_loss")
//!     .seeds(0..200)
//!     .run();
//! ```
//!
//! Each start of a node is a new process, with its own statics. [`Sim::commands`] runs executables in any
//! language, and the command `mettle` does so without any Rust.
//!
//! The [`models`] also have transactions, sets, counters, banks, queues, locks and logs with offsets, and a
//! [`CustomModel`] brings its own check. A system without a model has [scripts](Sim::script), [invariants](Sim::invariant) and
//! [final checks](Sim::final_check) instead. Its own code may use [`always!`], [`sometimes!`], [`probe!`] and
//! [`buggify!`], from the crate `mettle-probes`.
//!
//! Requires x86-64 Linux with glibc and ptrace. `docs/rust.md` in Mettle's repository is the manual.

mod action;
mod answer;
mod branch;
mod check;
mod client;
mod condition;
mod continuation;
mod crash;
mod engine;
mod executables;
mod fault_list;
mod history;
mod history_check;
mod holds;
mod jepsen;
mod job;
mod known;
mod lead_up;
mod long_fault;
pub mod models;
mod node;
mod origin;
mod planned_actions;
mod planner;
mod portfolio;
mod process;
mod promises;
mod report;
mod requested;
mod role;
mod rules;
mod run;
mod saved;
mod scenario;
mod schedule;
mod script;
mod sim;
mod stacks;
mod system;
mod system_file;
mod tools;
mod verdict;
mod workload;

pub use action::Action;
pub use answer::Answer;
pub use client::{Client, Engine, Error};
#[doc(inline)]
pub use mettle_libc::Command;
pub use mettle_probes::{always, buggify, probe, sometimes};
pub use mettle_search as search;
pub use models::custom::CustomModel;
pub use models::{Draw, Model};
pub use node::Node;
pub use role::Role;
pub use rules::FileSystem;
pub use script::Context;
pub use sim::{Cluster, Sim};
#[doc(hidden)]
pub use tools::{CommandExtras, cargo_mettle, mettle_command};
pub use tools::{Failure, Problem, Summary};
