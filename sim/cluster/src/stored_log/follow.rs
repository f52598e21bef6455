//! Feeds the checks with the records on the simulated disks and with the clients' calls, epoch by epoch.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex};

use mettle_checker::display;
use mettle_checker::history::{Record, Response};
use mettle_observe::model::{Impairment, Model};
use mettle_scenarios::checks::{self, Cases};
use mettle_world::disk::{DurableView, FileId};
use mettle_world::environment::Environment;
use mettle_world::member::Member;

use super::cluster::ClusterLogs;
use super::member::MemberLog;
use super::{Files, NewDecoder, WalDecoder, WalRecord, Write};

/// The checks of a run's WALs. They do nothing unless its target has a decoder.
#[derive(Default)]
pub struct StoredLogs(Mutex<Option<Follower>>);

struct Follower {
    environment: Environment,
    model: Model,
    new_decoder: NewDecoder,
    /// The epoch that `logs` describes.
    epoch: Option<usize>,
    logs: ClusterLogs,
    /// Each member's decoder, and when it last found its WAL whole (ns).
    decoders: BTreeMap<Member, (Box<dyn WalDecoder>, u64)>,
    cases: Cases,
    /// The first violation of each check, with its time (ns). Later ones usually follow from it.
    violations: Vec<(&'static str, String, u64)>,
    /// Whether the checks have covered the whole run so far.
    is_complete: bool,
}

impl Files for DurableView<'_> {
    fn list(&self, directory: &str) -> Vec<(String, u32)> {
        self.files(directory).into_iter().map(|(name, id)| (name.to_owned(), id.0)).collect()
    }

    fn read(&self, file: u32, range: Range<u64>) -> Vec<u8> {
        DurableView::read(*self, FileId(file), range)
    }
}

impl StoredLogs {
    pub(crate) fn of(model: &Model) -> Arc<StoredLogs> {
        model.shared(StoredLogs::default)
    }

    /// Begins to follow the run. No member may have run yet.
    pub(crate) fn install(environment: Environment, model: Model, new_decoder: NewDecoder) {
        let (logs, decoders, cases, violations) = Default::default();
        *StoredLogs::of(&model).0.lock().expect("no holder panics") = Some(Follower {
            environment,
            model: model.clone(),
            new_decoder,
            epoch: Some(0),
            logs,
            decoders,
            cases,
            violations,
            is_complete: true,
        });
    }

    /// Runs `work` if the checks apply now, and keeps what it finds.
    fn with<T>(&self, work: impl FnOnce(&mut Follower) -> T) -> Option<T> {
        let mut follower = self.0.lock().expect("no holder panics");
        let follower = follower.as_mut()?;
        let result = follower.applies().then(|| work(follower));
        let at_ns = follower.environment.now_ns();
        for (rule, reason) in std::mem::take(&mut follower.logs.violations) {
            if follower.violations.iter().all(|it| it.0 != rule) {
                follower.violations.push((rule, reason, at_ns));
            }
        }
        result
    }

    /// Reports that a sync of a member has completed.
    pub fn synced(&self, member: Member) {
        self.with(|it| it.read(member));
    }

    /// Reports that a member is about to start.
    pub fn restarts(&self, member: Member) {
        self.with(|it| it.reread(member));
    }

    /// Reports a call that has succeeded.
    pub(crate) fn acknowledged(&self, record: &Record) {
        self.with(|it| it.acknowledged(record));
    }

    /// Describes the first entry that may have changed `key` in `revision` or later.
    pub(crate) fn first_change(&self, key: &[u8], revision: i64) -> Option<String> {
        self.with(|it| it.logs.first_change(key, revision).map(ToString::to_string))?
    }

    /// Stops following the run.
    pub(crate) fn finish(&self) -> Option<Findings> {
        self.with(Follower::read_all);
        let mut follower = self.0.lock().expect("no holder panics").take()?;
        for (check, count) in follower.logs.cases.counts() {
            follower.cases.add(check, count);
        }
        let Follower { cases, violations, logs, is_complete, .. } = follower;
        let logs = (is_complete && violations.is_empty()).then_some(logs);
        Some(Findings { cases, violations, logs })
    }
}

