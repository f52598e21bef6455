//! The configuration of a world.

use std::path::PathBuf;

use mettle_world::disk::DiskConfig;
use mettle_world::net::NetConfig;
use mettle_world::stream::Streams;
use mettle_world::trace::Trace;

/// The configuration of a [`World`](crate::World).
#[derive(Debug)]
pub struct Config {
    /// The random streams of the run.
    pub streams: Streams,
    /// The behaviour of the network when no fault is active.
    pub net: NetConfig,
    /// The behaviour of the disks when no fault is active.
    pub disk: DiskConfig,
    /// Receives the events of the run.
    pub trace: Trace,
    /// The absolute paths of real files and directories that simulated code may read.
    pub readable: Vec<PathBuf>,
}
