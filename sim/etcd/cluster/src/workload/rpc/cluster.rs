//! Tells the cluster model what a scripted call does to the members and the alarms, as an operator's action would.

use futures_util::future::join_all;
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::alarm_request::AlarmAction;
use mettle_observe::model::{Impairment, Listed};
use mettle_platform::transport::never_sent;
use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;
use mettle_world::stream::FaultId;
use prost_reflect::DynamicMessage;

use super::{Calls, Reply, is_indefinite};
use crate::action::operator::change::is_on;
use crate::action::operator::machines::Machines as _;
use crate::client::typed;

/// The reserved fault id that keeps a removed member down.
const REMOVED: FaultId = FaultId(u32::MAX - 17);

/// What the calls have left for the end of the traffic.
#[derive(Default)]
pub(super) struct Changes {
    /// The alarms that may be raised, each with the member that was asked, and the time of that (ns).
    alarms: Vec<(pb::AlarmMember, Member, u64)>,
    /// The membership changes without a result.
    undecided: Vec<Change>,
}

/// A call in progress that may hinder the cluster.
pub(super) struct Change {
    method: String,
    call_ns: u64,
    /// The machine whose member it adds, removes or changes.
    subject: Option<Member>,
    /// The id of the member that it removes.
    removed: Option<u64>,
    alarm: Option<pb::AlarmRequest>,
}

fn impairment(alarm: pb::AlarmMember) -> Impairment {
    if alarm.alarm() == pb::AlarmType::Corrupt {
        Impairment::CorruptAlarm
    } else {
        Impairment::NoSpace
    }
}

fn alarm_of(request: pb::AlarmRequest) -> pb::AlarmMember {
    pb::AlarmMember { member_id: request.member_id, alarm: request.alarm }
}

impl Calls {
    pub(super) async fn begin_change(
        &self,
        at: Member,
        method: &str,
        request: &DynamicMessage,
        deadline_ns: u64,
    ) -> Option<Change> {
        let run = &self.run;
        let model = run.model();
        let subject = match method {
            "MemberAdd" => {
                let peer_urls = typed::<pb::MemberAddRequest>(request).peer_urls;
                self.machine_of(&pb::Member { peer_urls, ..pb::Member::default() })
            }
            "MemberRemove" | "MemberUpdate" => {
                let id = request.get_field_by_name("id")?.as_u64();
                let machines = model.machines(|_| true);
                let ids =
                    join_all(machines.iter().map(|machine| self.member_id(*machine, deadline_ns)))
                        .await;
                machines
                    .into_iter()
                    .zip(ids)
                    .find(|(_, listed)| *listed == id)
                    .map(|(machine, _)| machine)
            }
            "MemberPromote" | "MoveLeader" | "Defragment" | "Alarm" | "Downgrade" => None,
            _ => return None,
        };
        let call_ns = run.now_ns();
        let alarm = (method == "Alarm").then(|| typed::<pb::AlarmRequest>(request));
        if let Some(raised) = alarm.filter(|alarm| alarm.action() == AlarmAction::Activate) {
            model.impair(at, impairment(alarm_of(raised)), call_ns);
            self.state().cluster.alarms.push((alarm_of(raised), at, call_ns));
        }
        if method == "Downgrade" {
            model.impair(at, Impairment::Downgrading, call_ns);
        }
        for member in model.machines(|_| true) {
            model.impair(member, Impairment::Targeted, call_ns);
        }
        if let Some(subject) = subject {
            model.impair(subject, Impairment::ChangingMembership, call_ns);
            if method == "MemberRemove" {
                run.cluster.retire(subject, REMOVED);
            }
        }
        let removed =
            (method == "MemberRemove").then(|| typed::<pb::MemberRemoveRequest>(request).id);
        Some(Change { method: method.to_owned(), call_ns, subject, removed, alarm })
    }

    pub(super) fn end_change(&self, change: Option<Change>, reply: &Reply) {
        let Some(change) = change else { return };
        let is_open =
            reply.as_ref().is_err_and(|status| is_indefinite(status) && !never_sent(status));
        let is_membership = change.method.starts_with("Member");
        match (reply, change.alarm) {
            (Ok(response), _) if is_membership => {
                let members = response
                    .get_field_by_name("members")
                    .unwrap_or_else(|| unreachable!("each has the list"));
                let members = members.as_list().into_iter().flatten();
                self.adopt(
                    &members
                        .filter_map(|member| member.as_message().map(typed))
                        .collect::<Vec<_>>(),
                );
            }
            (Err(_), _) if is_membership && is_open => {
                return self.state().cluster.undecided.push(change);
            }
            (Ok(_), Some(alarm)) if alarm.action() == AlarmAction::Deactivate => {
                self.note_disarmed(alarm_of(alarm));
            }
            _ => {}
        }
        self.close(&change);
    }

