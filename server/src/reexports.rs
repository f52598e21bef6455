//! The public modules whose items `mettle-core` defines. Each item is listed, so that none is released by accident.

/// Applies committed log entries to the store, synchronously and deterministically.
pub mod apply {
    pub use mettle_core::apply::{Answer, Batch, Outcome, apply_batch};
}

/// Users, roles and tokens: the replicated state, the permission rules, and each member's handling of credentials.
pub mod auth {
    pub use mettle_core::auth::{
        Access, AuthConfig, AuthState, Authenticator, Caller, Claims, Policy, ROOT, SimpleToken,
        TokenKind, TokenSigner, User,
    };

    /// JSON Web Tokens, with the keys that `--auth-token jwt,…` names.
    #[cfg(not(madsim))]
    pub mod jwt {
        pub use mettle_core::auth::jwt::Jwt;
    }
}

/// Requests, responses and replicated commands, independent of protobuf.
pub mod command {
    pub use mettle_core::command::{
        Alarm, Applied, Attributes, AuthChange, AuthError, Body, Command, CommandDecodeError,
        CompactRequest, Compare, CompareResult, CompareTarget, CorruptAlarm, DeleteRangeRequest,
        DeleteRangeResponse, DigestReport, Downgrade, Draft, Granted, Header, KeyRange, KeyValue,
        LeaderTerm, LeaseExpire, LeaseGrant, LeaseNote, LeaseRevoke, LeaseVersion, Lineage, Login,
        MemberChange, MemberChangeKind, MemberRecord, PasswordHash, Permission, Proposable,
        ProposalId, PutRequest, PutResponse, RangeRequest, RangeResponse, Rejected, Rejoin,
        RequestOp, ResponseOp, SortOrder, SortTarget, TxnRequest, TxnResponse, VERSION,
    };
    #[doc(hidden)]
    pub use mettle_core::command::{Corruption, ImageError, LeaseMark, Statement};
}

/// A member's configuration: names, addresses, timing, and the ids derived from them.
pub mod config {
    pub use mettle_core::config::{
        Config, ConfigError, InitialMember, Retention, UNSAID, cluster_id, host, is_secure,
        is_socket, peer_addr, place, resolve,
    };
}

/// Raft consensus: replicates one log of commands across the cluster and tolerates the failure of a minority.
pub mod consensus {
    #[cfg(madsim)]
    #[doc(hidden)]
    pub use mettle_core::consensus::testbed;
    pub use mettle_core::consensus::{
        Core, INFLIGHT_BYTES_MAX, MembershipChange, ProposeError, TransferError,
    };

    /// Inputs and outputs of the Raft core: entries, hard state, `Ready` and configuration. Messages are in `message`.
    pub mod types {
        #[doc(hidden)]
        pub use mettle_core::consensus::types::Broken;
        pub use mettle_core::consensus::types::{
            AppendBatch, AppendToken, Config, Entry, HardState, Held, Index, MemberKind,
            Membership, Message, MessageBody, NodeId, Payload, ReadState, Ready, Role,
            SafetyViolation, SnapshotMark, Status, Stored, Term,
        };
    }
    pub use self::types::*;
}

/// A lock-free latency histogram for metrics.
pub mod histogram {
    pub use mettle_core::histogram::Histogram;
    #[doc(hidden)]
    pub use mettle_core::histogram::Times;
}

/// Identifies the owner of a file or a peer stream: its cluster, member, disk (incarnation) and process (boot count).
pub mod identity {
    #[doc(hidden)]
    pub use mettle_core::identity::Life;
    pub use mettle_core::identity::{BootId, Identity};
}

/// Queue, batch and memory limits, with etcd's values where etcd has an equivalent.
pub mod limits {
    pub use mettle_core::limits::{
        AUTH_NAME_BYTES_MAX, CHANGES_BYTES_MAX, CONTENDERS_MAX, CorruptionChecks, DRAIN_TIMEOUT,
        FORGOTTEN_BYTES_MAX, GZIP_BYTES_MAX, INFLATED_BYTES_MAX, JSON_INLINE_BYTES_MAX,
        JSON_VALUES_MAX, JSON_VALUES_PER_OP, LEASES_ASKED_MAX, LOG_BYTES_MAX, Limits,
        PASSWORDS_QUEUED_MAX, PILE_MAX, PILED_MAX, POLICY_BYTES_MAX, PROPOSALS_BYTES_MAX,
        RELAYED_MAX, RESERVED_DESCRIPTORS, SCAN_BYTES_MAX, SNAPSHOT_KEPT_BYTES_MAX, StoreLimits,
        TOKEN_BYTES_MAX, TOKENS_MAX, WatchLimits,
    };
}

