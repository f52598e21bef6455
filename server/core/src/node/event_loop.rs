//! The event loop: feeds events to the Raft core and to the node's components, and dispatches each `Ready`.

mod applied;
mod peer_input;
mod ready;
mod status;

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;

use super::Fatal;
use super::context::Context;
pub use super::context::election_ticks;
use super::event::Event;
use super::flow::Flow;
use super::handle::Shared;
use super::integrity::Integrity;
use super::integrity::repair_stats::RepairMethod;
use super::membership::Membership;
use super::proposals::Proposals;
use super::reads::Reads;
use super::shutdown::Stopping;
use super::storage::{Storage, applier, wal_writer};
use crate::command::{Lineage, ProposalId};
use crate::consensus::Core;
use crate::consensus::types::Role;
use crate::peer::{ByteBudget, Peers};
use crate::{planted, probe};

/// The task that owns and drives the Raft core. Each component below has its own state and borrows the shared `node`.
/// Leases are handled by a separate task, since a renewal waits for a quorum.
pub struct EventLoop {
    node: Context,
    reads: Reads,
    storage: Storage,
    integrity: Integrity,
    membership: Membership,
    flow: Flow,
}

impl EventLoop {
    pub fn new(
        mut core: Core,
        shared: Arc<Shared>,
        peers: Peers,
        allowance: ByteBudget,
        writer: mpsc::UnboundedSender<wal_writer::Job>,
        applier: mpsc::UnboundedSender<applier::Job>,
    ) -> EventLoop {
        let (member, limits) = (shared.identity.member_id, &shared.config.limits);
        core.set_kind(member, Some(shared.config.kind()));
        core.allow_follower_commit(limits.follower_commit);
        let retry_ticks = election_ticks(&shared.config).div_ceil(2);
        let reads = Reads::new(
            member,
            shared.platform.entropy.next_u64(),
            retry_ticks,
            limits.waiting_reads,
        );
        let (boot, sequence) = (shared.beginning.life.boot, shared.register.own().process);
        let proposals =
            Proposals::new(limits.waiting_proposals, ProposalId { member, boot, sequence });
        let flow = Flow::new(allowance, limits.unapplied_bytes);
        let applied = shared.store().applied().index;
        let (stopping, ending, leaving) = (Stopping::default(), None, None);
        let node = Context {
            core,
            shared,
            peers,
            writer,
            applier,
            proposals,
            applied,
            stopping,
            ending,
            leaving,
        };
        EventLoop {
            reads,
            storage: Storage::new(&node),
            integrity: Integrity::new(&node, 2 * retry_ticks),
            membership: Membership::default(),
            flow,
            node,
        }
    }

    /// Loads the lineage markers that were found in the WAL at startup. The first leader of a history that
    /// `is_restored` skips the revisions that clients may have seen.
    pub fn resume_markers(&mut self, markers: Vec<Lineage>, is_restored: bool) {
        self.integrity.resume_markers(&mut self.node, markers, is_restored);
    }

    /// Runs until the member is stopped or hits a fatal error.
    pub fn run_boxed(
        self,
        inbox: mpsc::Receiver<Event>,
    ) -> crate::platform::BoxFuture<'static, Result<(), Fatal>> {
        Box::pin(self.run(inbox))
    }

    async fn run(mut self, mut inbox: mpsc::Receiver<Event>) -> Result<(), Fatal> {
        let clock = self.node.shared.platform.clock.clone();
        let interval = self.node.shared.config.heartbeat_interval;
        let mut tick_at = clock.now() + interval;
        let mut tick = clock.sleep_until(tick_at);
        // Every event taken from the inbox is handled in the same iteration.
        let turn_events = self.node.shared.config.limits.turn_events;
        let mut turn = Vec::with_capacity(turn_events);
        if self.node.core.membership().voters == [self.node.shared.identity.member_id] {
            // The only voter need not wait for an election timeout.
            self.node.core.campaign();
        }
        self.integrity.mark_term(&mut self.node);
        self.node.follow_members();
        self.storage.follow_downgrade(&mut self.node);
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
                        probe!("event loop reached its batch limit");
                        if planted!("busy_loop_drops_event") {
                        turn.truncate(turn_events - 1);
                        }
                    }
                    for event in turn.drain(..) {
                        match event {
                            Event::Fatal(fatal) => return Err(fatal),
                            Event::Stopped => return self.node.leaving.map_or(Ok(()), Err),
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
        let beats =
            self.node.core.role() == Role::Leader && self.node.core.membership().voters.len() > 1;
        if beats && late > self.node.shared.config.heartbeat_interval {
            self.node.shared.metrics.late_heartbeats.add(1);
        }
        self.forget_disconnected_peers();
        self.node.core.tick();
        self.integrity.mark_term(&mut self.node);
        self.integrity.watch_quorum(&mut self.node);
        self.node.stopping.tick();
        self.reads.tick();
        self.node.proposals.tick();
        self.flow.tick();
        self.membership.rejoins.tick(self.node.core.role() == Role::Leader);
        self.membership.changes.tick(self.node.leads());
        self.membership.copies.tick(&self.node, self.membership.rejoins.leads_for());
        self.publish_health();
        self.membership.promote_learner(&mut self.node);
        if self.node.core.is_arbiter() {
            self.storage.truncate_as_arbiter(&mut self.node);
        }
        if self.node.shared.config.kind().rules().compares_digests {
            self.integrity.compare_states(&mut self.node);
        }
        self.storage.follow_downgrade(&mut self.node);
    }

    fn on_event(&mut self, event: Event) {
        match event {
            Event::Peer(received, _share) => self.on_received(received),
            Event::Propose(proposal, _share) => self.node.proposals.join(proposal),
            Event::Read { reply } => self.reads.join(reply),
            Event::Persisted(token) => {
                probe::storage(probe::StorageEvent::Persisted(token.0));
                self.flow.backlog.wrote(token);
                self.node.core.persisted(token);
                self.integrity.mark_term(&mut self.node);
            }
            Event::Applied { index, answers } => self.on_applied(index, answers),
            Event::Flushed(index) => self.storage.on_flushed(&mut self.node, index),
            Event::SnapshotWritten(written) => self.storage.on_written(&mut self.node, written),
            Event::SnapshotInstalled { message, reply } => self.on_installed(message, reply),
            Event::SnapshotRefused { reply } => {
                self.storage.on_snapshot_refused(&mut self.node, reply);
            }
            Event::SnapshotSent { to, ok } => {
                self.storage.truncation.snapshot_ended();
                self.node.core.snapshot_sent(to, ok);
            }
            Event::Defragment { reply } => self.storage.on_defragment(&mut self.node, reply),
            Event::Defragmented => self.storage.free_file(&mut self.node),
            Event::StateDamaged => self.node.on_damaged(RepairMethod::StateFromMemory),
            Event::LogDamaged => {
                self.storage.truncation.damaged();
                self.node.on_damaged(RepairMethod::LogCut);
            }
            Event::LogMended => self.node.report_repaired(RepairMethod::LogCut),
            Event::LogDowngraded { downgrade, is_done } => {
                self.storage.on_log_downgraded(&mut self.node, downgrade, is_done);
            }
            Event::Transfer { to, reply } => {
                let _ = reply.send(self.node.core.transfer(to));
            }
            Event::Stop => {
                let timeout_ticks = self.node.liveness_timeout_ticks();
                self.node.stopping.begin(&mut self.node.core, timeout_ticks);
                self.node.stopping.limit_wait(self.node.shared.config.heartbeat_interval);
            }
            Event::Stopped | Event::Fatal(_) => unreachable!("`run` handles these events"),
        }
    }
}
