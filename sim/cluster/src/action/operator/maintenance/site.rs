//! What the operator keeps between maintenance actions, and the steps that they share.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use mettle_observe::model::{Flags, Impairment, Listed, Model};
use mettle_observe::wal::Damage;
use mettle_platform::{Platform, timeout};
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::time::SECOND;
use mettle_world::disk::Image;
use mettle_world::host::ClientNumber;
use mettle_world::member::Member;
use mettle_world::stream::FaultId;
use mettle_world::trace::Kind;

use super::data_loss::Amnesia;
use super::markers::Markers;
use crate::action::operator::Operator;
use crate::action::operator::membership::{Change, Goal, is_on};
use crate::action::operator::oracle::Directory;
use crate::client::Client;
use crate::context::RunContext;
use crate::target::{Placement, Settings};

/// The reserved fault id that keeps a process down while the operator has stopped it.
const STOPPED: FaultId = FaultId(u32::MAX - 16);
/// The time allowed for a graceful stop, a download or an offline command.
pub(super) const TIMEOUT: Duration = Duration::from_secs(10);
/// How long the operator retries a request (ns).
pub(super) const RETRY_NS: u64 = 5 * SECOND;
pub(super) const POLL: Duration = Duration::from_millis(50);

pub(super) struct DataCopy {
    pub(super) image: Image,
    /// A lower bound on the number of voters in it.
    pub(super) voters: usize,
    /// How many actions may have begun another history before it, unless its own history is in doubt.
    pub(super) resets: Option<usize>,
}

pub(super) struct Site {
    pub(super) run: RunContext,
    pub(super) client: Client,
    pub(super) markers: Arc<Markers>,
    /// The current action.
    pub(super) action: PlannedFault,
    /// The latest copy of each data directory.
    pub(super) copies: BTreeMap<Member, DataCopy>,
    /// The latest snapshot, and the epoch that it belongs to.
    pub(super) backup: Option<(Vec<u8>, Option<usize>)>,
    pub(super) token: Option<String>,
    pub(super) amnesia: BTreeMap<Member, Amnesia>,
    /// The markers that may be lost, because the operator removed every disk that held them as committed.
    pub(super) removed: BTreeSet<u32>,
    /// When the operator deleted files.
    pub(super) removals_ns: BTreeSet<u64>,
    /// The machines that have been started with `--force-new-cluster`.
    pub(super) forced: BTreeSet<Member>,
}

impl Site {
    pub(super) fn new(run: &RunContext, first: &PlannedFault) -> Site {
        let (copies, backup, removed, removals_ns, forced) = Default::default();
        Site {
            run: run.clone(),
            client: run.client_beside(ClientNumber::OPERATOR),
            markers: Markers::start(run),
            action: first.clone(),
            token: run.model().machine(Member::first()).flags.token,
            amnesia: run.model().members().into_iter().map(|it| (it, Amnesia::FOUNDER)).collect(),
            copies,
            backup,
            removed,
            removals_ns,
            forced,
        }
    }

    pub(super) fn now_ns(&self) -> u64 {
        self.run.environment.now_ns()
    }

    pub(super) fn model(&self) -> &Model {
        self.run.model()
    }

    pub(super) fn flags(&self, member: Member) -> Flags {
        self.model().machine(member).flags
    }

    pub(super) fn in_service(&self) -> Vec<Member> {
        self.model().machines(|it| it.is_enabled)
    }

    /// Reloads the member list from the first running member that responds.
    pub(super) async fn refresh(&self) {
        let running = self.run.cluster.running();
        for at in self.model().members().into_iter().filter(|at| running.contains(at)) {
            if let Some(listed) = list_at(&self.run, &self.client, at).await {
                return set_list(&self.run, &listed);
            }
        }
    }

    /// Replaces the operator's member list with these voters.
    pub(super) fn declare(&self, cluster: &[(Member, String)]) {
        let voters = cluster
            .iter()
            .map(|(member, url)| (*member, Listed { url: url.clone(), is_learner: false }));
        set_list(&self.run, &voters.collect());
    }

