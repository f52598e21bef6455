//! Raises and disarms alarms, and sends the writes that an active alarm forbids.

use mettle_api::etcdserverpb::AlarmType;
use mettle_api::etcdserverpb::alarm_request::AlarmAction;
use mettle_checker::history::{Blob, DeleteRangeRequest, Request, RequestOp};
use mettle_plans::target::ResolvedTarget;
use mettle_scenarios::checks;
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;
use mettle_world::stream::Stream;
use mettle_world::trace::Kind;
use tonic::{Code, Status};

use super::Operator;
use crate::generator::build::{put, txn};

/// How long after a failed `Activate` call the alarm may still take effect (ns).
const LINGERS_NS: u64 = 10 * SECOND;

/// An alarm that was raised, or may have been.
#[derive(Clone, Copy)]
struct Alarm {
    kind: AlarmType,
    /// The member id that the alarm is raised for.
    id: u64,
    /// If `Activate` failed, the time until which it may still take effect (ns). 0 if it succeeded.
    lingers_until_ns: u64,
    /// The epoch in which it was raised.
    epoch: Option<usize>,
}

impl Alarm {
    fn is_certain(self) -> bool {
        self.lingers_until_ns == 0
    }
}

impl Operator {
    /// Raises an alarm for the target member and a second one for an unused id, then disarms them one at a time.
    pub(super) async fn alarm(
        &mut self,
        kind: AlarmType,
        planned: &PlannedFault,
        resolved: &ResolvedTarget,
    ) -> bool {
        let (run, at) = (self.run.clone(), resolved.group[0]);
        let Ok(status) = self.client.status(at, SECOND).await else { return false };
        let id = status.header.unwrap_or_default().member_id;
        let Some(alarm) = self.raise(kind, at, id).await else { return false };
        if alarm.is_certain() {
            self.send_forbidden_writes(at, alarm).await;
        }
        // This id is unique to the fault, so no member or other operator disarms the second alarm.
        let second = self.raise(kind, at, 1 + u64::from(planned.id)).await;
        run.sleep_until(planned.at_ns + planned.duration_ns).await;
        let is_disarmed = self.disarm(alarm).await;
        if let Some(second) = second {
            if is_disarmed && second.is_certain() {
                self.check_still_raised(at, second, id).await;
            }
            self.disarm(second).await;
        }
        is_disarmed && alarm.is_certain()
    }

    /// Raises an alarm for the member `id`. Returns `None` if the server does not implement alarms.
    async fn raise(&self, kind: AlarmType, at: Member, id: u64) -> Option<Alarm> {
        let epoch = self.run.model().epoch_of(at);
        let raised = self.client.alarm(at, AlarmAction::Activate, kind, id, SECOND).await;
        let lingers_until_ns = match raised {
            Ok(_) => 0,
            Err(status) if status.code() == Code::Unimplemented => return None,
            Err(_) => self.run.now_ns() + LINGERS_NS,
        };
        Some(Alarm { kind, id, lingers_until_ns, epoch })
    }

    /// Disarms an alarm, and retries until it cannot become active again. Gives up at the convergence deadline; the
    /// converge phase then checks whether the cluster serves.
    async fn disarm(&self, Alarm { kind, id, lingers_until_ns, .. }: Alarm) -> bool {
        let run = &self.run;
        let given_up_ns = run.spec.duration_ns + run.spec.converge_ns;
        for member in run.model().endpoints().into_iter().cycle() {
            if run.now_ns() >= given_up_ns {
                break;
            }
            self.start_given_up();
            let disarm = AlarmAction::Deactivate;
            let disarmed = self.client.alarm(member, disarm, kind, id, SECOND / 2).await;
            match disarmed.as_ref().map_err(Status::message) {
                Ok(_) if run.now_ns() >= lingers_until_ns => {
                    #[cfg(madsim)]
                    super::maintenance::alarms::note_disarmed(run, kind, id);
                    return true;
                }
                Ok(_) => {}
                Err(why) => run.note(Kind::Fault, format_args!("the alarm is not disarmed: {why}")),
            }
            self.client.pause(SECOND / 20).await;
        }
        false
    }

    /// Returns whether `at` is still in the alarm's epoch. Another one may have begun from data without the alarm.
    fn must_have(&self, at: Member, alarm: Alarm) -> bool {
        let model = self.run.model();
        let is_same_epoch = alarm.epoch.is_some() && alarm.epoch == model.epoch_of(at);
        if !is_same_epoch {
            model.not_checked("whether an alarm lasts beyond its epoch".to_owned());
        }
        is_same_epoch
    }

    /// Checks that `alarm` is still active after the alarm for the id `disarmed` was disarmed.
    async fn check_still_raised(&mut self, at: Member, alarm: Alarm, disarmed: u64) {
        if let Some(is_listed) = self.lists(at, alarm).await
            && self.must_have(at, alarm)
        {
            let id = alarm.id;
            let reason = format!(
                "{at} no longer lists the alarm for {id:016x}, but only the alarm for {disarmed:016x} was disarmed"
            );
            self.run.verify(checks::DISARM_ONE, [at], is_listed, reason);
        }
        #[cfg(madsim)]
        self.check_alarm_type(at, alarm).await;
        self.send_forbidden_writes(at, alarm).await;
    }

