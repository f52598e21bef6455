//! What `mettle-server` needs of the public types beyond their API.
//!
//! A `pub` method of those types would be released with them. So they keep these methods private, and a trait that is
//! not re-exported forwards to each.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use mettle_platform::BoxFuture;
use tokio::sync::mpsc;

use crate::command::{
    AuthError, KeyRange, Lineage, MemberChange, MemberRecord, Rejoin, TxnResponse,
};
use crate::config::Config;
use crate::consensus::types::{NodeId, SnapshotMark};
use crate::consensus::{Core, KindRules, MemberKind};
use crate::histogram::{Distribution, Histogram};
use crate::limits::StoreLimits;
use crate::meters::Meters;
use crate::mvcc::{Cluster, Damage, Export, Members, Revision, Store, StoreError};
use crate::node::event::Event;
use crate::node::event_loop::EventLoop;
use crate::node::handle::{Handle, Shared};
use crate::node::integrity::repair_stats::{RepairMethod, Repairs};
use crate::node::membership::copies::Shortage;
use crate::node::metrics::Metrics;
use crate::node::storage::ballast::Ballast;
use crate::node::storage::{applier, wal_writer};
use crate::node::{BudgetedInbox, Fatal};
use crate::peer::history::History;
use crate::peer::{
    AdvertisedState, ByteBudget, ConnectionSettings, LocalPeer, PeerCounters, PeerListener, Peers,
    RejectReason, Spawn, Stake,
};
use crate::platform::{Disk, Platform};
use crate::remedy::Remedy;
use crate::wal::Wal;
use crate::watch::{Hub, StreamId};

/// Declares a trait and its only implementation. Each method calls the inherent one of that name, or evaluates the
/// expression after `=`. Some of those only make a generic function or a future concrete, and so compile it here.
macro_rules! expose {
    ($($trait:ident for $type:ty {
        $(fn $name:ident($($arg:ident: $argument:ty),*) $(-> $result:ty)? $(= $body:expr)?;)+
    })+) => {$(
        pub trait $trait {
            $(fn $name($($arg: $argument),*) $(-> $result)?;)+
        }

        #[deny(unconditional_recursion)]
        impl $trait for $type {
            $(fn $name($($arg: $argument),*) $(-> $result)? {
                expose!(@body $($body)?, Self::$name($($arg),*))
            })+
        }
    )+};
    (@body , $call:expr) => { $call };
    (@body $body:expr, $call:expr) => { $body };
}

expose! {
    AdvertisedStateInternals for AdvertisedState {
        fn of_kind(self: Self, kind: MemberKind) -> AdvertisedState;
        fn note_write(self: &Self, index: u64);
    }
    BallastInternals for Ballast {
        fn reserve(self: &Arc<Self>, disk: &Arc<dyn Disk>) -> impl Future<Output = Result<bool, Fatal>> + Send;
    }
    ClusterInternals for Cluster {
        fn replay_changes(self: &Self, changes: &[MemberChange]) -> Members;
        fn rejoin(self: &mut Self, rejoin: Rejoin);
    }
    ConfigInternals for Config {
        fn founder_id(self: &Self, peer_urls: &[String]) -> u64;
    }
    CoreInternals for Core {
        fn advance_election_timer(self: &mut Self, ticks: u32);
    }
    EventLoopInternals for EventLoop {
        fn new(
            core: Core,
            shared: Arc<Shared>,
            peers: Peers,
            allowance: ByteBudget,
            writer: mpsc::UnboundedSender<wal_writer::Job>,
            applier: mpsc::UnboundedSender<applier::Job>
        ) -> Self;
        fn run_boxed(self: Self, inbox: mpsc::Receiver<Event>) -> BoxFuture<'static, Result<(), Fatal>>
            = Box::pin(self.run(inbox));
    }
    FatalInternals for Fatal {
        fn remedies(self: &Self) -> &'static [Remedy];
    }
    HandleInternals for Handle {
        fn new(shared: Arc<Shared>) -> Self;
        fn shared(self: &Self) -> &Arc<Shared>;
        fn meters(self: &Self) -> &Arc<Meters>;
        fn publish(self: Self) -> impl Future<Output = ()> + Send;
        fn shortage(self: &Self) -> Option<Shortage>;
        fn unreachable_arbiters(self: &Self) -> usize;
    }
    HistogramInternals for Histogram {
        fn distribution(self: &Self) -> &Distribution<1000, 14> = &self.distribution;
    }
    HistoryInternals for History {
        fn ignores_removal_by(self: &Self, other: &Lineage) -> bool;
    }
    HubInternals for Hub {
        fn revoke(self: &mut Self, stream: StreamId, check: impl Fn(&KeyRange) -> Result<(), AuthError>);
    }
    MemberKindInternals for MemberKind {
        fn rules(self: Self) -> &'static KindRules;
    }
    MetricsInternals for Metrics {
        fn transacted(self: &Self, done: &TxnResponse);
    }
    PeerCountersInternals for PeerCounters {
        fn receive_failures(self: &Self) -> u64;
        fn disconnects(self: &Self) -> u64;
    }
    PeerListenerInternals for PeerListener<BudgetedInbox> {
        fn show_stake(self: &Self, stake: Stake);
    }
    PeersInternals for Peers {
        fn connect(
            own: LocalPeer,
            platform: &Platform,
            peers: &BTreeMap<NodeId, SocketAddr>,
            settings: ConnectionSettings,
            inbox: &mpsc::Sender<Event>,
            spawn: Spawn
        ) -> Peers = Peers::greeting(own, platform, peers, settings, inbox, spawn);
        fn follow_members(self: &Self, members: &[MemberRecord]);
    }
    RejectReasonInternals for RejectReason {
        fn known_incarnation(self: &Self, found: u64) -> u64;
    }
    RepairsInternals for Repairs {
        fn found(self: &Self, means: RepairMethod, since: Instant);
    }
    StoreInternals for Store {
        fn has_parts(self: &Self) -> bool;
        fn limits(self: &Self) -> StoreLimits;
        fn damage(self: &Self, after: Option<Revision>, bytes_max: usize) -> Result<Option<Damage>, StoreError>;
        fn mend(self: &Self, damage: &Damage) -> Result<bool, StoreError>;
        fn export_for(self: &Self, is_keyless: bool) -> Result<(SnapshotMark, Export), StoreError>;
        fn set_meters(self: &mut Self, meters: Arc<Meters>) = self.meters = Some(meters);
    }
    WalInternals for Wal {
        fn set_meters(self: &mut Self, meters: Arc<Meters>) = self.meters = Some(meters);
    }
}
