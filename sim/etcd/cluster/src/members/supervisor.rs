//! Restarts members that exited, and drops the tasks of fenced members.

use std::time::Duration;

use mettle_excuses::table::{EXIT_OLD_COPY, EXIT_REFUSED};
use mettle_excuses::{Excuse, Failure};
use mettle_observe::model::Impairment;
use mettle_observe::wal::Damage;
use mettle_reports::timeline::Stop;
use mettle_world::disk::FileClass;
use mettle_world::member::Member;
use tokio::sync::mpsc;

use super::exit_cause::{DiskImpact, Files, excuse_for, follows_from_operator};
use super::{Cluster, Condition, STARTS_PER_MINUTE_MAX};
use crate::sabotage::sabotaged;
use crate::target::{Cause, Ended};

const MINUTE_NS: u64 = 60_000_000_000;
/// The check that an unexplained exit fails.
const CHECK: &str = "members_stay_up";

/// A notification to the supervisor about the process of `member` with the boot number `boot_number`.
#[derive(Debug)]
pub(super) enum Event {
    /// `run` returned `ended`; the member is fenced and its tasks are being dropped.
    Ended { member: Member, boot_number: u64, ended: Result<(), Ended> },
    /// A fault triggered by a probe cut the member off from its disk and sockets in the middle of a poll. It restarts
    /// after `down`.
    Fenced { member: Member, boot_number: u64, down: Duration },
}

/// Handles events until the channel closes.
pub(super) async fn run(cluster: Cluster, mut events: mpsc::UnboundedReceiver<Event>) {
    while let Some(event) = events.recv().await {
        match event {
            Event::Ended { member, boot_number, ended } => {
                cluster.ended(member, boot_number, ended);
            }
            Event::Fenced { member, boot_number, down } => {
                cluster.fenced(member, boot_number, down);
            }
        }
    }
}

impl Cluster {
    fn fenced(&self, number: Member, boot_number: u64, down: Duration) {
        if self.boot_number(number) == boot_number {
            let node = self.member(number).node;
            self.0.handle.kill(node);
            self.boot_after(number, down);
        }
    }

    fn ended(&self, number: Member, boot_number: u64, ended: Result<(), Ended>) {
        let now_ns = self.0.environment.now_ns();
        let ended_well = ended.is_ok();
        let (reason, for_good, cause) = match ended {
            Ok(()) => ("stopped".to_owned(), false, Cause::Own),
            Err(Ended { reason, cause, for_good }) => (reason, for_good, cause),
        };
        let by_disk = self.disk_explains(number, cause, &reason);
        let is = |what| self.model().is_impaired(number, &[what], now_ns);
        let always = self.model().epoch().is_none()
            || is(Impairment::Contested)
            || !by_disk && (is(Impairment::Displaced) || is(Impairment::ChangingMembership));
        let mut member = self.member(number);
        let may_lack_ids = member.is_copied || !member.disk_faults.is_empty();
        let files = Files { are_replaced: is(Impairment::Displaced), may_lack_ids };
        let by_operator = always && follows_from_operator(cause, &reason, files);
        if member.boot_number != boot_number || member.condition != Condition::Up {
            return;
        }
        let was_requested = ended_well && member.stopping_boot == Some(boot_number);
        let was_removed = cause == Cause::Lost(FileClass::Wal)
            && member.retired_by.is_some_and(|fault| member.held_by.contains(&fault));
        if was_requested || was_removed {
            member.condition = Condition::Down;
            drop(member);
            self.note(number, format_args!("has stopped"));
            return;
        }
        member.restarts.retain(|at| now_ns.saturating_sub(*at) < MINUTE_NS);
        let last = !always && (for_good || member.restarts.len() >= STARTS_PER_MINUTE_MAX);
        member.refused |= for_good && last;
        member.condition = if last { Condition::Gone } else { Condition::Down };
        if !last {
            member.restarts.push(now_ns);
        }
        let by_pause = member.shutdown_pauses.explain(cause);
        let by_old_copy =
            cause == Cause::Lost(FileClass::Wal) && std::mem::take(&mut member.has_old_copy);
        drop(member);
        if by_old_copy && !is(Impairment::Displaced) {
            // The disk counted as repaired once the member served, but now it must replace its WAL.
            self.0.observer.disk_damaged(number, Damage::Once);
        }
        self.note(number, format_args!("exited: {reason}"));
        let excuse = match excuse_for(cause, &reason) {
            Some(excuse) if by_disk || by_pause => Some(excuse),
            _ if by_old_copy => Some((&EXIT_OLD_COPY, CHECK)),
            _ => by_operator.then_some((&EXIT_REFUSED, CHECK)),
        };
        let explained = sabotaged!("every end is explained")
            || excuse.is_some_and(|(excuse, error)| self.excuse(number, excuse, error));
        let reason = if explained { reason } else { self.with_advice(number, reason) };
        let exit =
            Stop { member: number.into(), at_ns: now_ns, back_ns: None, reason, last, explained };
        self.0.exits.lock().expect("no holder panics").push(exit);
        if !last {
            let mut stream = self.0.environment.streams.at(now_ns).open(
                "supervisor",
                number.into(),
                boot_number,
            );
            let delay_ns = 750_000_000 + stream.below(500_000_000);
            self.boot_after(number, Duration::from_nanos(delay_ns));
        }
    }

    /// Counts the use of an excuse whose cause the member has now.
    fn excuse(&self, number: Member, excuse: &Excuse, error: &str) -> bool {
        let now_ns = self.0.environment.now_ns();
        let failure = Failure::at(number, now_ns, error);
        self.model().excuse(excuse, [(number, now_ns..u64::MAX)], &failure)
    }

    /// Adds why the member's disk faults do not explain its exit, if it has any.
    fn with_advice(&self, number: Member, reason: String) -> String {
        if self.member(number).disk_faults.is_empty() {
            return reason;
        }
        format!(
            "{reason}; a disk fault explains no panic, and only an exit that reports its error or its damage: \
             fix the server, or remove that fault from the scenario"
        )
    }

    /// Returns whether any fault on the member's disk can have caused an exit of this kind, with this message.
    fn disk_explains(&self, number: Member, end: Cause, reason: &str) -> bool {
        let Some((excuse, _)) = excuse_for(end, reason) else { return false };
        let (faults, errors) = {
            let member = self.member(number);
            (member.disk_faults.clone(), member.disk_errors.clone())
        };
        let disk = &self.0.environment.disk;
        faults.into_iter().any(|(fault, (files, before))| {
            let (now, is_on_disk) = (disk.effect_on(number, fault), disk.is_damaged(number, fault));
            let is_other_error = matches!(end, Cause::Error(_))
                && errors.get(&fault).is_some_and(|error| !error.causes(excuse));
            !is_other_error && DiskImpact { files, before, now, is_on_disk }.explains(end)
        })
    }
}
