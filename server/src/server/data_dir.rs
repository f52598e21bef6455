//! Marker files that pass a detected problem on to the next boot, and the directory where repairs set old data aside.
//!
//! Marker files are empty, so that they can be created on a full disk. Each startup rechecks the reason for a marker.

use std::io::ErrorKind;
use std::sync::Arc;

use mettle_core::consensus::types::SafetyViolation;
use mettle_core::node::membership::members_file::{self, MembersFile};
use mettle_core::node::storage::snapshot::{STATE_FILE, remove_if_there};
use mettle_core::node::{Fatal, Loss, membership::known_peers_file};
use mettle_core::platform::{Disk, Open};
use mettle_core::wal;

use crate::{planted, probe};

/// Directory with one numbered subdirectory for each time that data was set aside.
const SET_ASIDE: &str = "set-aside";
/// Maximum number of subdirectories in `SET_ASIDE`. A repair that needs another one fails.
const SET_ASIDE_MAX: usize = 16;
const COPY_BYTES: usize = 4 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Marker {
    /// The WAL was missing or could not be opened. It is trusted again if a later attempt opens it.
    LogUnread,
    /// The WAL is stale: it lacks votes or entries that the member has acknowledged.
    LogLost,
    /// Accompanies [`Marker::LogLost`]: the WAL is not even a consistent copy from an earlier time.
    LogDamaged,
    StateLost,
    /// The store is readable, but its digest differs from the quorum's.
    StateDiffers,
    /// So many peers have a diverged cluster history that the member cannot reach a quorum.
    Forked,
    /// The member ran as a single-member cluster while another cluster listed it.
    Superseded,
    Removed,
    /// `--force-new-cluster` was applied, and the member has not been started without the flag since.
    Forced,
}

impl Marker {
    /// The markers that block a normal startup, in removal order: a marker that adds detail to another follows it.
    pub(super) const FINDINGS: [Marker; 8] = [
        Marker::StateLost,
        Marker::StateDiffers,
        Marker::Forked,
        Marker::Superseded,
        Marker::Removed,
        Marker::LogUnread,
        Marker::LogLost,
        Marker::LogDamaged,
    ];

    pub(super) fn file(self) -> &'static str {
        match self {
            Marker::LogUnread => "log.unread",
            Marker::LogLost => "log.lost",
            Marker::LogDamaged => "log.damaged",
            Marker::StateLost => "state.lost",
            Marker::StateDiffers => "state.differs",
            Marker::Forked => "history.differs",
            Marker::Superseded => "cluster.found",
            Marker::Removed => "member.removed",
            Marker::Forced => "cluster.forced",
        }
    }
}

/// A data directory, with a cached listing of its files.
pub(super) struct DataDir {
    disk: Arc<dyn Disk>,
    names: Vec<String>,
}

impl DataDir {
    pub(super) async fn read(disk: &Arc<dyn Disk>) -> Result<DataDir, Fatal> {
        let names = disk.list("").await.map_err(Fatal::io("list the data directory"))?;
        Ok(DataDir { disk: disk.clone(), names })
    }

    pub(super) fn has(&self, marker: Marker) -> bool {
        self.names.iter().any(|name| name == marker.file())
    }

    pub(super) fn has_state(&self) -> bool {
        self.names.iter().any(|name| name == STATE_FILE)
    }

    pub(super) async fn has_files(&self) -> Result<bool, Fatal> {
        Ok(self.has_state() || !self.log_paths().await?.is_empty())
    }

    /// Durably creates the marker files, in order.
    pub(super) async fn mark(&mut self, markers: &[Marker]) -> Result<(), Fatal> {
        for name in markers.iter().map(|marker| marker.file()) {
            let write = async { self.disk.open(name, Open::Truncate).await?.sync_data().await };
            write.await.map_err(Fatal::io(format!("write {name}")))?;
            self.sync("").await?;
            self.names.push(name.to_owned());
        }
        Ok(())
    }

    /// Durably removes the marker files that exist, in order.
    pub(super) async fn clear(&mut self, markers: &[Marker]) -> Result<(), Fatal> {
        for &marker in markers {
            if self.has(marker) {
                remove_if_there(&self.disk, marker.file()).await?;
                self.sync("").await?;
                self.names.retain(|name| name != marker.file());
            }
        }
        Ok(())
    }

