//! Fuzz targets for the server's inputs. Every input must produce a result or an error, never a panic.
//!
//! Where a format has checksums, the target computes valid ones so that the fuzzer reaches the code behind them.

mod calls;
mod changes;
mod gateway;
mod support;
mod member;
mod peers;
mod seeds;
mod stored;
mod tokens;

pub use calls::calls;
pub use changes::changes;
pub use gateway::gateway;
pub use peers::peer;
pub use seeds::seeds;
pub use stored::{command, etcd_file, etcd_log, flags, log, snapshot};
pub use tokens::token;
