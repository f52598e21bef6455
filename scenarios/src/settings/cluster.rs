//! `[cluster]`: the number of members, their configuration, and the convergence deadline.

use serde::{Deserialize, Serialize};

use super::value::Least;
use super::{Drawn, Keyed, settings};
use crate::error::LoadError;
use crate::number::{Number, Spread};
use crate::reader::{Keys, Section};
use crate::time::{Draw, SECOND};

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
        /// 1: the last member is an arbiter (`--arbiter`).
        arbiter: T::Number = choice(0..=1, 0, Spread::Even),
        /// Number of members, counted from the last, that are read replicas (`--read-replica`).
        replicas: T::Number = choice(0..=4, 0, Spread::Even),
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
    pub(crate) fn load(root: &Section<'_>) -> Result<Cluster, LoadError> {
        let Some(section) = root.section("cluster", "[cluster]")? else {
            return Err(root
                .complain("cluster", "`[cluster]` is missing")
                .remedy("add `[cluster]` with `members = 3`")
                .into());
        };
        let cluster = Keys::read(Some(&section), Cluster::read)?;
        cluster.check(&section)?;
        Ok(cluster)
    }

    pub(crate) fn read(keys: &mut Keys<'_>) -> Result<Cluster, LoadError> {
        let cluster = Cluster {
            members: keys.choice("members", 1..=5, 3, Spread::Even)?,
            settings: ClusterSettings::read_keys(keys)?,
            converge_ns: keys.time_above_zero("converge_within", 60 * SECOND)?,
        };
        keys.describe("members", "Number of members: 1, 3 or 5.");
        keys.describe(
            "converge_within",
            "Time after the traffic within which all members must agree.",
        );
        Ok(cluster)
    }

    fn check(&self, section: &Section<'_>) -> Result<(), LoadError> {
        let Cluster { members, settings, .. } = self;
        let possible = (members.least()..=members.most())
            .filter(|number| members.within(*number, *number).is_some());
        if let Some(wrong) = possible.into_iter().find(|number| ![1, 3, 5].contains(number)) {
            return Err(section
                .complain("members", format!("unsupported cluster size {wrong}"))
                .remedy("write 1, 3 or 5, or a list of them")
                .into());
        }
        let (arbiters, replicas) = (settings.arbiter.most(), settings.replicas.most());
        if arbiters > 0 && replicas > 0 {
            return Err(section
                .complain("replicas", "a scenario cannot have both an arbiter and read replicas")
                .remedy("write two scenarios")
                .into());
        }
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
