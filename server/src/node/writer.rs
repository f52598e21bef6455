//! The log writer: a task of its own that makes appends durable, several with one sync.
//!
//! A group of appends is what waits when the writer comes back for more. What arrives while the group
//! is written belongs to the next one: a disk that is slower than its load would otherwise write for
//! ever and acknowledge nothing.
//!
//! No append waits for a cut: the cut becomes durable with the next group, or with the seal. The [`Sweeper`] takes old
//! segments away meanwhile. A segment that is nearly full is closed after a group, if nobody waits.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;

use super::Fatal;
use super::ballast::Ballast;
use super::event::Event;
use super::gathered::Gathered;
use super::metrics::Metrics;
use super::sweeper::Sweeper;
use crate::command::Downgrade;
use crate::consensus::types::{AppendBatch, AppendToken, SnapshotMark};
use crate::platform::Platform;
use crate::wal::Wal;
use crate::{planted, probe};

/// After so long without an append the log seals itself, so that its end can be judged at boot.
const SEAL_AFTER: Duration = Duration::from_millis(500);
/// Pause before a full disk is tried again.
const LOOK_FOR_SPACE_AFTER: Duration = Duration::from_secs(1);

/// What the loop asks of the writer.
pub enum Job {
    /// Make this durable and say so.
    Append(AppendBatch),
    /// Entries up to here are not needed any more.
    Cut(SnapshotMark),
    /// The same, and a start would refuse a damaged segment before here. So the old segments go before the next append.
    CutDamage(SnapshotMark),
    /// Write the format that this setting asks for. An enabled one is answered by [`Event::LogDowngraded`].
    Follow(Downgrade),
}

/// Works until the loop is gone.
///
/// # Errors
/// When storage fails.
pub async fn run(
    wal: Wal,
    platform: Platform,
    ballast: Arc<Ballast>,
    metrics: Arc<Metrics>,
    jobs: mpsc::UnboundedReceiver<Job>,
    inbox: mpsc::Sender<Event>,
) -> Result<(), Fatal> {
    let (is_one_by_one, is_endless) = (planted!("S23"), planted!("S15"));
    let bytes_max = if is_one_by_one || is_endless { 0 } else { wal.options().batch_bytes };
    let gathered = Gathered::new(bytes_max);
    let (sweeper, sweeping) = Sweeper::new();
    let mut writer =
        Writer { wal, platform, ballast, metrics, jobs, inbox, gathered, sweeper, sealed: true };
    tokio::select! {
        biased;
        ended = writer.work() => ended,
        () = sweeping => unreachable!("the writer holds the sweeper"),
    }
}

/// How long the writer waits for a job before it does something by itself.
fn pause(has_space: bool) -> Duration {
    if has_space { SEAL_AFTER } else { LOOK_FOR_SPACE_AFTER }
}

/// What came with a group, and is done after its appends.
#[derive(Default)]
struct Upkeep {
    /// The cut that cuts most.
    cut: Option<SnapshotMark>,
    has_damage: bool,
    downgrade: Option<Downgrade>,
}

impl Upkeep {
    fn add(&mut self, mark: SnapshotMark) {
        if self.cut.as_ref().is_none_or(|cut| cut.index < mark.index) {
            self.cut = Some(mark);
        }
    }
}

struct Writer {
    wal: Wal,
    platform: Platform,
    ballast: Arc<Ballast>,
    metrics: Arc<Metrics>,
    jobs: mpsc::UnboundedReceiver<Job>,
    inbox: mpsc::Sender<Event>,
    gathered: Gathered,
    sweeper: Sweeper,
    /// Nothing was appended or cut since the log sealed itself.
    sealed: bool,
}

impl Writer {
    async fn work(&mut self) -> Result<(), Fatal> {
        while let Some(first) = self.next().await? {
            self.wait_for_space().await?;
            // Nobody waits for a cut: what is durable was said first.
            let Upkeep { cut, has_damage, downgrade } = self.write(first).await?;
            if let Some(mark) = cut {
                self.wal.cut(&mark).await?;
                self.sealed = false;
            }
            if has_damage {
                self.clear_out().await?;
                let _ = self.inbox.send(Event::LogMended).await;
            }
            if let Some(downgrade) = downgrade {
                self.follow(downgrade).await?;
            }
        }
        Ok(())
    }

    async fn follow(&mut self, downgrade: Downgrade) -> Result<(), Fatal> {
        if !downgrade.is_enabled() {
            self.wal.resume_recycling();
            return Ok(());
        }
        self.sweeper.finish(&mut self.wal).await?;
        let is_done = self.wal.stop_recycling().await?;
        let _ = self.inbox.send(Event::LogDowngraded { downgrade, is_done }).await;
        Ok(())
    }