    fn close(&self, change: &Change) {
        let run = &self.run;
        let model = run.model();
        let now_ns = run.now_ns();
        self.exempt_all(change.call_ns, &change.method);
        for member in model.machines(|_| true) {
            model.restore(member, Impairment::Targeted, now_ns);
        }
        if let Some(subject) = change.subject {
            model.restore(subject, Impairment::ChangingMembership, now_ns);
            run.cluster.release(subject, REMOVED);
        }
    }

    /// Exempts all members from the availability checks, from `since_ns` until now.
    fn exempt_all(&self, since_ns: u64, cause: &str) {
        for member in self.run.model().machines(|_| true) {
            let what = format!("a scripted {cause}");
            self.run.ledger.exempt_outage(member, since_ns..self.run.now_ns(), &what);
        }
    }

    fn machine_of(&self, listed: &pb::Member) -> Option<Member> {
        let peer_urls = listed.peer_urls.iter().map(|url| url.replace("https://", "http://"));
        let plain = pb::Member { peer_urls: peer_urls.collect(), ..pb::Member::default() };
        Member::all(self.run.spec.members)
            .find(|machine| is_on(&plain, *machine) || listed.name == machine.to_string())
    }

    /// Takes over a member list. A removed member is stopped, and an added one is not started.
    fn adopt(&self, members: &[pb::Member]) {
        let run = &self.run;
        let model = run.model();
        for machine in model.machines(|_| true) {
            let entry = members.iter().find(|listed| self.machine_of(listed) == Some(machine));
            let before = model.machine(machine);
            let listed = entry.map(|entry| Listed {
                url: entry.peer_urls.join(",").replace("https://", "http://"),
                is_learner: entry.is_learner,
            });
            if listed.is_none() && before.listed.is_some() {
                self.stop_removed(machine);
            }
            if listed.is_some() != before.listed.is_some() {
                run.ledger.exempt_outage(
                    machine,
                    run.now_ns()..u64::MAX,
                    "a scripted membership change",
                );
            }
            model.update(machine, |machine| machine.listed = listed);
        }
    }

    /// Ends the changes without a result. A removal could still take effect later, so it is completed first.
    async fn settle_undecided(&self, at: Member, members: &[pb::Member]) {
        let is_listed = |id: &u64| members.iter().any(|listed| listed.id == *id);
        let pending = self
            .state()
            .cluster
            .undecided
            .iter()
            .filter_map(|change| change.removed)
            .find(is_listed);
        if let Some(id) = pending {
            return drop(self.operator.member_remove(at, id, SECOND).await);
        }
        self.adopt(members);
        let undecided = std::mem::take(&mut self.state().cluster.undecided);
        for change in &undecided {
            // The list may have another member on the same machine by now.
            if let Some(machine) = change.subject.filter(|_| change.removed.is_some()) {
                self.stop_removed(machine);
            }
            self.close(change);
        }
    }

    fn stop_removed(&self, machine: Member) {
        self.run.observer.has_vote(machine, false);
        self.run.clone().kill(machine);
    }

    fn note_disarmed(&self, alarm: pb::AlarmMember) {
        let ended: Vec<_> =
            self.state().cluster.alarms.extract_if(.., |(raised, ..)| *raised == alarm).collect();
        for (_, at, raised_ns) in ended {
            self.run.model().restore(at, impairment(alarm), self.run.now_ns());
            self.exempt_all(raised_ns, "alarm");
        }
    }

    /// At the end of the traffic, disarms the script's alarms, and finds out what became of its membership changes.
    pub(super) async fn conclude(&self) {
        let run = &self.run;
        run.sleep_until(run.spec.duration_ns).await;
        let deadline_ns = run.spec.duration_ns + run.spec.converge_ns;
        for at in run.model().endpoints().into_iter().cycle() {
            let (alarm, is_undecided) = {
                let changes = &self.state().cluster;
                (changes.alarms.first().map(|(alarm, ..)| *alarm), !changes.undecided.is_empty())
            };
            if let Some(alarm) = alarm {
                let disarm = AlarmAction::Deactivate;
                if self
                    .operator
                    .alarm(at, disarm, alarm.alarm(), alarm.member_id, SECOND)
                    .await
                    .is_ok()
                {
                    self.note_disarmed(alarm);
                }
            } else if !is_undecided {
                return;
            } else if let Ok(list) = self.operator.member_list(at, true, SECOND).await {
                self.settle_undecided(at, &list.members).await;
            }
            if run.now_ns() >= deadline_ns {
                return;
            }
            self.operator.pause(SECOND / 20).await;
        }
    }
}