/// The multi-version (MVCC) key-value store.
pub mod mvcc {
    pub use mettle_core::mvcc::{
        AppliedMark, ApplyResult, BackupView, Changes, Cluster, Event, EventKind, Export, HashKv,
        History, HistorySink, Import, Lease, LoadedRecords, Members, Opened, OutlineBatch,
        PageCursor, PinnedView, RangePage, Reader, Revision, ScanCursor, SnapshotBuilder,
        StateHash, Store, StoreError, StorePosition, WINDOW, is_damage, panics_are_caught,
    };
    #[doc(hidden)]
    pub use mettle_core::mvcc::{
        Applies, Build, Contents, Moment, Piece, Portion, Readers, Rest, Standing, Walk, Whole,
    };
}

/// Drives the pure Raft core: an event loop steps it and carries out the I/O that it requests.
pub mod node {
    #[doc(hidden)]
    pub use self::integrity::repair_stats as repairs;
    #[doc(hidden)]
    pub use self::integrity::scrub;
    #[doc(hidden)]
    pub use self::lease::lessor;
    #[doc(hidden)]
    pub use self::membership::initial_members as declared;
    #[doc(hidden)]
    pub use self::storage::applier;
    #[doc(hidden)]
    pub use self::storage::auto_compaction as compactor;
    #[doc(hidden)]
    pub use self::storage::ballast;
    #[doc(hidden)]
    pub use self::storage::ballast_disk as ballasted;
    #[doc(hidden)]
    pub use self::storage::snapshot;
    #[doc(hidden)]
    pub use self::storage::wal_writer as writer;
    #[doc(hidden)]
    pub use self::watch_sync as watchers;
    pub use mettle_core::node::{Fatal, Handle, Loss, Member, NodeError, NodeStatus};
    #[doc(hidden)]
    pub mod shell {
        pub use super::event::{Event, Proposal, ProposalWaiter};
        pub use super::event_loop::{EventLoop as Shell, election_ticks};
    }

    /// The events that the event loop handles, and the errors that it returns to callers.
    pub mod event {
        #[doc(hidden)]
        pub use mettle_core::node::event::Written;
        pub use mettle_core::node::event::{
            Defragmented, Event, NodeError, Proposal, ProposalWaiter, ReadWaiter, ReceivedSnapshot,
        };
    }

    /// The event loop: feeds events to the Raft core and to the node's components, and dispatches each `Ready`.
    pub mod event_loop {
        pub use mettle_core::node::event_loop::{EventLoop, election_ticks};
    }

    /// The API services' interface to the node: proposals, `ReadIndex`, and access to the store and the Raft status.
    pub mod handle {
        #[doc(hidden)]
        pub use mettle_core::node::handle::NodeError;
        pub use mettle_core::node::handle::{Handle, Member, NodeStatus};
    }

    /// Integrity: detects and repairs corruption, diverged states, and stale or forked data directories.
    pub mod integrity {

        /// Repair metrics: how often this process found storage corruption, how it was repaired, and how long that took.
        pub mod repair_stats {
            #[doc(hidden)]
            pub use mettle_core::node::integrity::repair_stats::{Means, Tally};
            pub use mettle_core::node::integrity::repair_stats::{
                RepairMethod, RepairStats, Repairs,
            };
        }

        /// The scrubber: slowly reads the store and the WAL from disk, to find corruption while peers can still repair it.
        pub mod scrub {}
    }

    /// Leases: the task that tracks their deadlines, serves renewals, and proposes expiries.
    pub mod lease {

        /// The lessor: tracks lease deadlines on the leader, and proposes to expire the leases that are due.
        pub mod lessor {
            #[doc(hidden)]
            pub use mettle_core::node::lease::lessor::{Ask, Word};
            pub use mettle_core::node::lease::lessor::{LessorMessage, LessorRequest};
        }
    }

    /// Membership: bootstrap, membership changes, learner promotion, and the rejoin of a member that lost its WAL.
    pub mod membership {

        /// Derives the initial members and their peer addresses from the configuration.
        pub mod initial_members {
            pub use mettle_core::node::membership::initial_members::{
                founders, membership, others,
            };
        }
    }

    /// The node's counters and latency histograms, accumulated since the process started.
    pub mod metrics {
        #[doc(hidden)]
        pub use mettle_core::node::metrics::Count;
        pub use mettle_core::node::metrics::{Counter, InProgress, Metrics};
    }

    /// Tracks local clients' pending proposals, and decides which must be submitted or resubmitted.
    pub mod proposals {
        #[doc(hidden)]
        pub use mettle_core::node::proposals::Office;
        pub use mettle_core::node::proposals::{Leadership, Proposals};
    }