    async fn sync(&self, directory: &str) -> Result<(), Fatal> {
        self.disk.sync_dir(directory).await.map_err(Fatal::io("sync the data directory"))
    }

    async fn log_paths(&self) -> Result<Vec<String>, Fatal> {
        wal::own_paths(&*self.disk).await.map_err(Fatal::io("list the WAL segments"))
    }

    /// Fails if there is a state file but no WAL, which is always created first.
    ///
    /// The only voter has no other evidence of the loss: no peer remembers it, and its state file may still be empty.
    /// So this must run before anything creates an empty WAL.
    pub(super) async fn require_log(&self) -> Result<(), Fatal> {
        if planted!("sole_voter_founds_again") {
            return Ok(());
        }
        // A superseded member may have crashed while it set its files aside.
        if self.has(Marker::Superseded) || !self.log_paths().await?.is_empty() {
            return Ok(());
        }
        if DataDir::read(&self.disk).await?.has_state() { Err(Fatal::LogLost) } else { Ok(()) }
    }

    /// The removal is durable only after the next sync of the WAL directory.
    pub(super) async fn remove_log(&self) -> Result<(), Fatal> {
        for path in self.log_paths().await? {
            remove_if_there(&self.disk, &path).await?;
        }
        Ok(())
    }

    pub(super) async fn remove_state(&self) -> Result<(), Fatal> {
        remove_if_there(&self.disk, STATE_FILE).await?;
        self.sync("").await
    }

    /// A WAL that returned after a power loss would override the identity in the next `members` file.
    async fn sync_log_removal(&self) -> Result<(), Fatal> {
        if planted!("wal_removal_not_synced") {
            return Ok(());
        }
        match self.disk.sync_dir(wal::DIR).await {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            synced => synced.map_err(Fatal::io("sync the WAL directory")),
        }
    }

    /// Durably removes the store, the WAL, the `members` and known-peers files, and all markers that block startup.
    pub(super) async fn forget_member(&mut self) -> Result<(), Fatal> {
        self.remove_state().await?;
        self.remove_log().await?;
        self.sync_log_removal().await?;
        for name in [members_file::FILE, known_peers_file::FILE] {
            remove_if_there(&self.disk, name).await?;
        }
        self.sync("").await?;
        self.clear(&Marker::FINDINGS).await
    }

    /// Moves the state file, and the WAL if `with_log`, into a new `set-aside/` subdirectory, which is never deleted.
    pub(super) async fn set_aside(&self, with_log: bool) -> Result<(), Fatal> {
        let failed = || Fatal::io("set the member's data aside");
        self.disk.create_dir(SET_ASIDE).await.map_err(failed())?;
        let taken = self.disk.list(SET_ASIDE).await.map_err(failed())?;
        let Some(number) = (1..=SET_ASIDE_MAX).find(|number| !taken.contains(&number.to_string()))
        else {
            let why = format!(
                "{SET_ASIDE}/ already has {SET_ASIDE_MAX} subdirectories: move them out of the data directory"
            );
            return Err(failed()(std::io::Error::other(why)));
        };
        let directory = format!("{SET_ASIDE}/{number}");
        let log = format!("{directory}/{}", wal::DIR);
        self.disk.create_dir(&log).await.map_err(failed())?;
        for parent in ["", SET_ASIDE, &directory] {
            self.sync(parent).await?;
        }
        let paths = if with_log { self.log_paths().await? } else { Vec::new() };
        for path in paths.iter().map(String::as_str).chain([STATE_FILE]) {
            self.move_file(path, &format!("{directory}/{path}"), &log).await.map_err(failed())?;
        }
        for parent in
            [&log, &directory, ""].into_iter().chain((!paths.is_empty()).then_some(wal::DIR))
        {
            self.sync(parent).await?;
        }
        probe!("data set aside");
        tracing::error!(
            directory,
            "moved this member's data aside because it may hold writes that the cluster lacks. Use `mettled snapshot \
             save --salvage` to read that directory"
        );
        Ok(())
    }

