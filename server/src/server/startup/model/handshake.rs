//! Whom a running member accepts, and what a rejected one concludes. The server's own code decides both.

use mettle_core::command::ProposalId;
use mettle_core::consensus::types::NodeId;
use mettle_core::node::integrity::{RejectionCause, is_outvoted};
use mettle_core::peer::{PeerRecord, PeerState, RejectReason, Rejection};

use super::log::{Life, membership, voters};
use super::process::Raft;
use super::{Machine, Run};
use crate::server::startup::Failure;

/// Returns the first sequence number of a process's proposals. Those of two processes lie far apart.
fn process_id((_, copy): Life) -> u64 {
    (1 + u64::from(copy)) << 50
}

impl Machine {
    /// Returns what this running member knows of a peer.
    pub(super) fn record_of(&self, member: NodeId) -> PeerRecord {
        let life = self.log().life(member);
        PeerRecord {
            is_removed: self.log().removed.contains(&member),
            published: life.map(|(boot, _)| boot),
            proposed: life.map(|life| ProposalId {
                member,
                boot: life.0.boot,
                sequence: process_id(life),
            }),
            met: self.raft().and_then(|raft| raft.met.get(&member).copied()),
        }
    }

    pub(super) fn greet(&self, caller: &Machine) -> Result<PeerRecord, RejectReason> {
        let Raft { ids: (_, id), life, beginning, .. } = *caller.raft().expect("the caller runs");
        let greeting = (process_id(life), &caller.log().history);
        self.record_of(id).greet(&self.log().history, id, beginning, Some(greeting))
    }
}

impl Run {
    /// Lets `m` accept a stream of `caller`. Returns what it then knows of that member.
    pub(super) fn meet(&mut self, m: usize, caller: usize) -> Option<&mut PeerState> {
        let machines = &mut self.world.machines;
        let (_, id) = machines[caller].raft().filter(|_| caller != m)?.ids;
        let met = machines[m].greet(&machines[caller]).ok()?.met?;
        Some(machines[m].raft_mut().met.entry(id).insert_entry(met).into_mut())
    }

    /// Dials the peers of `m`, and returns why it must stop.
    pub(super) fn shake_hands(&mut self, m: usize) -> Option<Failure> {
        let Raft { ids: (_, id), life: (life, _), has_leader, .. } =
            *self.world.machines[m].raft()?;
        let mut forked = 0;
        let mut failure = None;
        for n in self.world.dialled(m) {
            let own = &self.world.machines[m];
            let peer = &self.world.machines[n];
            let Err(reason) = peer.greet(own) else {
                self.meet(n, m);
                let peer = &mut self.world.machines[n];
                if let Err(at) = peer.disk.met.binary_search_by_key(&id, |(member, _)| *member) {
                    peer.disk.met.insert(at, (id, life));
                }
                continue;
            };
            let (_, by) = peer.raft()?.ids;
            let known = reason.known_incarnation(life.incarnation);
            let rejection = Rejection { by, why: String::new(), known };
            let member = (id, &own.log().history, life.incarnation);
            match RejectionCause::of(
                &rejection,
                Some(&peer.log().history),
                member,
                &membership(own.config()),
            ) {
                RejectionCause::Removed => failure = Some(Failure::Removed),
                RejectionCause::OldCopy => failure = Some(Failure::OldCopy(by)),
                RejectionCause::Forked => {
                    forked += voters(own.config()).filter(|voter| *voter == by).count();
                }
                RejectionCause::Outdated => {}
            }
        }
        let own = &self.world.machines[m];
        if own.log().removed.contains(&id) {
            return Some(Failure::Removed);
        }
        let is_stuck = !has_leader && is_outvoted(voters(own.config()).count(), forked);
        failure.or(is_stuck.then_some(Failure::Forked))
    }
}
