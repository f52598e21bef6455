//! The event loop: feeds events to the Raft core and dispatches the resulting `Ready` to the other tasks.

mod applied;
mod comparing;
mod downgrading;
mod lineage;
mod members;
mod mending;
mod proposed;
mod ready;
mod received;
mod refused;
mod snapshots;
mod standing;

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;

use super::admissions::Admissions;
use super::audit::Audit;
use super::backlog::Backlog;
use super::checks::Checks;
use super::cutting::TruncationPolicy;
use super::event::Event;
use super::handle::Shared;
use super::held::DeferredProposals;
use super::intake::Intake;
use super::promoter::Promoter;
use super::proposals::Proposals;
use super::reads::Reads;
use super::repairs::Means;
use super::stopping::Stopping;
use super::{Fatal, applier, writer};
use crate::command::ProposalId;
use crate::consensus::Core;
use crate::consensus::types::{Index, Role};
use crate::peer::{Allowance, Peers};
use crate::{planted, probe};
use comparing::AUDIT_TICKS;
use downgrading::Downgrading;
use lineage::Markers;
use members::Changes;
use refused::Quorum;
use snapshots::TempStateFile;

pub(crate) use lineage::markers_in;

/// The task that owns and drives the Raft core.
pub struct EventLoop {
    core: Core,
    shared: Arc<Shared>,
    peers: Peers,
    writer: mpsc::UnboundedSender<writer::Job>,
    applier: mpsc::UnboundedSender<applier::Job>,
    reads: Reads,
    proposals: Proposals,
    intake: Intake,
    admissions: Admissions,
    audit: Audit,
    /// Ticks until the leader publishes its state digest again.
    ticks_to_audit: u32,
    checks: Checks,
    backlog: Backlog,
    /// Whether the leader's log, or the connection to the leader, is too full to accept a proposal. Cleared at the next
    /// tick or when entries are applied.
    is_blocked: bool,
    /// The error with which the loop exits at the end of the current batch of events.
    ending: Option<Fatal>,
    applied: Index,
    cutting: TruncationPolicy,
    downgrading: Downgrading,
    temp_file: TempStateFile,
    /// Forwarded proposals that wait for a leadership transfer or an earlier membership change to finish.
    held: DeferredProposals,
    stopping: Stopping,
    changes: Changes,
    promoter: Promoter,
    markers: Markers,
    quorum: Quorum,
    /// The error to return after a graceful shutdown that the member started itself because it was removed.
    leaving: Option<Fatal>,
    /// The repair in progress at startup, and the index that must be applied to complete it.
    first_repair: Option<(Means, Index)>,
}

impl EventLoop {
    pub(crate) fn new(
        core: Core,
        shared: Arc<Shared>,
        peers: Peers,
        allowance: Allowance,
        writer: mpsc::UnboundedSender<writer::Job>,
        applier: mpsc::UnboundedSender<applier::Job>,
    ) -> EventLoop {
        let applied = shared.store().applied().index;
        let retry_ticks = election_ticks(&shared.config).div_ceil(2);
        let start = shared.platform.entropy.next_u64();
        let limits = &shared.config.limits;
        let backlog = Backlog::new(limits.unapplied_bytes);
        let (member, boot) = (shared.identity.member_id, shared.beginning.life.boot);
        let first = ProposalId { member, boot, sequence: shared.register.own().process };
        let proposals = Proposals::new(limits.waiting_proposals, first);
        let reads = Reads::new(shared.identity.member_id, start, retry_ticks, limits.waiting_reads);
        let cutting = TruncationPolicy::new(&shared.config, applied);
        let audit = Audit::new(shared.identity.member_id);
        let checks = Checks::new(limits.checks, shared.config.heartbeat_interval, 2 * retry_ticks);
        let commit = core.status().commit;
        let first_repair = shared.metrics.repairs.under_way().map(|means| (means, commit));
        let markers = Markers::new(&shared.store());
        EventLoop {
            core,
            shared,
            peers,
            writer,
            applier,
            reads,
            proposals,
            intake: Intake::new(allowance),
            admissions: Admissions::default(),
            audit,
            ticks_to_audit: AUDIT_TICKS,
            checks,
            backlog,
            is_blocked: false,
            ending: None,
            applied,
            cutting,
            downgrading: Downgrading::default(),
            temp_file: TempStateFile::default(),
            held: DeferredProposals::default(),
            stopping: Stopping::default(),
            changes: Changes::default(),
            promoter: Promoter::default(),
            markers,
            quorum: Quorum::default(),
            leaving: None,
            first_repair,
        }
    }

