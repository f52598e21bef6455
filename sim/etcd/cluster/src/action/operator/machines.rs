//! The operator's steps on machines: their processes, flags, data directories and offline tools.

mod planned;
mod spares;

use std::time::Duration;

use mettle_observe::model::Flags;
use mettle_platform::{BoxFuture, Platform, timeout};
use mettle_world::disk::{FileClass, Image};
use mettle_world::member::Member;
use mettle_world::stream::FaultId;

use super::Operator;
use crate::target::{Backup, RestoreOptions, Settings, Tools};
pub(crate) use spares::Spares;

/// The time allowed for a graceful stop, a download or an offline tool.
pub(super) const TIMEOUT: Duration = Duration::from_secs(10);

/// The machines that an operator works on: those of the run's cluster, or [`Spares`].
pub(crate) trait Machines {
    /// How often the operator checks whether a process has stopped.
    const POLL: Duration;
    /// The time after which an offline tool is abandoned. It would hang if a fault cut its machine's power.
    const TOOL_TIMEOUT: Option<Duration>;

    fn flags(&self, member: Member) -> Flags;

    /// Sets the flags for the member's next start.
    fn set_flags(&mut self, member: Member, flags: Flags);

    /// Starts the member with its flags.
    fn start(&mut self, member: Member);

    /// Sends SIGTERM. Returns whether a process received it.
    fn terminate(&self, member: Member) -> bool;

    fn is_running(&self, member: Member) -> bool;

    /// Kills the member's process, and keeps it down until the next [`Machines::start`].
    fn kill(&mut self, member: Member);

    /// Replaces the data directory of a stopped member with an image, or deletes it.
    fn replace_directory(&self, fault: FaultId, member: Member, image: Option<&Image>);

    /// Starts a process for an offline tool on the machine `on`, with the configuration of `member`.
    fn start_tool(&self, member: Member, on: Member) -> (Settings, Platform);

    /// Ends the process of a tool, which may have written to the data directory.
    fn end_tool(&self, on: Member, has_written: bool);
}

impl<M: Machines> Operator<M> {
    pub(crate) fn start(&mut self, group: &[Member]) {
        for &member in group {
            self.machines.start(member);
        }
    }

    /// Stops members with SIGTERM, and kills those that take too long.
    pub(crate) async fn stop(&mut self, group: &[Member]) {
        let stopping: Vec<_> = group.iter().filter(|it| self.machines.terminate(**it)).collect();
        let until_ns = self.run.now_ns() + TIMEOUT.as_nanos() as u64;
        while self.run.now_ns() < until_ns
            && stopping.iter().any(|it| self.machines.is_running(**it))
        {
            self.run.sleep(M::POLL).await;
        }
        self.kill(group);
    }

    pub(crate) fn kill(&mut self, group: &[Member]) {
        for &member in group {
            self.machines.kill(member);
        }
    }

    pub(crate) fn flags(&self, member: Member) -> Flags {
        self.machines.flags(member)
    }

    /// Sets the flags for the member's next start. It keeps its peer URL.
    pub(crate) fn set_flags(&mut self, member: Member, flags: Flags) {
        self.machines.set_flags(member, Flags { peer_url: self.flags(member).peer_url, ..flags });
    }

    /// Sets or clears `--force-new-cluster` for the member's next start.
    pub(crate) fn set_force(&mut self, member: Member, force: bool) {
        self.set_flags(member, Flags { force, ..self.flags(member) });
    }

    /// Copies a data directory, as a snapshot of its volume would.
    pub(crate) fn copy(&self, member: Member) -> Image {
        self.run.environment.disk.copy(member)
    }

    /// Replaces the data directory of a stopped member with a copy.
    pub(crate) fn put_back(&self, member: Member, copy: &Image) {
        self.machines.replace_directory(self.fault, member, Some(copy));
    }

    /// Gives a stopped member the WAL of a copy.
    pub(crate) fn mount_wal(&self, member: Member, copy: &Image) {
        self.put_back(member, &self.copy(member).with_files_of(FileClass::Wal, copy));
    }

    /// Deletes the data directory of a stopped member.
    pub(crate) fn wipe(&self, member: Member) {
        self.machines.replace_directory(self.fault, member, None);
    }

    /// Runs `snapshot save` on the data directory of `member`, which is on the stopped machine `on`.
    pub(crate) async fn save(&self, member: Member, on: Member) -> Option<Backup> {
        self.run_tool(member, on, false, <dyn Tools>::save).await?
    }

    /// Like [`Operator::save`], with `--salvage`.
    pub(crate) async fn salvage(&self, member: Member, on: Member) -> Option<Backup> {
        let found = self.run_tool(member, on, false, <dyn Tools>::salvage).await??;
        Some(Backup { file: found.file.ok()?, writes_left: found.writes_left })
    }

    /// Runs `snapshot restore` for a stopped member, with its flags.
    pub(crate) async fn restore(
        &self,
        member: Member,
        file: &[u8],
        options: RestoreOptions,
    ) -> Result<(), String> {
        let run = &self.run;
        if !run.capabilities().has_linked_tools {
            let (machine, until_ns) =
                ((member, self.flags(member)), run.now_ns() + TIMEOUT.as_nanos() as u64);
            let own = run.target.restore(run.environment.clone(), machine, file.to_vec(), until_ns);
            return own.await.then_some(()).ok_or("the restore failed".to_owned());
        }
        let restore = |tools: &dyn Tools, settings: &_, platform: &_| {
            tools.restore(settings, platform, file, options)
        };
        self.run_tool(member, member, true, restore).await.ok_or("the restore timed out")?
    }

    /// Returns `None` after a timeout.
    async fn run_tool<T>(
        &self,
        member: Member,
        on: Member,
        writes: bool,
        tool: impl FnOnce(&dyn Tools, &Settings, &Platform) -> BoxFuture<'static, T>,
    ) -> Option<T> {
        let (settings, platform) = self.machines.start_tool(member, on);
        let running = tool(self.run.tools(), &settings, &platform);
        let result = match M::TOOL_TIMEOUT {
            Some(limit) => timeout(&*platform.clock, limit, running).await.ok(),
            None => Some(running.await),
        };
        self.machines.end_tool(on, writes);
        result
    }
}