    /// Batches linearizable reads into `ReadIndex` rounds, and retries rounds that get no response.
    pub mod reads {
        pub use mettle_core::node::reads::Reads;
        #[doc(hidden)]
        pub use mettle_core::node::reads::Waiter;
    }

    /// Storage: the tasks that write the WAL and apply entries, and the event loop's handling of log truncation,
    /// incoming snapshots and downgrades.
    pub mod storage {

        /// The applier task: applies committed entries to the store and notifies the watchers.
        pub mod applier {
            pub use mettle_core::node::storage::applier::{Export, Job};
        }

        /// Auto-compaction: the leader compacts the key history by age or by number of revisions.
        pub mod auto_compaction {}

        /// The ballast file: reserved disk space that is released when the disk fills up.
        pub mod ballast {
            pub use mettle_core::node::storage::ballast::{Ballast, FILE};
        }

        /// A `Disk` wrapper that retries writes after releasing the `Ballast` on ENOSPC, and retries reads after EIO.
        pub mod ballast_disk {
            pub use mettle_core::node::storage::ballast_disk::BallastDisk;
            #[doc(hidden)]
            pub use mettle_core::node::storage::ballast_disk::Ballasted;
        }

        /// Opens the state file, and exports, imports and installs snapshots. A crash at any point leaves either the old store
        /// or the new one.
        pub mod snapshot {
            pub use mettle_core::node::storage::snapshot::{
                STATE_FILE, STATE_FILE_NEW, open_state, put_in_place, remove_if_there, write,
            };
        }

        /// The WAL writer task: makes appends durable with group commit.
        pub mod wal_writer {
            pub use mettle_core::node::storage::wal_writer::{Job, run};
        }
    }

    /// The watch sync task: catches up unsynced watchers and sends periodic progress notifications.
    pub mod watch_sync {
        pub use mettle_core::node::watch_sync::run;
    }
}

/// The peer transport: gRPC on the peer URL, with bounded outboxes that drop messages when full.
pub mod peer {
    #[doc(hidden)]
    pub use mettle_core::peer::{
        Acquaintances, Allowance, Beginning, Counts, Disowned, FirstLives, LeaseQuestion, Lent,
        Own, Register, Share, Speaker, Standing, Stranger, WaySettings,
    };
    pub use mettle_core::peer::{
        AdvertisedState, BootState, ByteBudget, BytePermit, Caller, Callers, Closed, Condition,
        ConnectionSettings, FirstIncarnations, History, Inbox, KnownPeers, LEASE_QUESTIONS_MAX,
        LeaseQuery, LeaseTime, LocalPeer, PEER_FORMAT_VERSION, PeerCounters, PeerHello,
        PeerListener, PeerRegistry, PeerService, PeerStatus, Peers, Position, RECORDS_MAX,
        Received, RecordCopies, RecordName, RecordSource, RejectReason, Rejection, Report, Roster,
        Snapshot, Spawn, Traffic, ask_members, ask_records, ask_report, ask_standing, ask_state,
        dial_period, reach, supports_auth,
    };
}

/// Re-exports `mettle_platform`, the server's interface to disk, network, clock and entropy.
pub mod platform {
    #[cfg(not(madsim))]
    pub use mettle_core::platform::real;
    pub use mettle_core::platform::{
        BoxFuture, Clock, Disk, Elapsed, Entropy, File, Listener, Net, Open, Platform, Sleep,
        StateFile, Stream, Timer, TlsSession, Unreadable, blocking, briefly, reading, storing,
        timeout,
    };
}

/// Re-exports the gRPC transport, which runs over the platform's byte streams and is defined in the platform crate.
pub mod transport {
    pub use mettle_platform::transport::*;
}

/// The write-ahead log (WAL), which durably stores a member's Raft log entries and hard state.
pub mod wal {
    #[doc(hidden)]
    pub use mettle_core::wal::Swept;
    pub use mettle_core::wal::{
        DIR, Damage, Options, Recovered, Scan, Sweep, SweepResult, Wal, WalError, damage_in,
        is_recycled, own_paths, owner, segment_paths,
    };
}

/// The watch hub: tracks all watchers, their progress, and the responses queued for clients.
pub mod watch {
    pub use mettle_core::watch::{
        EventIds, Hub, LoadedHistory, NO_WATCHER, PendingReads, SharedEvent, StreamId, WatchBody,
        WatchRejected, WatchRequest, WatchResponse,
    };
    #[doc(hidden)]
    pub use mettle_core::watch::{Found, Limits, Missing, Sharing};
}