    /// Runs until the member is stopped or hits a fatal error.
    pub async fn run(mut self, mut inbox: mpsc::Receiver<Event>) -> Result<(), Fatal> {
        let clock = self.shared.platform.clock.clone();
        let interval = self.shared.config.heartbeat_interval;
        let mut tick_at = clock.now() + interval;
        let mut tick = clock.sleep_until(tick_at);
        // Every event taken from the inbox is handled in the same iteration.
        let turn_events = self.shared.config.limits.turn_events;
        let mut turn = Vec::with_capacity(turn_events);
        if self.core.membership().voters == [self.shared.identity.member_id] {
            // The only voter need not wait for an election timeout.
            self.core.campaign();
        }
        self.mark_term();
        self.follow_members();
        self.follow_downgrade();
        self.process_all()?;
        loop {
            let handled = tokio::select! {
                biased;
                () = &mut tick => {
                    self.tick(clock.now().saturating_duration_since(tick_at));
                    // Skip ticks that were missed during a pause instead of running them in a burst.
                    tick_at = (tick_at + interval).max(clock.now());
                    tick.as_mut().reset(tick_at);
                    1
                }
                taken = inbox.recv_many(&mut turn, turn_events) => {
                    if taken == 0 {
                        return Ok(());
                    }
                    if taken + inbox.len() >= inbox.max_capacity() {
                        probe!("event loop found its inbox full");
                    }
                    if taken == turn_events {
                        probe!("event loop took a full turn");
                        if planted!("busy_loop_drops_event") {
                        turn.truncate(turn_events - 1);
                        }
                    }
                    for event in turn.drain(..) {
                        match event {
                            Event::Fatal(fatal) => return Err(fatal),
                            Event::Stopped => return self.leaving.map_or(Ok(()), Err),
                            event => self.on_event(event),
                        }
                    }
                    taken
                }
            };
            self.process_all()?;
            if let Some(work) = clock.work(handled) {
                work.await;
            }
        }
    }

    fn tick(&mut self, late: Duration) {
        let beats = self.core.role() == Role::Leader && self.core.membership().voters.len() > 1;
        if beats && late > self.shared.config.heartbeat_interval {
            self.shared.metrics.late_heartbeats.add(1);
        }
        self.core.tick();
        self.mark_term();
        self.watch_quorum();
        self.stopping.tick();
        self.reads.tick();
        self.proposals.tick();
        self.intake.tick();
        self.is_blocked = false;
        self.admissions.tick(self.core.role() == Role::Leader);
        self.publish_health();
        self.promote_learner();
        self.compare_states();
        self.follow_downgrade();
    }

    fn on_event(&mut self, event: Event) {
        match event {
            Event::Peer(received, _share) => self.on_received(received),
            Event::Propose(proposal, _share) => self.proposals.join(proposal),
            Event::Read { reply } => self.reads.join(reply),
            Event::Persisted(token) => {
                self.backlog.wrote(token);
                self.core.persisted(token);
                self.mark_term();
            }
            Event::Applied { index, answers } => self.on_applied(index, answers),
            Event::Flushed(index) => self.on_flushed(index),
            Event::SnapshotWritten(written) => self.on_written(written),
            Event::SnapshotInstalled { message, reply } => self.on_installed(message, reply),
            Event::SnapshotRefused { reply } => self.on_snapshot_refused(reply),
            Event::SnapshotSent { to, ok } => {
                self.cutting.snapshot_ended();
                self.core.snapshot_sent(to, ok);
            }
            Event::Defragment { reply } => self.on_defragment(reply),
            Event::Defragmented => self.free_file(),
            Event::StateDamaged => self.on_damaged(Means::StateFromMemory),
            Event::LogDamaged => self.on_damaged(Means::LogCut),
            Event::LogMended => self.report_repaired(Means::LogCut),
            Event::LogDowngraded { downgrade, is_done } => {
                self.on_log_downgraded(downgrade, is_done);
            }
            Event::Transfer { to, reply } => {
                let _ = reply.send(self.core.transfer(to));
            }
            Event::Stop => {
                let timeout_ticks = self.liveness_timeout_ticks();
                self.stopping.begin(&mut self.core, timeout_ticks);
            }
            Event::Stopped | Event::Fatal(_) => unreachable!("`run` handles these events"),
        }
    }
}

/// Returns the election timeout in ticks of one heartbeat interval; at least 2.
pub fn election_ticks(config: &crate::config::Config) -> u32 {
    let ticks = config.election_timeout.as_nanos() / config.heartbeat_interval.as_nanos().max(1);
    u32::try_from(ticks).unwrap_or(u32::MAX).max(2)
}
