//! The conditions under which a result can be predicted: whether authentication is enabled, and faults are absent.

use std::ops::Range;

use mettle_checker::access::{Change, Setting};
use mettle_observe::model::Impairment;
use mettle_scenarios::time::MILLISECOND;
use mettle_world::member::Member;

use super::actor::Actor;
use crate::excuse;

impl Actor {
    /// Returns the requests to enable authentication (1) or to disable it (0).
    fn switches(&self, value: u32) -> Vec<Change> {
        let is_it = |it: &&Change| (it.setting, it.value) == (Setting::Enabled, value);
        self.run.recorder.access(|it| it.changes.iter().filter(is_it).copied().collect())
    }

    /// Returns whether authentication has definitely been enabled ever since `since_ns`.
    pub(super) fn is_enforced_since(&self, since_ns: u64) -> bool {
        let is_done = |it: &Change, by_ns| it.return_ns.is_some_and(|ns| ns <= by_ns);
        if self.switches(0).iter().any(|it| it.return_ns.is_none()) {
            self.run
                .model()
                .not_checked("invalid tokens while `AuthDisable` had no known outcome".to_owned());
        }
        let last = self.switches(1).into_iter().rfind(|it| is_done(it, since_ns));
        last.is_some_and(|last| self.switches(0).iter().all(|it| is_done(it, last.call_ns)))
    }

    pub(super) fn was_disabled_after(&self, at_ns: u64) -> bool {
        self.switches(0).iter().any(|it| it.call_ns > at_ns && it.return_ns.is_some())
    }

    /// Returns whether a clock that was wrong since a login at `login_ns` excuses that a member broke `rule`.
    pub(super) fn excuses_clock(&self, login_ns: u64, rule: &str) -> bool {
        excuse::wrong_clock(
            self.run.model(),
            &self.run.ledger.spans(),
            login_ns..=self.now_ns(),
            rule,
        )
    }

    /// Turns to a member that no action targets, if there is one. A call that times out checks nothing.
    pub(super) fn avoid_faults(&mut self) {
        let kinds = [Impairment::Targeted, Impairment::Stopped];
        for _ in self.run.model().endpoints() {
            if self.run.model().is_impaired(self.member, &kinds, self.now_ns()) {
                self.move_on();
            }
        }
    }

    /// Returns how long a response may take once it is due (ns). A member retries after an election timeout.
    pub(super) fn patience_ns(&self) -> u64 {
        2 * self.run.election_ns() + 500 * MILLISECOND
    }

    /// Returns whether the cluster has had no fault, recovery or election since `since_ns`.
    pub(super) fn is_calm_since(&self, since_ns: u64) -> bool {
        #[cfg(madsim)]
        if self
            .run
            .observer
            .in_office()
            .values()
            .map(|it| it.1)
            .max()
            .is_none_or(|ns| ns >= since_ns)
        {
            return false;
        }
        let since_ns = since_ns.saturating_sub(self.run.election_ns());
        self.is_undisturbed(self.member, since_ns)
            && !excuse::disturbed_call(
                self.run.model(),
                self.periods(Impairment::Targeted),
                since_ns,
            )
    }

    /// Returns when the member's latest process had read its WAL (ns). Real processes do not report that.
    #[cfg_attr(
        not(madsim),
        allow(unused_variables, clippy::unused_self, reason = "only simulated runs use it")
    )]
    pub(super) fn started_ns(&self, member: Member) -> u64 {
        #[cfg(madsim)]
        return std::iter::successors(Some(0), |ns| self.run.observer.read_since(member, ns + 1))
            .last()
            .unwrap_or(0);
        #[cfg(not(madsim))]
        0
    }

    /// Returns whether no fault has been active, and `member` has not restarted, since `since_ns`.
    pub(super) fn is_undisturbed(&self, member: Member, since_ns: u64) -> bool {
        use Impairment::{ClockDrift, CorruptAlarm, Displaced, NoSpace, SlowDisk, Stalled};
        let kinds = [Stalled, ClockDrift, SlowDisk, NoSpace, CorruptAlarm, Displaced];
        let own = self.periods(Impairment::Targeted).filter(|(it, _)| *it == u64::from(member));
        let (exemptions, faults) = (self.run.ledger.exemptions(), self.run.ledger.spans());
        let periods = own
            .chain(kinds.into_iter().flat_map(|kind| self.periods(kind)))
            .chain(
                exemptions
                    .iter()
                    .map(|it| (0, it.interval.start..it.interval.end.saturating_add(1))),
            )
            .chain(faults.iter().map(|it| (0, excuse::lasting(it))));
        self.run.capabilities().reports_events
            && self.started_ns(member) < since_ns
            && !excuse::disturbed_call(self.run.model(), periods, since_ns)
    }

    fn periods(&self, kind: Impairment) -> impl Iterator<Item = (u64, Range<u64>)> {
        self.run.model().periods(kind).into_iter().map(|(member, time)| (member.into(), time))
    }
}
