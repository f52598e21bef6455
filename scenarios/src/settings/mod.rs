//! The settings of a run, one file for each table of a scenario.
//!
//! A table is generic over a [`Value`]. With [`Draw`](crate::time::Draw) it belongs to a scenario, and its times and
//! numbers may be ranges. With `u64` it belongs to a plan, and they are drawn. `declare` has the macro that derives
//! both, and the reader, from one line for each setting.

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

pub use cluster::ClusterSettings;
pub use disk::{DiskSettings, Keep, TornFiles, Unsynced};
pub use floor::{Count, Floor, FloorRule};
pub use latency::Latency;
pub use limits::LimitSettings;
pub use network::NetworkSettings;
pub use service::ServiceSettings;
pub use traffic::{
    Calls, KeyShape, KeySpace, LONGEST_VALUE, OpWeights, Traffic, Values, WatchSettings,
};
pub use value::{Keyed, Random, Sources, Value, wide};

pub(crate) use cluster::Cluster;
pub(crate) use declare::{Drawn, settings};
pub(crate) use traffic::TrafficTable;

/// The default of a plan's table is the low end of each default range.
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
