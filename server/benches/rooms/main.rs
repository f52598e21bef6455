//! Microbenchmarks of the store and Raft, without network or WAL: `cargo bench -p mettle-server --bench rooms`.
//!
//! The store holds 100,000 keys with 256-byte values, and is measured with both backends. Raft runs with three members
//! that exchange messages in memory and persist instantly.

#![allow(clippy::unwrap_used, reason = "an unexpected error aborts the benchmark")]

#[cfg(not(madsim))]
mod consensus;
#[cfg(not(madsim))]
mod store;

#[cfg(not(madsim))]
criterion::criterion_group!(benches, store::store, consensus::consensus);

fn main() {
    // The simulator build uses virtual time, so there is nothing to measure.
    #[cfg(not(madsim))]
    {
        benches();
        criterion::Criterion::default().configure_from_args().final_summary();
    }
}
