//! Publishes the member's status and health to the API services and to the simulator's probes.

use super::EventLoop;
use crate::consensus::types::{Message, Status};
use crate::node::handle::NodeStatus;
use crate::planted;
use crate::probe::{self, MemberStatus, TracedMessage};

impl EventLoop {
    /// Publishes whether the member is healthy: there is a leader, storage works, and entries are being applied.
    pub(super) fn publish_health(&mut self) {
        let writes = !self.node.core.storage_hangs() && self.node.shared.ballast.is_held();
        let serves = self.status().told().1 != 0 && !self.node.core.state_hangs() && writes;
        let serves = serves && !self.node.shared.lacks_data_leader();
        self.node.shared.serves.send_if_modified(|served| {
            let has_changed = *served != serves;
            *served = serves;
            has_changed
        });
    }

    /// Publishes the Raft status to the API services, and logs leader changes.
    pub(super) fn publish(&mut self) {
        self.integrity.publish_history(&mut self.node);
        let status = self.status();
        let mut shown = self.node.shared.status.write().expect("lock poisoned");
        if shown.leader != status.leader && status.leader != 0 {
            self.node.shared.metrics.leader_changes.add(1);
        }
        if shown.leader != status.leader || shown.term != status.term {
            self.node.shared.meters.set_leader(self.node.leads());
            tracing::info!(term = status.term,
                leader = format_args!("{:x}", status.leader),
                name = self.node.shared.name_of(status.leader),
                role = ?self.node.core.role(),
                "leadership changed"
            );
        }
        self.node.shared.register.set_empty(self.node.core.last_index() == 0);
        let has_changed = shown.told().1 != status.told().1;
        *shown = status;
        drop(shown);
        let has_changed = if planted!("healthy_without_leader") { false } else { has_changed };
        if has_changed {
            // Update health now, so that a client that was just served does not see the member as unhealthy.
            self.publish_health();
        }
        probe::report_status(|| self.standing());
    }

    fn status(&self) -> NodeStatus {
        let Status { term, leader, commit, .. } = self.node.core.status();
        NodeStatus {
            leader,
            term,
            durable_term: self.node.core.durable_term(),
            commit_index: commit,
            applied_index: self.node.applied,
            is_downgraded: self.storage.downgrading.is_done(),
        }
    }

    /// Returns the status that is reported to the simulator.
    fn standing(&self) -> MemberStatus {
        let store = self.node.shared.store();
        MemberStatus {
            applied: self.node.applied,
            revision: store.revision(),
            compact_revision: store.compact_revision(),
            watchers: self.node.shared.hub.lock().expect("lock poisoned").watchers(),
            outbox_bytes: self.node.peers.waiting_bytes(),
            taken_bytes: self.flow.admission.taken_bytes(),
            backlog_bytes: self.flow.backlog.bytes(),
            is_beside_taken: self.storage.temp_file.is_busy,
            ..self.node.core.standing()
        }
    }
}

/// Reports a sent or received Raft message to the simulator's message trace.
pub(super) fn trace_message(message: &Message, is_sent: bool) {
    let Message { from, to, term, body } = message;
    let peer = if is_sent { *to } else { *from };
    probe::trace_message(&TracedMessage { peer, is_sent, term: *term, words: body });
}
