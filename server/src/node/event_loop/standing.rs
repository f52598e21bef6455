//! Says where the member stands: to its services, and to whoever looks at a run.

use super::EventLoop;
use crate::consensus::types::{Message, Status};
use crate::node::handle::NodeStatus;
use crate::planted;
use crate::probe::{self, Said, Standing};

impl EventLoop {
    /// Says whether the member can serve: somebody leads, storage works, and entries are applied.
    pub(super) fn tell_health(&mut self) {
        let writes = !self.core.storage_hangs() && self.shared.ballast.is_held();
        let serves = self.status().told().1 != 0 && !self.core.state_hangs() && writes;
        self.shared.serves.send_if_modified(|served| {
            let is_news = *served != serves;
            *served = serves;
            is_news
        });
    }

    /// Shows where the member stands to the services, and says once that it serves.
    pub(super) fn publish(&mut self) {
        self.show_history();
        let status = self.status();
        let mut shown = self.shared.status.write().expect("no holder panics");
        if shown.leader != status.leader && status.leader != 0 {
            self.shared.metrics.leader_changes.add(1);
        }
        if shown.leader != status.leader || shown.term != status.term {
            tracing::info!(
                term = status.term,
                leader = format_args!("{:x}", status.leader),
                name = self.shared.name_of(status.leader),
                role = ?self.core.role(),
                "leadership changed"
            );
        }
        self.shared.register.set_empty(self.core.last_index() == 0);
        let is_news = shown.told().1 != status.told().1;
        *shown = status;
        drop(shown);
        if is_news && !planted!("S19") {
            // Whoever has just been served is not told that the member does not serve.
            self.tell_health();
        }
        probe::stands(|| self.standing());
    }

    /// Where the member stands now.
    fn status(&self) -> NodeStatus {
        let Status { term, leader, commit, .. } = self.core.status();
        NodeStatus {
            leader,
            term,
            durable_term: self.core.durable_term(),
            commit_index: commit,
            applied_index: self.applied,
            is_downgraded: self.downgrading.is_done(),
        }
    }

    /// The member's description of itself.
    fn standing(&self) -> Standing {
        let store = self.shared.store();
        Standing {
            applied: self.applied,
            revision: store.revision(),
            compact_revision: store.compact_revision(),
            watchers: self.shared.hub.lock().expect("no holder panics").watchers(),
            outbox_bytes: self.peers.waiting_bytes(),
            taken_bytes: self.intake.taken_bytes(),
            backlog_bytes: self.backlog.bytes(),
            is_beside_taken: self.beside.is_busy,
            ..self.core.standing()
        }
    }
}

/// Tells whoever looks at the run of a message.
pub(super) fn tell(message: &Message, is_sent: bool) {
    let Message { from, to, term, body } = message;
    let peer = if is_sent { *to } else { *from };
    probe::said(&Said { peer, is_sent, term: *term, words: body });
}
