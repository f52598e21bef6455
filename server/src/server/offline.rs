//! Opens the data directory of a stopped member, so that its data can be copied.
//!
//! The state file lags the WAL, by seconds if the member was killed. So both are opened as at startup and the whole
//! log is applied: the commit index on disk lags too, so any entry may have been acknowledged. The cluster may still
//! discard some of them, so the state file stays as it is.

use std::io;

use mettle_core::apply;
use mettle_core::config::Config;
use mettle_core::mvcc::{Store, StoreError, salvage};
use mettle_core::node::Fatal;
use mettle_core::node::storage::snapshot::STATE_FILE;
use mettle_core::platform::{Platform, blocking};

use super::startup::{Marker, Misfit, Reading, Record};
use super::storage::Opened;
use super::{contents, data_dir, driver};

/// The data of a stopped member.
#[derive(Debug)]
pub struct Stopped {
    /// The store, with every entry of the log applied. Changes to it stay in memory.
    pub store: Store,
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
    let Record { identity, .. } = Record::load(&files, &driver::flags(&config, 0));
    let found = contents::examine(&config, platform, identity, Reading::Together).await?;
    match found.contents.misfit {
        Some(Misfit::ArbiterStore { .. }) => return Err(StoreError::OfArbiter.into()),
        Some(Misfit::DataStore) => return Err(StoreError::OfDataMember.into()),
        None => {}
    }
    let Opened { store, stored, .. } = found.opened.ok_or(found.error.unwrap_or(Fatal::LogLost))?;
    blocking(disk, move || drop(store)).await;
    let file = disk.state_file(STATE_FILE).map_err(Fatal::io(format!("open {STATE_FILE}")))?;
    let replay = move || {
        let store = salvage::open_detached(&file.into(), identity, config.limits.store)?;
        apply::replay(&store, &stored.entries).map(|()| Stopped { store })
    };
    Ok(blocking(disk, replay).await?)
}

#[cfg(not(madsim))]
#[cfg(test)]
mod tests {
    use mettle_core::command::{Body, Command, Header, ProposalId};
    use mettle_core::consensus::types::{
        AppendBatch, AppendToken, Entry, HardState, NodeId, Payload,
    };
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

    #[tokio::test]
    async fn the_copy_has_entries_beyond_the_commit_index_and_the_member_does_not() {
        let cluster = "own=http://127.0.0.1:7001,other=http://localhost:2380";
        let scratch = tempfile::tempdir().unwrap();
        let folder = scratch.path().join("folder");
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
        let Stopped { store } = open_stopped(&config(&[]), &platform).await.unwrap();
        assert_eq!(store.revision(), 5);
        store.flush().unwrap();
        let file = platform.disk.state_file(STATE_FILE).unwrap();
        assert_eq!(Store::open(file, identity, crate::fixtures::TINY).unwrap().revision(), 1);
    }
}
