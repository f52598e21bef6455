//! The operator's final checks. After all faults, each member must serve or log why it cannot.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use mettle_excuses::table::UNPREDICTED;
use mettle_observe::model::{Flags, Role};
use mettle_scenarios::checks;
use mettle_world::member::Member;

use super::markers::READ_NS;
use super::members::set_list;
use super::{Maintainer, epochs, outsiders};
use crate::action::operator::oracle::{Directory, REMINDER_NS};
use crate::action::repair;
use crate::outcome::Convergence;
use crate::outcome::Miss;

/// Time allowed for separated members to reconnect.
const RECONNECT_TIME: Duration = Duration::from_secs(4);

impl Maintainer {
    /// Returns `Ok` if one cluster is left in an open epoch.
    pub(super) async fn conclude(&mut self) -> Result<(), Convergence> {
        let (run, began_ns) = (self.run.clone(), self.now_ns());
        run.cluster.raise_all();
        if run.model().epoch().is_none() || outsiders::exist(&run) {
            run.sleep(RECONNECT_TIME).await;
        }
        let (serving, silent) = loop {
            let (mut silent, gone) = (self.in_service(), run.cluster.gone());
            let serving = self.probe(&silent).await;
            if !self.run.capabilities().tolerates_stale_peer_url && self.finish_late_move().await {
                continue;
            }
            // The converge phase decides whether damage excuses a member that stays down.
            silent.retain(|it| !serving.contains_key(it) && !gone.contains(it));
            self.check_displaced();
            let waited_ns = self.now_ns() - began_ns;
            match silent.iter().find(|it| self.must_serve(**it)) {
                Some(member) if waited_ns > run.spec.converge_ns => {
                    let reason = format!(
                        "{member} does not serve writes, although the operator left it a quorum"
                    );
                    return Err(self.failure(true, reason));
                }
                None if silent.is_empty() || waited_ns > REMINDER_NS => break (serving, silent),
                _ => run.sleep(Duration::from_secs(1)).await,
            }
        };
        self.data.check_copies();
        self.check_one_cluster(&serving).await;
        self.check_explained(&silent);
        let doubtful = self.markers.state().doubtful.clone();
        for &member in &silent {
            run.model().excuses_now(&UNPREDICTED, doubtful.clone(), member, checks::MUST_SERVE);
        }
        if serving.keys().all(|it| run.model().machine(*it).role == Role::Arbiter) {
            self.check_recoverable().await;
        } else {
            self.abandon(&silent);
        }
        self.keep_one_cluster().await
    }

    /// Stops the machines outside the first cluster that serves, and opens its epoch.
    async fn keep_one_cluster(&mut self) -> Result<(), Convergence> {
        let (run, markers) = (&self.run.clone(), &self.markers.clone());
        let model = run.model();
        let mut candidates = model.machines(|it| it.is_enabled && it.role != Role::Arbiter);
        candidates.sort_by_key(|it| model.is_outside(*it));
        for at in candidates.repeat(5) {
            if model.machine(at).is_enabled
                && let Some((listed, mut others)) =
                    epochs::survey(run, &self.operator.client, markers, at, READ_NS).await
                && !others.contains(&at)
            {
                if model.is_outside(at) {
                    epochs::end(run);
                }
                set_list(run, &listed);
                let is_whole = others.is_empty();
                others.retain(|it| model.epoch().is_none() || model.is_outside(*it));
                self.abandon(&others);
                if model.epoch().is_none() {
                    epochs::begin(run, None, &[]);
                }
                for member in
                    model.outsiders().into_iter().filter(|it| model.machine(*it).is_enabled)
                {
                    outsiders::admit(run, member);
                }
                epochs::open(run, &self.operator.client, markers, at).await;
                if model.open_epoch().is_some() {
                    if is_whole {
                        markers.make_whole(run);
                    }
                    return Ok(());
                }
            }
            run.sleep(Duration::from_secs(1)).await;
        }
        let reason = "the operator's actions left no cluster that serves".to_owned();
        let is_owed =
            !markers.has_doubts() && candidates.first().is_some_and(|it| self.must_serve(*it));
        Err(self.failure(is_owed, reason))
    }

