//! What fuzzing asks of whatever the server reads: there is an answer or a refusal, and no panic.
//!
//! Checksums are no obstacle: where a format has them, the target writes the right ones over what the fuzzer made.

mod calls;
mod changes;
mod gateway;
mod given;
mod member;
mod peers;
mod seeds;
mod stored;

pub use calls::calls;
pub use changes::changes;
pub use gateway::gateway;
pub use peers::peer;
pub use seeds::seeds;
pub use stored::{command, etcd_file, etcd_log, flags, log, snapshot};
