//! What differs for the services of a Compose file: some are jobs, and a restart policy may expect an exit.

use mettle_excuses::Failure;
use mettle_excuses::table::EXIT_RESTART_POLICY;
use mettle_kernel::contacts::listened_ns;
use mettle_libc::ExitStatus;
use mettle_scenarios::system::{Restart, Service};
use mettle_scenarios::time::SECOND;
use mettle_world::host::Host;
use mettle_world::member::Member;

use super::{Run, State};
use crate::rules::{NO_EXIT, SETUP, violation};

/// For how long the setup waits for a service that has no test, and neither listens nor exits (ns).
const SETTLE_NS: u64 = 30 * SECOND;
const POLL_NS: u64 = SECOND / 20;

impl Run {
    fn service(&self, member: Member) -> Option<&Service> {
        self.system.role_of(member)?.service.as_ref()
    }

    /// Returns whether a service has just exited with 0, and Docker would leave it at that.
    fn has_succeeded(&self, member: Member) -> bool {
        self.service(member)
            .is_some_and(|service| service.is_job || service.restart != Restart::Always)
            && self.world.exit_status(Host::Member(member)) == Some(ExitStatus::Code(0))
    }

    /// Returns whether a node has a test, or has listened on a port.
    fn is_server(&self, member: Member) -> bool {
        self.system.role_of(member).is_some_and(|role| role.ready.is_some())
            || listened_ns(Host::Member(member)).is_some()
    }

    /// Returns whether the exit that has just happened is the end of a job, which then takes no further part in the run.
    pub(super) fn complete_job(&self, state: &mut State, member: Member) -> bool {
        let is_job = self.service(member).is_some_and(|it| it.is_job || !self.is_server(member));
        let has_completed = is_job && self.has_succeeded(member);
        if has_completed {
            state.node(member).has_completed = true;
            self.process_ended(state, member);
            self.world.notify();
        }
        has_completed
    }

    /// Returns whether its restart policy expects the exit of a node's latest process, and counts it.
    pub(super) fn policy_expects_exit(&self, state: &mut State, member: Member) -> bool {
        let Some(service) = self.service(member) else { return false };
        let (now_ns, since_ns) = (self.world.now_ns(), state.node(member).last_start_ns);
        let is_starting =
            state.origin_ns.is_none() || now_ns < since_ns + self.system.rules.recovery_ns;
        let is_expected =
            self.has_succeeded(member) || is_starting && service.restart != Restart::Never;
        let cause = is_expected.then_some((member, since_ns..u64::MAX));
        state.excuses.excuse(&EXIT_RESTART_POLICY, cause, &Failure::at(member, now_ns, NO_EXIT))
    }

    /// Waits until each service has shown whether it is a server or a job, so that no fault disturbs a job.
    pub(super) async fn await_services(&self) {
        let members = || Member::all(self.plan.members).filter(|it| self.service(*it).is_some());
        let is_settled = |state: &State, member: Member| {
            let node = &state.nodes[&member];
            node.has_completed
                || self.is_server(member)
                || node.started_ns.is_some_and(|ns| ns + SETTLE_NS <= self.world.now_ns())
        };
        let deadline_ns = self.world.now_ns() + SETTLE_NS;
        let is_over = |state: &State| {
            !state.findings.is_empty() || members().all(|member| is_settled(state, member))
        };
        while !is_over(&self.state()) && self.world.now_ns() < deadline_ns {
            self.until(self.world.now_ns() + POLL_NS, |_| false).await;
        }
        let state = &mut *self.state();
        if state.nodes.values().all(|node| node.has_completed) {
            let reason =
                "every service has exited with 0: keep a server in the foreground".to_owned();
            self.report(state, violation(SETUP, self.world.now_ns(), None, reason));
        }
    }
}
