//! Starts, supervises and stops the members of a drill, in drawn ways.

use mettle_world::member::Member;

use super::Drill;
use crate::action::operator::oracle::Directory;

pub(super) const POLL_NS: u64 = 100_000_000;
/// Part of the error with which a member restarts itself for a repair.
pub(super) const RESTARTS: &str = "restarting to recover";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    Graceful,
    Kill,
    PowerLoss,
}

pub(super) fn describe(directory: Directory) -> &'static str {
    match directory {
        Directory::Intact => "intact directory",
        Directory::New => "first start",
        Directory::Wiped => "wiped directory",
        Directory::WalLost => "WAL lost",
        Directory::StateLost => "state file lost",
        Directory::OldCopy => "old copy of its directory",
        Directory::CopyOfOnlyVoter => "copy of its files",
        Directory::Alone => "alone without a write",
        Directory::WrittenAlone { .. } => "alone after a write",
        Directory::RestoredAlone { .. } => "restored alone",
        Directory::InConflict => "in a conflict",
        Directory::Removed | Directory::RemovedOnlyVoter => "removed",
        Directory::Readmitted => "removal undone",
        Directory::OfAnotherMember => "directory of another member",
        Directory::OfAnotherRole => "directory of another role",
    }
}

impl Drill {
    pub(super) fn boot(&mut self, member: Member) {
        self.operator.start(&[member]);
        self.operator.client.connect(member, self.transcript.clone());
        self.transcript.set_running(member, true);
        self.compared.remove(&member);
        self.refusals.remove(&member);
    }

    /// Sleeps, and then records the exits and restarts those members.
    pub(super) async fn pause(&mut self, duration_ns: u64) {
        for _ in 0..duration_ns.div_ceil(POLL_NS) {
            self.run.sleep_ns(duration_ns.min(POLL_NS)).await;
            for member in self.running() {
                if let Some(effect) = self.faults.take_crash(member) {
                    self.step(member, format!("{member} crashes after the effect `{effect}`"));
                    self.run.ledger.count(format!("drill: crash after {effect}"), 1);
                    self.operator.kill(&[member]);
                    if self.situation.forced == Some(member) && self.has_spent_force(member) {
                        self.silently_refused = Some(member);
                    }
                    self.restart(member).await;
                } else if let Some(reason) = self.operator.machines.reap(member) {
                    self.transcript.remark(member, format!("{member} exited: {reason}"));
                    let is_repair = reason.contains(RESTARTS);
                    self.exits.push((member, reason));
                    if is_repair {
                        self.faults.note_aware(member);
                        self.faults.may_crash(member);
                        self.restart(member).await;
                    } else {
                        self.boot(member);
                    }
                }
            }
        }
    }

    /// Starts a member, whose small files and flags a fault may have changed.
    async fn restart(&mut self, member: Member) {
        let usual = self.operator.flags(member);
        if let Some(flags) = self.tamper(member).await {
            self.step(member, format!("change the flags of {member} for one start"));
            self.operator.set_flags(member, flags);
        }
        let flags = self.operator.flags(member).args(member, 1)[5..].join(" ");
        self.transcript.remark(member, format!("{member} has the flags {flags}"));
        self.boot(member);
        self.operator.set_flags(member, usual);
    }

    /// Starts a member. A crash sometimes interrupts its startup.
    pub(super) async fn start(&mut self, member: Member) {
        let node = *self.node(member);
        self.step(member, format!("start {member} ({}, {})", node.role, describe(node.directory)));
        // Each start raises the boot count, by which peers detect an old copy.
        // A force that is refused for good says so only once.
        let is_refused_once = self.situation.forced == Some(member) && !self.running().is_empty();
        let may_crash = node.directory != Directory::OldCopy && !is_refused_once;
        if may_crash {
            self.faults.may_crash(member);
        }
        self.restart(member).await;
        if may_crash && self.one_in(5) {
            let within_ns = 1 << self.stream.between(23, 30);
            self.run.sleep_ns(self.stream.below(within_ns)).await;
            let how = self.pick(&[Stop::Kill, Stop::PowerLoss]);
            self.stop_by(member, how).await;
            self.step(member, format!("restart {member}"));
            self.boot(member);
        }
        self.node(member).is_running = true;
    }

    /// Crashes a running member, and starts it again.
    pub(super) async fn crash(&mut self, member: Member) {
        let how = self.faults.pick(&[Stop::Kill, Stop::PowerLoss]);
        self.stop_by(member, how).await;
        self.step(member, format!("restart {member}"));
        self.restart(member).await;
        self.node(member).is_running = true;
    }

    /// Stops those of the members that run, each in a drawn way.
    pub(super) async fn stop(&mut self, group: &[Member]) {
        for &member in group {
            let how = self.pick(&[Stop::Graceful, Stop::Kill, Stop::Kill, Stop::PowerLoss]);
            self.stop_by(member, how).await;
        }
    }

    pub(super) async fn stop_by(&mut self, member: Member, how: Stop) {
        if self.operator.machines.node(member).is_none() {
            return;
        }
        self.operator.client.disconnect(member);
        self.faults.disarm(member);
        self.faults.take_crash(member);
        self.step(
            member,
            match how {
                Stop::Graceful => format!("stop {member}"),
                Stop::Kill => format!("kill {member}"),
                Stop::PowerLoss => format!("cut the power of {member}"),
            },
        );
        match how {
            Stop::Graceful => self.operator.stop(&[member]).await,
            Stop::Kill => self.operator.kill(&[member]),
            Stop::PowerLoss => self.operator.machines.cut_power(member),
        }
        self.transcript.set_running(member, false);
        self.exits.retain(|(it, _)| *it != member);
        self.node(member).is_running = false;
    }
}