    /// Renames a file. If the WAL is on another device, copies the file into the directory `log` and removes it.
    async fn move_file(&self, from: &str, to: &str, log: &str) -> std::io::Result<()> {
        match self.disk.rename(from, to).await {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            Err(error) if error.kind() == ErrorKind::CrossesDevices => {}
            moved => return moved,
        }
        let (old, new) = (
            self.disk.open(from, Open::Existing).await?,
            self.disk.open(to, Open::Truncate).await?,
        );
        for offset in (0..old.len().await?).step_by(crate::threshold!(COPY_BYTES, 4096)) {
            new.write_at(
                offset,
                old.read_at(offset, crate::threshold!(COPY_BYTES, 4096)).await?.into(),
            )
            .await?;
        }
        new.sync_data().await?;
        self.disk.sync_dir(log).await?;
        self.disk.remove(from).await
    }
}

/// A fatal error, and the phase in which it occurred.
pub(super) enum End {
    /// The error occurred before the member took part in Raft.
    Starting(Fatal),
    Running(Fatal),
}

/// Writes the marker files that tell the next boot what to repair. `declared` is the number of voters in the flags.
pub(super) async fn write_markers(end: End, declared: usize, disk: &Arc<dyn Disk>) -> Fatal {
    let is_starting = matches!(end, End::Starting(_));
    let (End::Starting(fatal) | End::Running(fatal)) = end;
    // The leader's heartbeat can reveal an old copy before a peer rejects it. At startup, the same error means that the
    // files contradict each other.
    let is_old_copy =
        !is_starting && matches!(fatal, Fatal::Broken(SafetyViolation::LostEntries { .. }));
    let is_old_copy = if planted!("old_copy_marked_as_damaged") { false } else { is_old_copy };
    let markers: &[Marker] = match (&fatal, fatal.loss()) {
        (Fatal::Removed { .. }, _) if !is_starting => &[Marker::Removed],
        (Fatal::Forked, _) => &[Marker::Forked],
        // The marker file, if one is needed, has already been written.
        (Fatal::Superseded { .. }, _) => &[],
        (Fatal::Disowned { .. }, _) => &[Marker::LogLost],
        _ if is_old_copy => &[Marker::LogLost],
        (Fatal::Differs { .. }, _) => &[Marker::StateDiffers],
        (_, None) => return fatal,
        (_, Some(Loss::State)) => &[Marker::StateLost],
        (_, Some(Loss::Log)) => {
            if !MembersFile::read(&**disk).await.unwrap_or_default().others_decide(declared) {
                return Fatal::BeyondHelp(Box::new(fatal));
            }
            if is_starting || fatal.is_unreadable() {
                &[Marker::LogUnread]
            } else {
                &[Marker::LogDamaged, Marker::LogLost]
            }
        }
    };
    if let Err(error) = (DataDir { disk: disk.clone(), names: Vec::new() }).mark(markers).await {
        // The next boot will detect the problem again.
        tracing::warn!(%error, "failed to write the corruption marker file");
    }
    if matches!(fatal, Fatal::Removed { .. }) { fatal } else { Fatal::StartsAnew(Box::new(fatal)) }
}

#[cfg(not(madsim))]
#[cfg(test)]
mod tests {
    use mettle_core::platform::real::{Security, Syncs, secure_platform};

    use super::*;

    #[tokio::test]
    async fn an_old_copy_gets_the_same_marker_however_it_is_detected() {
        let short = || Fatal::Broken(SafetyViolation::LostEntries { known: 69, last: 60 });
        let rejected = Fatal::Disowned { by: 2, why: String::new() };
        for (case, end, voters, marker) in [
            ("rejection", End::Running(rejected), 3, Marker::LogLost),
            ("heartbeat", End::Running(short()), 3, Marker::LogLost),
            ("two-voters", End::Running(short()), 2, Marker::LogLost),
            ("inconsistent", End::Starting(short()), 3, Marker::LogUnread),
        ] {
            let name = format!("mettle-old-copy-marker-{}-{case}", std::process::id());
            let folder = std::env::temp_dir().join(name);
            drop(std::fs::remove_dir_all(&folder));
            let platform = secure_platform(&folder, Security::default(), Syncs::Skipped).unwrap();

            let fatal = write_markers(end, voters, &platform.disk).await;

            assert!(matches!(fatal, Fatal::StartsAnew(_)), "{case}: {fatal}");
            let dir = DataDir::read(&platform.disk).await.unwrap();
            let found: Vec<_> = Marker::FINDINGS.into_iter().filter(|it| dir.has(*it)).collect();
            assert_eq!(found, [marker], "{case}");
            std::fs::remove_dir_all(&folder).unwrap();
        }
    }
}