    /// On a full disk the log takes nothing: what is left there is for the state.
    async fn wait_for_space(&mut self) -> Result<(), Fatal> {
        while !self.finds_space().await? {
            self.platform.clock.sleep(LOOK_FOR_SPACE_AFTER).await;
        }
        Ok(())
    }

    /// Whether there is space; takes the ballast's again if it was given up.
    async fn finds_space(&mut self) -> Result<bool, Fatal> {
        if self.ballast.is_held() {
            return Ok(true);
        }
        self.clear_out().await?;
        let is_found = self.ballast.hold(&self.platform.disk).await;
        if is_found {
            probe!("disk has space again");
            tracing::info!("the disk has space again: the member takes writes");
        }
        Ok(is_found)
    }

    /// Makes a cut durable now, and removes all old segments and spares: the disk is full, or one of them is damaged.
    async fn clear_out(&mut self) -> Result<(), Fatal> {
        self.sweeper.finish(&mut self.wal).await?;
        self.wal.remove_spares().await?;
        self.wal.sync().await?;
        while self.wal.remove_oldest(false).await? {}
        Ok(())
    }

    /// The next job. When none comes for a while the log seals itself. While the disk is full, puts are
    /// refused and may bring none: then the writer looks for space by itself.
    async fn next(&mut self) -> Result<Option<Job>, Fatal> {
        let looks = !planted!("S20");
        let mut has_space = if looks { self.finds_space().await? } else { self.ballast.is_held() };
        let clock = self.platform.clock.clone();
        let mut timer = clock.sleep(pause(has_space));
        loop {
            self.sweeper.go_on(&mut self.wal, self.ballast.is_held()).await?;
            let is_sweeping = self.wal.is_sweeping();
            tokio::select! {
                biased;
                job = self.jobs.recv() => return Ok(job),
                () = self.ballast.given_up() => {
                    has_space = false;
                    self.clear_out().await?;
                }
                () = &mut timer, if !has_space || !self.sealed => {
                    if has_space {
                        self.wal.seal().await?;
                        self.sealed = true;
                    } else if looks {
                        has_space = self.finds_space().await?;
                    }
                }
                ended = self.sweeper.finish(&mut self.wal), if is_sweeping => {
                    ended?;
                    // The timer runs on: many sweeps must not put the seal off.
                    continue;
                }
            }
            timer = clock.sleep(pause(has_space));
        }
    }

    /// Writes all that waits now, and tells the loop as soon as something is durable: after one sync,
    /// or earlier where the log began a new segment. Answers what is left to do.
    async fn write(&mut self, first: Job) -> Result<Upkeep, Fatal> {
        let (mut last, mut upkeep) = (None, Upkeep::default());
        let mut waiting = if planted!("S15") { usize::MAX } else { self.jobs.len() };
        let mut next = Some(first);
        while let Some(job) = next {
            match job {
                Job::Append(batch) => {
                    if let Some(batch) = self.gathered.add(batch) {
                        self.append(&batch, &mut last).await?;
                    }
                }
                Job::Follow(downgrade) => upkeep.downgrade = Some(downgrade),
                Job::Cut(mark) => upkeep.add(mark),
                Job::CutDamage(mark) => {
                    upkeep.add(mark);
                    upkeep.has_damage = true;
                }
            }
            next = if waiting > 0 { self.jobs.try_recv().ok() } else { None };
            waiting = waiting.saturating_sub(1);
        }
        if let Some(batch) = self.gathered.take() {
            self.append(&batch, &mut last).await?;
            let began = self.platform.clock.now();
            self.wal.sync().await?;
            self.metrics.log_syncs.took(self.platform.clock.now() - began);
            self.tell(last).await;
            if self.jobs.is_empty() && self.ballast.is_held() {
                self.wal.roll_ahead().await?;
            }
        }
        Ok(upkeep)
    }

    /// Appends a batch. Where that began a segment, `last`, the batch before, became durable.
    async fn append(
        &mut self,
        batch: &AppendBatch,
        last: &mut Option<AppendToken>,
    ) -> Result<(), Fatal> {
        self.wal.append(batch).await?;
        let before = last.replace(batch.token);
        if before.is_some() && self.wal.unsynced() == 1 && !planted!("S15") {
            self.tell(before).await;
        }
        Ok(())
    }

    /// Tells the loop up to which batch the log is durable.
    async fn tell(&mut self, token: Option<AppendToken>) {
        if let Some(token) = token {
            self.sealed = false;
            let _ = self.inbox.send(Event::Persisted(token)).await;
        }
    }
}
