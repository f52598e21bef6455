//! Integration tests of the checker. Most use histories that `world` generates.

mod ambiguous_writes;
mod branch_not_taken;
mod brute_force_leases;
mod brute_force_order;
mod contested_writers;
mod follow;
mod initial_store;
mod legal_histories;
mod many_lost_puts;
mod minimal_evidence;
mod omitted_keys;
mod one_wrong_watcher;
mod prev_kv_evidence;
mod renewal_headers;
mod soak;
mod store_pruning;
mod world;
