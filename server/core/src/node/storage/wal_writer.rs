//! The WAL writer task: makes appends durable with group commit.
//!
//! A group consists of the appends that are queued when the writer becomes idle. Appends that arrive while it is being
//! written go into the next group. Otherwise an overloaded disk would keep writing and never fsync or acknowledge.
//!
//! Appends never wait for a truncation, which becomes durable with the next group or when the WAL is sealed. The
//! [`Sweeper`] removes old segments in the background. A nearly full segment is rolled over early when idle.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;

use crate::command::Downgrade;
use crate::consensus::types::{AppendBatch, AppendToken, SnapshotMark};
use crate::node::Fatal;
use crate::node::event::Event;
use crate::node::metrics::Metrics;
use crate::node::storage::ballast::Ballast;
use crate::node::storage::batch_merger::BatchMerger;
use crate::node::storage::wal_sweeper::Sweeper;
use crate::platform::{BoxFuture, Platform};
use crate::wal::Wal;
use crate::{planted, probe};

/// Idle time after which the WAL is sealed, so that recovery can tell corruption of its tail from a torn write.
const SEAL_AFTER: Duration = Duration::from_millis(500);
/// Maximum interval between checks for free space while the disk is full.
const SPACE_POLL_MAX: Duration = Duration::from_secs(1);

/// A request from the event loop to the WAL writer.
pub enum Job {
    /// Make this batch durable, then send [`Event::Persisted`].
    Append(AppendBatch),
    /// Truncate the WAL up to this entry.
    Cut(SnapshotMark),
    /// Like `Cut`, but remove the old segments before the next append: one is corrupt, and recovery would reject it.
    CutDamage(SnapshotMark),
    /// Switch to the format for this downgrade setting. If it is enabled, respond with [`Event::LogDowngraded`].
    Follow(Downgrade),
}

/// Runs jobs until the event loop exits.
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
    work(wal, platform, ballast, metrics, (jobs, inbox), Duration::MAX).await
}

/// Like [`run`], but checks a full disk more often if the election timeout is short.
pub fn work(
    wal: Wal,
    platform: Platform,
    ballast: Arc<Ballast>,
    metrics: Arc<Metrics>,
    queues: (mpsc::UnboundedReceiver<Job>, mpsc::Sender<Event>),
    election_timeout: Duration,
) -> BoxFuture<'static, Result<(), Fatal>> {
    Box::pin(write_jobs(wal, platform, ballast, metrics, queues, election_timeout))
}

async fn write_jobs(
    wal: Wal,
    platform: Platform,
    ballast: Arc<Ballast>,
    metrics: Arc<Metrics>,
    (jobs, inbox): (mpsc::UnboundedReceiver<Job>, mpsc::Sender<Event>),
    election_timeout: Duration,
) -> Result<(), Fatal> {
    let bytes_max = wal.options().batch_bytes;
    let bytes_max =
        if planted!("appends_not_batched", "appends_starve_fsync") { 0 } else { bytes_max };
    let gathered = BatchMerger::new(bytes_max);
    let (sweeper, sweeping) = Sweeper::new();
    let mut writer = Writer {
        wal,
        platform,
        ballast,
        metrics,
        jobs,
        inbox,
        gathered,
        sweeper,
        space_poll: space_poll_interval(election_timeout),
        sealed: true,
    };
    tokio::select! {
        biased;
        ended = writer.work() => ended,
        () = sweeping => unreachable!("the sweep worker runs until the writer is dropped"),
    }
}

/// Returns the interval between checks for free space. The member cannot vote or acknowledge entries until the next
/// check, so the interval scales with the election timeout.
fn space_poll_interval(election_timeout: Duration) -> Duration {
    SPACE_POLL_MAX.min(election_timeout.saturating_mul(2))
}

/// Truncation and downgrade jobs that were queued together with a group of appends. They run after the appends.
#[derive(Default)]
struct Upkeep {
    /// The requested truncation with the highest index.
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
    gathered: BatchMerger,
    sweeper: Sweeper,
    space_poll: Duration,
    /// Whether the WAL is unchanged since it was last sealed.
    sealed: bool,
}

impl Writer {
    /// Returns the idle time before the writer seals the WAL or, on a full disk, checks for free space.
    fn pause(&self, has_space: bool) -> Duration {
        if has_space { SEAL_AFTER } else { self.space_poll }
    }

