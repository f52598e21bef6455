//! Re-exports `mettle_platform`, the server's interface to disk, network, clock and entropy.

mod unreadable;

pub use mettle_platform::{
    BoxFuture, Clock, Disk, Elapsed, Entropy, File, Listener, Net, Open, Platform, Sleep, Space,
    StateFile, Stream, Timer, TlsSession, blocking, briefly, reading, storing, timeout,
};
pub use unreadable::Unreadable;

#[cfg(not(madsim))]
pub use mettle_platform::real;
