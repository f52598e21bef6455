//! The files that carry a finding from one process to the next, and the data that a repair sets aside.
//!
//! Markers are empty, so that they can be written on a full disk. Each start examines their reasons again.

use std::io::ErrorKind;
use std::sync::Arc;

use crate::node::members_file::{self, Kept};
use crate::node::snapshot::{STATE_FILE, remove_if_there};
use crate::node::{Fatal, Loss, met_file};
use crate::platform::{Disk, Open};
use crate::{probe, wal};

/// Holds one numbered directory for each time that data was set aside.
const SET_ASIDE: &str = "set-aside";
/// With this many, a repair that would set more aside is refused.
const SET_ASIDE_MAX: usize = 16;
const COPY_BYTES: usize = 4 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Marker {
    /// The log could not be opened, or was missing. It counts again once it can be opened.
    LogUnread,
    /// The log is older than what the member promised.
    LogLost,
    /// Beside [`Marker::LogLost`]: the log is not even a true copy of an earlier moment.
    LogDamaged,
    StateLost,
    /// The state is intact, and differs from that of a quorum.
    StateDiffers,
    /// Peers of another history left the member no quorum.
    Forked,
    /// The member served alone while another cluster listed it.
    Superseded,
    Removed,
    /// `--force-new-cluster` has acted, and no start without the flag has followed.
    Forced,
}

impl Marker {
    /// Those that keep a member from starting. A marker that qualifies another is removed after it.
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

/// A data directory, and the names that were in it when it was read.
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

    /// Writes the markers durably, one after the other.
    pub(super) async fn mark(&mut self, markers: &[Marker]) -> Result<(), Fatal> {
        for name in markers.iter().map(|marker| marker.file()) {
            let write = async { self.disk.open(name, Open::Truncate).await?.sync_data().await };
            write.await.map_err(Fatal::io(format!("write {name}")))?;
            self.sync("").await?;
            self.names.push(name.to_owned());
        }
        Ok(())
    }

    /// Removes those of the markers that are there, durably, one after the other.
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
        wal::own_paths(&*self.disk).await.map_err(Fatal::io("list the log"))
    }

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

    /// Removes what says who the member is, and all findings.
    pub(super) async fn forget_member(&mut self) -> Result<(), Fatal> {
        for name in [members_file::FILE, met_file::FILE] {
            remove_if_there(&self.disk, name).await?;
        }
        self.sync("").await?;
        self.clear(&Marker::FINDINGS).await
    }

    /// Moves the state, and the log too if `with_log`, into a new directory. Nothing there is ever deleted.
    pub(super) async fn set_aside(&self, with_log: bool) -> Result<(), Fatal> {
        let failed = || Fatal::io("set the member's data aside");
        self.disk.create_dir(SET_ASIDE).await.map_err(failed())?;
        let taken = self.disk.list(SET_ASIDE).await.map_err(failed())?;
        let Some(number) = (1..=SET_ASIDE_MAX).find(|number| !taken.contains(&number.to_string()))
        else {
            let why = format!(
                "{SET_ASIDE}/ has {SET_ASIDE_MAX} directories: move them out of the data directory"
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
            "this member's data may hold writes that the cluster lacks, and is set aside. `mettled snapshot save \
             --salvage` reads that directory"
        );
        Ok(())
    }

    /// The log may be on a disk of its own. Its files are then copied into the directory `log`.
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
        for offset in (0..old.len().await?).step_by(COPY_BYTES) {
            new.write_at(offset, old.read_at(offset, COPY_BYTES).await?.into()).await?;
        }
        new.sync_data().await?;
        self.disk.sync_dir(log).await?;
        self.disk.remove(from).await
    }
}

/// Why a process ends.
pub(super) enum End {
    /// It found this before it took part in consensus.
    Starting(Fatal),
    Running(Fatal),
}

/// Leaves the markers from which the next process repairs the member. `declared` is the number of voters in the flags.
pub(super) async fn leave_word(end: End, declared: usize, disk: &Arc<dyn Disk>) -> Fatal {
    let is_starting = matches!(end, End::Starting(_));
    let (End::Starting(fatal) | End::Running(fatal)) = end;
    let markers: &[Marker] = match (&fatal, fatal.loss()) {
        (Fatal::Removed { .. }, _) if !is_starting => &[Marker::Removed],
        (Fatal::Forked, _) => &[Marker::Forked],
        // The marker, if one is needed, is there already.
        (Fatal::Superseded { .. }, _) => &[],
        (Fatal::Disowned { .. }, _) => &[Marker::LogLost],
        (Fatal::Differs { .. }, _) => &[Marker::StateDiffers],
        (_, None) => return fatal,
        (_, Some(Loss::State)) => &[Marker::StateLost],
        (_, Some(Loss::Log)) => {
            if !Kept::read(&**disk).await.unwrap_or_default().others_decide(declared) {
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
        // The next process finds out by itself.
        tracing::warn!(%error, "no word of the damage is left in the data directory");
    }
    if matches!(fatal, Fatal::Removed { .. }) { fatal } else { Fatal::StartsAnew(Box::new(fatal)) }
}
