//! Opens the data directory of a stopped member, so that its data can be copied.
//!
//! The state file lags the WAL, by seconds if the member was killed. So both are opened as at startup and the committed
//! entries are applied, but no peer is contacted and no new boot is recorded.

use std::io;

use mettle_core::apply::apply_batch;
use mettle_core::command::Command;
use mettle_core::config::Config;
use mettle_core::consensus::types::{Entry, NodeId, Payload, Stored};
use mettle_core::mvcc::{Store, StoreError};
use mettle_core::node::Fatal;
use mettle_core::platform::{Platform, blocking};

use super::startup::{Marker, Misfit, Reading, Record};
use super::storage::Opened;
use super::{contents, data_dir, driver};

/// The data of a stopped member.
#[derive(Debug)]
pub struct Stopped {
    /// The store, with all entries applied that are known to be committed.
    pub store: Store,
    /// Number of later writes in the WAL. Only the other members know whether they are committed.
    pub writes_left: usize,
}

/// Opens the WAL and the store in a data directory. Only the limits are taken from `config`, not the identity.
///
/// # Errors
/// When another process is using the directory, the WAL is missing, or the WAL or the store is damaged.
pub async fn open_stopped(config: &Config, platform: &Platform) -> Result<Stopped, Fatal> {
    let disk = &platform.disk;
    let refused = |why: &str| Fatal::io("open a stopped member")(io::Error::other(why));
    disk.lock().await.map_err(Fatal::io("lock the data directory"))?;
    let files = data_dir::list(platform, config.limits.store).await?;
    if files.owner.is_none() {
        return Err(refused("its WAL is missing, or the WAL header is damaged"));
    }
    let repairs = [Marker::LogLost, Marker::StateLost, Marker::StateDiffers];
    if let Some((_, name)) =
        Marker::FILES.iter().find(|it| repairs.contains(&it.0) && files.markers.contains(&it.0))
    {
        return Err(refused(&format!("it is waiting for a repair ({name}): use another member")));
    }
    // Ignore the configured cluster: its addresses may belong to another member.
    let config = Config { initial_cluster: Vec::new(), ..config.clone() };
    let Record { identity, founders, .. } = Record::load(&files, &driver::flags(&config, 0));
    let found = contents::examine(&config, platform, identity, Reading::Together).await?;
    match found.contents.misfit {
        Some(Misfit::ArbiterStore { .. }) => return Err(StoreError::OfArbiter.into()),
        Some(Misfit::DataStore) => return Err(StoreError::OfDataMember.into()),
        None => {}
    }
    let mut opened = found.opened.ok_or(found.error.unwrap_or(Fatal::LogLost))?;
    opened.assume(&founders);
    let (Opened { store, stored, .. }, own) = (opened, identity.member_id);
    Ok(blocking(disk, move || catch_up(store, stored, own)).await?)
}

/// Applies the entries that are known to be committed.
fn catch_up(store: Store, stored: Stored, own: NodeId) -> Result<Stopped, StoreError> {
    let Stored { hard_state, snapshot, entries, .. } = stored;
    let known = entries.partition_point(|entry| entry.index <= hard_state.commit);
    let (committed, rest) = entries.split_at(known);
    apply_batch(&store, committed)?;
    let decides_alone = |store: &Store| {
        let cluster = store.cluster();
        let changed = Some(&cluster.membership).filter(|membership| !membership.voters.is_empty());
        changed.unwrap_or(&snapshot.membership).voters == [own]
    };
    // Every durable entry in a sole voter's WAL is committed, up to the entry that adds another voter.
    let changes_members = |entry: &Entry| matches!(entry.payload, Payload::Membership { .. });
    for part in rest.split_inclusive(changes_members) {
        if !decides_alone(&store) {
            break;
        }
        apply_batch(&store, part)?;
    }
    let applied = store.applied().index;
    let left = rest.iter().filter(|entry| entry.index > applied && is_write(entry));
    let writes_left = left.count();
    Ok(Stopped { store, writes_left })
}

/// Returns whether `entry` is a client write.
pub(super) fn is_write(entry: &Entry) -> bool {
    let Payload::Command(command) = &entry.payload else { return false };
    Command::decode(command).is_ok_and(|command| command.body.is_write())
}

#[cfg(not(madsim))]
#[cfg(test)]
mod tests {
    use mettle_core::command::{Body, Header, ProposalId};
    use mettle_core::consensus::types::{AppendBatch, AppendToken, HardState};
    use mettle_core::identity::BootId;
    use mettle_core::node::membership::initial_members::founders;
    use mettle_core::node::membership::members_file::MembersFile;
    use mettle_core::platform::real;

    use super::super::storage::open_log;
    use super::*;
    use crate::fixtures::put;
    use crate::flags;

    fn config(flags: &[&str]) -> Config {
        let flags = flags.iter().map(|flag| (*flag).to_owned());
        let mut config = flags::read(flags, []).unwrap().flags.config().unwrap();
        config.limits.store = crate::fixtures::TINY;
        config
    }

    fn entry(own: NodeId, index: u64) -> Entry {
        let id = ProposalId { member: own, boot: 1, sequence: index };
        let command = Command { header: Header::of(id), body: Body::Put(put("k", "v")) }.encode();
        Entry { index, term: 1, payload: Payload::Command(command) }
    }

    /// Returns `(revision, writes_left)` for a member of `cluster` with four writes in its WAL and commit index 2.
    async fn left_by(cluster: &str) -> (i64, usize) {
        let name = format!("mettle-stopped-{}-{}", std::process::id(), cluster.len());
        let folder = std::env::temp_dir().join(name);
        drop(std::fs::remove_dir_all(&folder));
        let platform = real::platform(&folder).unwrap();
        let url = "--initial-advertise-peer-urls=http://127.0.0.1:7001";
        let config_then = config(&["--name=own", url, &format!("--initial-cluster={cluster}")]);
        let identity = config_then.identity().unwrap();
        let own = identity.member_id;
        let (mut wal, _) = open_log(&config_then, &platform, identity).await.unwrap();
        wal.begin_life(BootId { incarnation: 1, boot: 1 }).await.unwrap();
        let batch = AppendBatch {
            token: AppendToken(0),
            hard_state: Some(HardState { term: 1, vote: own, commit: 2 }),
            entries: (1..=4).map(|index| entry(own, index)).collect(),
            snapshot: None,
        };
        wal.append(&batch).await.unwrap();
        wal.sync().await.unwrap();
        drop(wal);
        let kept = MembersFile::of_founders(identity, founders(&config_then));
        kept.write(&*platform.disk).await.unwrap();
        // The default flags have another member's peer URL.
        let Stopped { store, writes_left } = open_stopped(&config(&[]), &platform).await.unwrap();
        let revision = store.revision();
        drop(store);
        std::fs::remove_dir_all(&folder).unwrap();
        (revision, writes_left)
    }

    #[tokio::test]
    async fn an_only_voter_has_committed_all_that_it_wrote() {
        assert_eq!(left_by("own=http://127.0.0.1:7001").await, (5, 0));
    }

    #[tokio::test]
    async fn one_of_several_voters_applies_up_to_its_commit_index() {
        let cluster = "own=http://127.0.0.1:7001,other=http://localhost:2380";
        assert_eq!(left_by(cluster).await, (3, 2));
    }
}
