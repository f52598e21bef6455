//! Microbenchmarks of the store and Raft, without network or WAL:
//! `cargo bench -p mettle-server --features criterion --bench store_and_raft`.
//!
//! The store holds 100,000 keys with 256-byte values, and is measured with both backends. Raft runs with three members
//! that exchange messages in memory and persist instantly.

#![allow(clippy::unwrap_used, reason = "an unexpected error aborts the benchmark")]

mod consensus;
mod store;

criterion::criterion_group!(benches, store::store, consensus::consensus);
criterion::criterion_main!(benches);