    /// Changes the membership. Returns `None` after a timeout, although the change may still take effect.
    pub(super) async fn change(&mut self, change: Change, goal: Goal<'_>) -> Option<Change> {
        let retry_ns =
            if self.run.capabilities().reconfigures_at_once { RETRY_NS } else { 2 * RETRY_NS };
        let mut change = Change { until_ns: Some(self.now_ns() + retry_ns), ..change };
        self.refresh().await;
        let operator = Operator { run: &self.run, client: self.client.beside() };
        if Box::pin(operator.change(&mut change, goal)).await {
            return Some(change);
        }
        if change.is_uncertain {
            let what =
                format!("the availability of {}, while a change to it was in doubt", change.member);
            self.model().not_checked(what);
            self.markers.doubt(&self.run);
            self.markers.state().changing.push(change.member);
            self.model().impair(change.member, Impairment::ChangingMembership, self.now_ns());
        }
        None
    }

    /// Starts machines with their flags.
    pub(super) fn start(&self, group: &[Member]) {
        for &member in group {
            self.model().update(member, |it| it.is_enabled = true);
            self.model().restore(member, Impairment::Stopped, self.now_ns());
            let args = self.flags(member).args(member, 1)[4..].join(" ");
            self.run.note(Kind::Fault, format_args!("the operator starts {member} {args}"));
            self.run.cluster.restart(member, STOPPED);
        }
    }

    /// Waits for the duration of the current action, and then starts machines.
    pub(super) async fn start_later(&self, group: &[Member]) -> bool {
        self.run.sleep_until(self.now_ns() + self.action.duration_ns).await;
        self.start(group);
        true
    }

    /// Stops machines with SIGTERM, and waits for their processes to end.
    pub(super) async fn stop(&self, group: &[Member]) {
        let cluster = &self.run.cluster;
        let stopping: Vec<_> =
            group.iter().filter(|member| cluster.stop(**member, STOPPED)).collect();
        for member in group {
            self.model().set_impaired(*member, Impairment::Stopped, true, self.now_ns());
        }
        let until_ns = self.now_ns() + TIMEOUT.as_nanos() as u64;
        while self.now_ns() < until_ns
            && stopping.iter().any(|member| cluster.running().contains(member))
        {
            self.run.sleep(POLL).await;
        }
        self.kill(group);
    }

    pub(super) fn kill(&self, group: &[Member]) {
        for &member in group {
            self.run.cluster.take_down(member, STOPPED);
            self.model().update(member, |it| it.is_enabled = false);
            self.model().set_impaired(member, Impairment::Stopped, true, self.now_ns());
        }
    }

    /// Replaces the data directory of a stopped machine.
    pub(super) fn replace(&self, member: Member, image: &Image) {
        self.run.observer.disk_damaged(member, Damage::Once);
        self.markers.displace(&self.run, member);
        self.run.cluster.set_old_copy(member, false);
        self.run.environment.disk.roll_back(FaultId(self.action.id), member, image);
    }

    /// Deletes the data directories of stopped machines, which will start on `next`.
    pub(super) fn discard(&mut self, group: &[Member], next: Directory) {
        self.removing(|site| group.iter().for_each(|it| site.replace(*it, &Image::default())));
        for member in group {
            self.forget(*member, next, None);
        }
    }

    /// Runs a command on a machine whose member is stopped. It would hang if the machine lost power.
    pub(super) async fn command<T>(
        &self,
        member: Member,
        command: impl AsyncFnOnce(&Settings, &Platform) -> Option<T>,
    ) -> Option<T> {
        let settings = self.run.tool_settings(member, Placement::Flags(self.flags(member)));
        let platform = self.run.cluster.start_command(member);
        let done =
            timeout(&*platform.clock, TIMEOUT, Box::pin(command(&settings, &platform))).await;
        self.run.environment.kill(member);
        done.ok().flatten()
    }
}

/// Returns the result of a linearizable `MemberList` on `at`, or `None` if the call fails.
pub(super) async fn list_at(
    run: &RunContext,
    client: &Client,
    at: Member,
) -> Option<BTreeMap<Member, Listed>> {
    let members = client.member_list(at, true, SECOND).await.ok()?.members;
    let listed = members.into_iter().filter_map(|mut member| {
        let machine = Member::all(run.plan.members).find(|it| is_on(&member, *it))?;
        Some((machine, Listed { url: member.peer_urls.pop()?, is_learner: member.is_learner }))
    });
    Some(listed.collect())
}

pub(super) fn set_list(run: &RunContext, listed: &BTreeMap<Member, Listed>) {
    for member in Member::all(run.plan.members) {
        run.model().update(member, |it| it.listed = listed.get(&member).cloned());
    }
}