/// What the WALs of a whole run have shown.
pub(crate) struct Findings {
    pub(crate) cases: Cases,
    /// The check, the reason and the time (ns) of each violation.
    pub(crate) violations: Vec<(&'static str, String, u64)>,
    /// `None` unless they cover the whole run, and are sound.
    logs: Option<ClusterLogs>,
}

impl Findings {
    /// Returns whether no WAL has ever held the request of an unacknowledged write.
    pub(crate) fn lacks(&self, record: &Record) -> bool {
        let logs = self.logs.as_ref();
        logs.is_some_and(|logs| {
            Write::of(record).is_some_and(|it| logs.has_no_further_entry(it.hash()))
        })
    }
}

impl Follower {
    /// Catches up with the epoch, and returns whether the members must have one history and intact disks.
    fn applies(&mut self) -> bool {
        if self.model.is_any_impaired(&[Impairment::Damaged], 0) {
            self.is_complete = false;
            self.model.not_checked("the WALs, after a fault had damaged a disk".to_owned());
            return false;
        }
        // An epoch may begin before a forced member has rewritten its log, but it opens only after that.
        if self.epoch != self.model.open_epoch() {
            self.end_epoch();
            self.epoch = self.model.open_epoch();
            for member in self
                .model
                .members()
                .into_iter()
                .filter(|_| self.epoch.is_some())
                .collect::<Vec<_>>()
            {
                let (decoder, records) = self.decode(member);
                self.decoders.insert(member, (decoder, self.environment.now_ns()));
                self.logs.inherit(member, records);
            }
        }
        self.epoch.is_some()
    }

    fn end_epoch(&mut self) {
        for (check, cases) in std::mem::take(&mut self.logs).cases.counts() {
            self.cases.add(check, cases);
        }
        self.decoders.clear();
        self.is_complete = false;
    }

    /// Decodes a member's whole WAL.
    fn decode(&self, member: Member) -> (Box<dyn WalDecoder>, Vec<WalRecord>) {
        let mut decoder = (self.new_decoder)();
        let records = self.environment.disk.view_durable(member, |files| decoder.read(&files));
        (decoder, records.unwrap_or_default())
    }

    fn read(&mut self, member: Member) {
        let now_ns = self.environment.now_ns();
        let (decoder, whole_ns) =
            self.decoders.entry(member).or_insert_with(|| ((self.new_decoder)(), now_ns));
        match self.environment.disk.view_durable(member, |files| decoder.read(&files)) {
            Some(records) => {
                *whole_ns = now_ns;
                for record in records {
                    self.logs.append(member, record);
                }
            }
            None => self.start_over(member),
        }
    }

    fn read_all(&mut self) {
        self.decoders.keys().copied().collect::<Vec<_>>().into_iter().for_each(|it| self.read(it));
    }

    /// Checks that the WAL from which a member starts has all that was durable before.
    fn reread(&mut self, member: Member) {
        let Some(end) = self.decoders.get(&member).map(|(it, _)| it.end()) else { return };
        if self.decode(member).0.end() < end {
            self.start_over(member);
        } else {
            self.logs.verify(checks::RECOVERY_WHOLE, None);
            self.read(member);
        }
    }

    /// Rereads a WAL that has lost records. That is a violation, unless the operator has replaced the member.
    fn start_over(&mut self, member: Member) {
        use Impairment::{ChangingMembership, Displaced, Maintained};
        let ((decoder, records), mut left) = (self.decode(member), MemberLog::default());
        for record in &records {
            left.apply(record);
        }
        let old = self.logs.members.remove(&member).unwrap_or_default();
        let whole_ns =
            self.decoders.insert(member, (decoder, self.environment.now_ns())).map_or(0, |it| it.1);
        let is_replaced = left.id != old.id
            && self.model.is_impaired(
                member,
                &[ChangingMembership, Displaced, Maintained],
                whole_ns,
            );
        // Until its first term, a WAL need not have a durable name.
        if !is_replaced && old.state.term > 0 {
            let (had, has) = (old.summary(), left.summary());
            let reason = format!(
                "the WAL of {member} has lost durable records: it had {had}, and now has {has}"
            );
            self.logs.verify(checks::RECOVERY_WHOLE, Some(reason));
        }
        for record in records {
            self.logs.append(member, record);
        }
    }

    fn acknowledged(&mut self, record: &Record) {
        let opened_ns = self.model.epochs().last().and_then(|it| it.opened_ns).unwrap_or(0);
        // A proxy may change a request.
        let is_checked = record.member > 0 && record.call_ns >= opened_ns;
        let Some(hash) = Write::of(record).filter(|_| is_checked).map(|it| it.hash()) else {
            return;
        };
        if self.logs.lack_of_copies(hash).is_some() {
            // Data can also become durable without a sync.
            self.read_all();
        }
        let failure = self.logs.lack_of_copies(hash).map(|lack| {
            format!(
                "m{} acknowledged #{} {}, but {lack}",
                record.member,
                record.id,
                display::request(&record.request)
            )
        });
        self.logs.verify(checks::COMMITTED_DURABLE, failure);
        let header = record.response.as_ref().and_then(Response::header);
        self.logs.acknowledge(hash, header.map(|it| it.revision));
    }
}