    async fn work(&mut self) -> Result<(), Fatal> {
        while let Some(first) = self.next().await? {
            self.wait_for_space().await?;
            // Write and acknowledge the appends first, so that none waits for a truncation.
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

    /// Blocks appends while the disk is full. The space released from the ballast is reserved for the store.
    async fn wait_for_space(&mut self) -> Result<(), Fatal> {
        while !self.finds_space().await? {
            self.platform.clock.sleep(self.space_poll).await;
        }
        Ok(())
    }

    /// Returns whether the disk has space, after trying to refill the ballast if it was released.
    async fn finds_space(&mut self) -> Result<bool, Fatal> {
        if self.ballast.is_held() {
            return Ok(true);
        }
        self.clear_out().await?;
        let is_found = self.ballast.reserve(&self.platform.disk).await?;
        if is_found {
            probe!("disk has space again");
            tracing::info!("the disk has space again: accepting writes");
        }
        Ok(is_found)
    }

    /// Syncs the last truncation and removes all old and spare segments, after a full disk or a corrupt segment.
    async fn clear_out(&mut self) -> Result<(), Fatal> {
        self.sweeper.finish(&mut self.wal).await?;
        self.wal.remove_spares().await?;
        self.wal.sync().await?;
        while self.wal.remove_oldest(false).await? {}
        Ok(())
    }

    /// Checks for free space before the writer goes idle.
    async fn finds_space_before_idle(&mut self) -> Result<bool, Fatal> {
        if planted!("full_disk_not_retried") {
            return Ok(self.ballast.is_held());
        }
        self.finds_space().await
    }

    /// Waits for the next job, and seals the WAL if none arrives for a while. On a full disk, puts are rejected and no
    /// job may arrive at all, so the writer polls for free space.
    async fn next(&mut self) -> Result<Option<Job>, Fatal> {
        let mut has_space = self.finds_space_before_idle().await?;
        let clock = self.platform.clock.clone();
        let mut timer = clock.sleep(self.pause(has_space));
        loop {
            self.sweeper.advance(&mut self.wal, self.ballast.is_held()).await?;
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
                    } else {
                        if planted!("full_disk_not_retried") {
                            timer = clock.sleep(self.pause(has_space));
                            continue;
                        }
                        has_space = self.finds_space().await?;
                    }
                }
                ended = self.sweeper.finish(&mut self.wal), if is_sweeping => {
                    ended?;
                    // Keep the timer running, so that frequent sweeps do not postpone the seal.
                    continue;
                }
            }
            timer = clock.sleep(self.pause(has_space));
        }
    }

    /// Writes all currently queued appends, and notifies the event loop as soon as any are durable: after the fsync,
    /// or earlier on a segment rollover. Returns the remaining jobs.
    async fn write(&mut self, first: Job) -> Result<Upkeep, Fatal> {
        let (mut last, mut upkeep) = (None, Upkeep::default());
        let mut waiting = self.jobs.len();
        if planted!("appends_starve_fsync") {
            waiting = usize::MAX;
        }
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
            self.notify_persisted(last).await;
            if self.jobs.is_empty() && self.ballast.is_held() {
                self.wal.roll_ahead().await?;
            }
        }
        Ok(upkeep)
    }

    /// Appends `batch`. If that starts a new segment, the previous batch, `last`, is durable and is acknowledged.
    async fn append(
        &mut self,
        batch: &AppendBatch,
        last: &mut Option<AppendToken>,
    ) -> Result<(), Fatal> {
        self.wal.append(batch).await?;
        let before = last.replace(batch.token);
        if planted!("appends_starve_fsync") {
            return Ok(());
        }
        if before.is_some() && self.wal.unsynced() == 1 {
            self.notify_persisted(before).await;
        }
        Ok(())
    }

    /// Notifies the event loop that the WAL is durable up to `token`.
    async fn notify_persisted(&mut self, token: Option<AppendToken>) {
        if let Some(token) = token {
            self.sealed = false;
            let _ = self.inbox.send(Event::Persisted(token)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn space_poll_scales_with_a_short_election_timeout() {
        assert_eq!(space_poll_interval(Duration::from_millis(150)), Duration::from_millis(300));
        assert_eq!(space_poll_interval(Duration::from_secs(1)), SPACE_POLL_MAX);
    }
}
