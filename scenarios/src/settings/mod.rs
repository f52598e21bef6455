//! The settings of a run, one file for each table of a scenario.
//!
//! Each table is generic over a [`Value`]. With [`Draw`](crate::time::Draw) it belongs to a scenario, and its times and
//! numbers may be ranges. With `u64` it belongs to a plan, and they are fixed. The macro in `declare` generates both
//! forms, and the parser, from one line per setting.

mod cluster;
mod declare;
mod disk;
mod floor;
mod latency;
mod limits;
mod network;
mod service;
mod traffic;
mod value;

pub use cluster::{ClusterSettings, MEMBERS_MAX};
pub use disk::{DiskSettings, Keep, TornFiles, Unsynced, Writeback};
pub use floor::{Count, Floor, FloorRule};
pub use latency::Latency;
pub use limits::LimitSettings;
pub use network::NetworkSettings;
pub use service::ServiceSettings;
pub use traffic::{
    Calls, KeyShape, KeySpace, LONGEST_TTL, LONGEST_VALUE, OpWeights, Traffic, Values,
    WatchSettings,
};
pub use value::{Keyed, Random, Sources, Value, wide};

pub(crate) use cluster::Cluster;
pub(crate) use declare::{Drawn, settings};
pub(crate) use traffic::TrafficTable;

/// Implements `Default` for a plan's table, with the low end of each default range.
macro_rules! default_is_lowest {
    ($($table:ident),*) => {$(
        impl Default for $table {
            fn default() -> $table {
                $table::<crate::time::Draw>::default().drawn("", &mut value::Least, &mut value::Least)
            }
        }
    )*};
}

default_is_lowest!(
    Calls,
    ClusterSettings,
    DiskSettings,
    KeySpace,
    NetworkSettings,
    Traffic,
    Values,
    WatchSettings
);