    /// A failure to serve is a violation only if service is owed, and a quorum of disks is intact.
    fn failure(&self, is_owed: bool, reason: String) -> Convergence {
        if is_owed && !self.run.excuses_outage("converge") {
            Convergence::Missed(Miss::on([], reason))
        } else {
            Convergence::NotOwed { reason }
        }
    }

    fn abandon(&mut self, members: &[Member]) {
        for member in members {
            self.model().not_checked(format!(
                "the final state of {member}, which the operator's actions left outside the cluster"
            ));
        }
        self.operator.kill(members);
    }

    /// Sends a write to each member. Returns those that acknowledge it, with their cluster ids.
    async fn probe(&self, members: &[Member]) -> BTreeMap<Member, u64> {
        let writes =
            members.iter().map(|it| self.markers.write(&self.run, &self.operator.client, *it));
        join_all(writes).await.into_iter().flatten().map(|ack| (ack.member, ack.cluster)).collect()
    }

    fn check_explained(&self, silent: &[Member]) {
        let since_ns = self.now_ns().saturating_sub(REMINDER_NS);
        let exits = self.run.cluster.exits();
        for &member in silent.iter().filter(|_| self.run.capabilities().explains_waits) {
            let waits = self.run.observer.has_explained_wait(member, since_ns);
            let refuses =
                exits.iter().any(|exit| exit.member == u32::from(member) && exit.at_ns >= since_ns);
            let reason =
                format!("{member} is running but accepts no writes, and has not logged why");
            self.run.verify(checks::SAYS_WHY, [member], waits || refuses, reason);
        }
    }

    /// Follows the documented disaster recovery: stops all members and tries `--force-new-cluster` on each, starting
    /// with the one that holds the most writes. If every attempt fails, salvages that member's directory.
    async fn check_recoverable(&mut self) {
        let mut members = self.model().machines(|it| it.is_enabled && it.role == Role::Data);
        members.retain(|member| self.run.budget.is_whole(*member) && self.data.has_data(*member));
        members.sort_by_cached_key(|member| std::cmp::Reverse(self.data.held_by(*member).len()));
        for &member in &members {
            self.run.count_case(checks::RECOVERABLE);
            // `--force-new-cluster` takes effect again only after a start without it.
            self.operator.kill(&self.in_service());
            self.operator.set_force(member, false);
            self.operator.start(&[member]);
            self.run.sleep(Duration::from_secs(1)).await;
            if self.force_new_cluster(member, false, true).await {
                return;
            }
        }
        let Some(&member) = members.first().filter(|_| self.run.capabilities().has_linked_tools)
        else {
            return self.found_empty_cluster().await;
        };
        self.operator.kill(&self.in_service());
        self.backup = self.operator.salvage(member, member).await.map(|it| (it.file, None));
        if self.restore_backup(&[member], true, true).await {
            self.run.sleep(RECONNECT_TIME).await;
        }
        if self.probe(&[member]).await.is_empty() {
            self.run.violate(
                checks::RECOVERABLE, [member],
                format!("no member serves, and neither --force-new-cluster nor --salvage recovers {member}"),
            );
        }
    }

    /// Starts over after every copy was discarded or damaged, so that the final checks still have a cluster.
    async fn found_empty_cluster(&mut self) {
        let members = self.model().machines(|it| it.is_enabled && it.role == Role::Data);
        let Some(&member) = members.first() else { return };
        self.abandon(&self.in_service());
        epochs::end(&self.run);
        self.discard(&[member], Directory::Intact);
        repair::replace_disk(&self.run, member);
        let alone = vec![(member, self.operator.flags(member).peer_url)];
        self.data.expose_restored(&[member], Vec::new(), true);
        self.declare(&alone);
        let token = Some("empty".to_owned());
        self.operator
            .set_flags(member, Flags { cluster: alone, token, ..Flags::initial(member, 0) });
        epochs::begin(&self.run, None, &[]);
        self.operator.start(&[member]);
        self.run.sleep(RECONNECT_TIME).await;
    }
}
