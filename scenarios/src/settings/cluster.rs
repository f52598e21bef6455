//! `[cluster]`: the number of members, their configuration, and the convergence deadline.

use serde::{Deserialize, Serialize};

use super::value::Least;
use super::{Drawn, Keyed, settings};
use crate::error::LoadError;
use crate::number::{Number, Spread};
use crate::reader::{Keys, Section};
use crate::time::{Draw, SECOND};

/// The largest cluster size, including an arbiter and read replicas.
pub const MEMBERS_MAX: u32 = 7;

/// The minimum election timeout, in heartbeat intervals.
const MIN_ELECTION_HEARTBEATS: u64 = 5;

settings! {
    /// The members' configuration.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(
        default,
        deny_unknown_fields,
        bound(
            serialize = "T::Number: Serialize",
            deserialize = "T::Number: Deserialize<'de>, ClusterSettings<T>: Default"
        )
    )]
    pub struct ClusterSettings<T> {
        /// `--heartbeat-interval`.
        heartbeat_ms as "heartbeat": T::Number = milliseconds(100),
        /// `--election-timeout`; at least five heartbeats.
        election_ms as "election": T::Number = milliseconds(1000),
        /// `--snapshot-count`: applied entries between truncations of the log. The default is far below etcd's, so
        /// that a run reaches it.
        snapshot_count: T::Number = choice(1..=1_000_000, 500, Spread::Wide),
        /// Entries that a truncation keeps for slow followers.
        catch_up_entries: T::Number = choice(0..=1_000_000, 100, Spread::Wide),
        /// `--auto-compaction-retention` in seconds. With 0, the clients compact instead.
        retention_s as "retention": T::Number = choice(0..=3600, 0, Spread::Wide),
        /// 1: the last voter is an arbiter (`--arbiter`).
        arbiter: T::Number = choice(0..=1, 0, Spread::Even),
        /// Number of members, counted from the last, that are read replicas (`--read-replica`).
        replicas: T::Number = choice(0..=6, 0, Spread::Even),
    }
}

impl ClusterSettings<Draw> {
    /// Picks concrete values: first a heartbeat interval that leaves a valid election timeout, then an election timeout
    /// of at least five heartbeats.
    pub fn draw(&self, keyed: &mut impl Keyed) -> ClusterSettings {
        let heartbeat =
            self.heartbeat_ms.within(0, self.election_ms.most() / MIN_ELECTION_HEARTBEATS);
        let heartbeat_ms = heartbeat.unwrap_or(Number::One(1)).draw("heartbeat", keyed);
        let election = self.election_ms.within(MIN_ELECTION_HEARTBEATS * heartbeat_ms, u64::MAX);
        let election = election.unwrap_or(Number::One(MIN_ELECTION_HEARTBEATS * heartbeat_ms));
        let settings = ClusterSettings::<Draw> {
            heartbeat_ms: Number::One(heartbeat_ms),
            election_ms: election,
            ..self.clone()
        };
        settings.drawn("", &mut Least, keyed)
    }
}

/// All settings of the `[cluster]` table.
pub(crate) struct Cluster {
    pub(crate) members: Number,
    pub(crate) settings: ClusterSettings<Draw>,
    pub(crate) converge_ns: u64,
}

impl Cluster {
    /// Reads the table, and rejects a configuration with which a member would not start.
    pub(crate) fn load(root: &Section<'_>, members_max: u32) -> Result<Cluster, LoadError> {
        let Some(section) = root.section("cluster", "[cluster]")? else {
            return Err(root
                .complain("cluster", "`[cluster]` is missing")
                .remedy("add `[cluster]` with `members = 3`")
                .into());
        };
        let mut cluster =
            Keys::read(Some(&section), |keys| Cluster::read_up_to(keys, members_max))?;
        if section.is_inherited("members") {
            // Keep the inherited sizes that have room for the roles.
            let needed =
                1 + 2 * cluster.settings.arbiter.least() + cluster.settings.replicas.least();
            cluster.members = cluster.members.within(needed, u64::MAX).unwrap_or(cluster.members);
        }
        cluster.check(&section)?;
        Ok(cluster)
    }

    pub(crate) fn read(keys: &mut Keys<'_>) -> Result<Cluster, LoadError> {
        Cluster::read_up_to(keys, MEMBERS_MAX)
    }

    fn read_up_to(keys: &mut Keys<'_>, members_max: u32) -> Result<Cluster, LoadError> {
        let cluster = Cluster {
            members: keys.choice("members", 1..=members_max.into(), 3, Spread::Even)?,
            settings: ClusterSettings::read_keys(keys)?,
            converge_ns: keys.time_above_zero("converge_within", 60 * SECOND)?,
        };
        keys.describe("members", "Number of members, including an arbiter and read replicas.");
        keys.describe(
            "converge_within",
            "Time after the traffic within which all members must agree.",
        );
        Ok(cluster)
    }

    fn check(&self, section: &Section<'_>) -> Result<(), LoadError> {
        let Cluster { members, settings, .. } = self;
        // The planner lowers drawn roles to what the drawn size allows.
        let (arbiters, replicas) = (settings.arbiter.least(), settings.replicas.least());
        if arbiters + replicas >= members.least() {
            let key = if arbiters > 0 { "arbiter" } else { "replicas" };
            return Err(section
                .complain(
                    key,
                    format!(
                        "`{key}` leaves no voter with data at cluster size {}",
                        members.least()
                    ),
                )
                .remedy("raise `members`, which counts arbiters and replicas too")
                .into());
        }
        if settings.heartbeat_ms.least() == 0 {
            return Err(section
                .complain("heartbeat", "`heartbeat` is shorter than a millisecond")
                .remedy("write at least \"1ms\"")
                .into());
        }
        let (election_ms, heartbeat_ms) =
            (settings.election_ms.most(), settings.heartbeat_ms.least());
        if election_ms < MIN_ELECTION_HEARTBEATS * heartbeat_ms {
            let key = if section.has("election") { "election" } else { "heartbeat" };
            return Err(section
                .complain(
                    key,
                    format!(
                        "`election` ({election_ms} ms) is shorter than five times `heartbeat` \
                         ({heartbeat_ms} ms)"
                    ),
                )
                .remedy("raise `election` or lower `heartbeat`; mettled has the same requirement")
                .into());
        }
        Ok(())
    }
}
