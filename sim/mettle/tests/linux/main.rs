//! Tests of the simulated kernel without the harness. Most compare it with the real kernel.
#![allow(clippy::unwrap_used, reason = "the helpers are test code too")]
#![allow(unsafe_code, reason = "calls libc as a C program would")]

mod crashes;
mod descriptors;
mod disk_faults;
mod driver;
mod file_locks;
mod file_sequences;
mod files;
mod machine;
mod network;
mod observation;
mod power_loss;
mod profiles;
mod signals;
mod socket_sequences;
mod sockets;
mod stops;
mod world;