    /// Checks that an active alarm appears in the unfiltered alarm list and in `Status`, but not under another type.
    #[cfg(madsim)]
    async fn check_alarm_type(&self, at: Member, alarm: Alarm) {
        let Alarm { kind, id, .. } = alarm;
        let (run, boot_number) = (&self.run, self.run.cluster.boot_number(at));
        let other =
            if kind == AlarmType::Nospace { AlarmType::Corrupt } else { AlarmType::Nospace };
        for query in [other, AlarmType::None] {
            let response = self.client.alarm(at, AlarmAction::Get, query, 0, SECOND).await;
            let Some(response) = response.ok().filter(|_| self.must_have(at, alarm)) else {
                return;
            };
            let own = response.alarms.iter().filter(|listed| listed.member_id == id);
            let kinds: Vec<AlarmType> =
                own.map(mettle_api::etcdserverpb::AlarmMember::alarm).collect();
            let is_expected = kinds.iter().eq((query == AlarmType::None).then_some(&kind));
            let reason = format!(
                "{id:016x} has a {} alarm, but for the filter {} {at} lists {}",
                kind.as_str_name(),
                query.as_str_name(),
                crate::show::list(kinds.iter().map(|it| it.as_str_name().to_owned()))
            );
            run.verify(checks::ALARM_TYPE, [at], is_expected, reason);
        }
        let Ok(status) = self.client.status(at, SECOND).await else { return };
        let expected = format!("memberID:{id} alarm:{}", kind.as_str_name());
        // A member that restarted meanwhile may not have reapplied the alarm yet.
        if boot_number == run.cluster.boot_number(at)
            && !status.errors.iter().any(|it| it.contains(&expected))
        {
            run.violate(
                checks::ALARM_TYPE,
                [at],
                format!(
                    "{id:016x} has a {} alarm, but the Status errors of {at} omit it",
                    kind.as_str_name()
                ),
            );
        }
        self.check_alarm_pages(at, boot_number, kind, id).await;
    }

    /// Checks the HTTP pages of `at`, which has applied the alarm for `id` since its start number `boot`.
    #[cfg(madsim)]
    async fn check_alarm_pages(&self, at: Member, boot: u64, kind: AlarmType, id: u64) {
        let name = kind.as_str_name();
        let gauge = format!("alarm_type=\"{name}\",server_id=\"{id:x}\"}} 1");
        let pages = [("/metrics", true, &*gauge), ("/health", false, "ALARM")];
        let readiness = (kind == AlarmType::Corrupt).then_some(("/readyz", false, name));
        for (path, must_succeed, text) in pages.into_iter().chain(readiness) {
            if let Ok((succeeds, page)) = self.client.http_page(at, path, SECOND).await
                && self.run.cluster.boot_number(at) == boot
            {
                let is_shown = succeeds == must_succeed && page.contains(text);
                let reason = format!("{path} of {at} does not report the {name} alarm");
                self.run.verify(checks::MONITORING, [at], is_shown, reason);
            }
        }
    }

    /// Returns whether the member `at` lists the alarm, or `None` if the call fails.
    async fn lists(&self, at: Member, Alarm { kind, id, .. }: Alarm) -> Option<bool> {
        let query = self.client.alarm(at, AlarmAction::Get, kind, 0, SECOND).await;
        query.ok().map(|response| response.alarms.iter().any(|alarm| alarm.member_id == id))
    }

    /// Sends each member a write that `alarm` forbids. A success counts only if the alarm is still listed afterwards,
    /// because another fault may have disarmed it.
    async fn send_forbidden_writes(&mut self, at: Member, alarm: Alarm) {
        let id = alarm.id;
        let mut shape = self.run.environment.streams.open("put under alarm", id, 0);
        for member in self.run.model().serving() {
            let request = forbidden(alarm.kind, format!("alarm.{id:x}.{member}"), &mut shape);
            if self.client.call(member, request, SECOND / 2).await.error().is_none() {
                self.lists(at, alarm).await;
            }
        }
    }
}

/// Returns a random write that members must reject while an alarm of type `kind` is active.
fn forbidden(kind: AlarmType, value: String, shape: &mut Stream) -> Request {
    let (key, value) = (Blob::from("alarm"), Blob::from(value));
    // NOSPACE still allows deletes.
    let deletes = kind == AlarmType::Corrupt && shape.below(3) == 0;
    let put = put(key.clone(), value);
    let delete = DeleteRangeRequest { key, ..DeleteRangeRequest::default() };
    let op =
        if deletes { RequestOp::DeleteRange(delete.clone()) } else { RequestOp::Put(put.clone()) };
    match shape.below(3) {
        0 if deletes => Request::DeleteRange(delete),
        0 => Request::Put(put),
        1 => Request::Txn(txn(vec![op])),
        _ => Request::Txn(txn(vec![RequestOp::Txn(txn(vec![op]))])),
    }
}

#[cfg(test)]
mod tests {
    use mettle_world::stream::Streams;

    use super::*;

    #[test]
    fn deletes_are_forbidden_by_corrupt_but_not_by_nospace() {
        let deletes = |kind| {
            let mut shape = Streams::new(1).open("test", 0, 0);
            let drawn = (0..100).map(|_| forbidden(kind, "v".to_owned(), &mut shape));
            drawn.filter(|request| format!("{request:?}").contains("DeleteRange")).count()
        };
        assert_eq!(deletes(AlarmType::Nospace), 0);
        assert!((10..60).contains(&deletes(AlarmType::Corrupt)));
    }
}
