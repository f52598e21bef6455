//! The one seam to the world, a crate of its own: other servers stand on it too.

mod unreadable;

pub use mettle_platform::{
    BoxFuture, Clock, Disk, Elapsed, Entropy, File, Listener, Net, Open, Platform, Sleep,
    StateFile, Stream, Timer, blocking, briefly, reading, storing, timeout,
};
pub use unreadable::Unreadable;

#[cfg(not(madsim))]
pub use mettle_platform::real;
