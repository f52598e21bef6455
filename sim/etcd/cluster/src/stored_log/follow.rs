//! Feeds the checks with the records on the simulated disks and with the clients' calls, epoch by epoch.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex};

use mettle_checker::display;
use mettle_checker::history::{Record, Response};
use mettle_observe::model::{Impairment, Model};
use mettle_observe::violation::Violation;
use mettle_scenarios::checks::{self, Cases};
use mettle_world::disk::{DurableView, FileId};
use mettle_world::environment::Environment;
use mettle_world::member::Member;

use super::cluster::ClusterLogs;
use super::databases::{self, Case, Observation};
use super::member::MemberLog;
use super::{
    Change, Content, Effect, Entry, Fact, Files, NewDecoder, WalDecoder, WalRecord, Write,
};

/// The most violations that a run keeps.
const VIOLATIONS_MAX: usize = 10_000;

/// The checks of a run's WALs. They do nothing unless its target has a decoder.
#[derive(Default)]
pub struct StoredLogs(Mutex<Option<Follower>>);

struct Follower {
    environment: Environment,
    model: Model,
    new_decoder: NewDecoder,
    acknowledged_changes: fn(&Model) -> AcknowledgedChanges,
    /// The epoch that `logs` describes.
    epoch: Option<usize>,
    logs: ClusterLogs,
    /// Each member's decoder, and when it last found its WAL whole (ns).
    decoders: BTreeMap<Member, (Box<dyn WalDecoder>, u64)>,
    cases: Cases,
    /// The databases that have been durable in this epoch.
    databases: Vec<Observation>,
    /// Each violation. One may be a known failure, and the next not.
    violations: Vec<Violation>,
    /// Whether the checks have covered the whole run so far.
    is_complete: bool,
}

/// The ids of the members whose changes have succeeded.
pub(crate) struct AcknowledgedChanges {
    pub(crate) added: Vec<u64>,
    /// The members that were only ever updated with success.
    pub(crate) updated: Vec<u64>,
}

/// An epoch's log, and what the clients know about its entries.
struct AcknowledgedLog<'a> {
    logs: &'a ClusterLogs,
    changes: AcknowledgedChanges,
}

impl databases::Log for AcknowledgedLog<'_> {
    fn committed(&self, index: u64) -> Option<&Entry> {
        self.logs.committed_entry(index)
    }

    fn is_acknowledged(&self, entry: &Entry, effect: &Effect) -> bool {
        match (&entry.content, &effect.fact, &effect.change) {
            (Content::Write(write), ..) => self.logs.has_no_further_entry(write.hash()),
            (_, Fact::Member(id) | Fact::PeerUrls(id), Change::Create(_)) => {
                // Two requests within a second get the same id, and only the last must have added it.
                let mut later = (entry.index + 1..).map_while(|index| self.committed(index));
                let adds = |other: &Effect| {
                    other.fact == effect.fact && matches!(other.change, Change::Create(_))
                };
                self.changes.added.contains(id)
                    && !later.any(|entry| entry.effects.iter().any(adds))
            }
            (_, Fact::PeerUrls(id), _) => self.changes.updated.contains(id),
            _ => false,
        }
    }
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
    pub(crate) fn install(
        environment: Environment,
        model: Model,
        new_decoder: NewDecoder,
        acknowledged_changes: fn(&Model) -> AcknowledgedChanges,
    ) {
        let (logs, decoders, cases, violations) = Default::default();
        *StoredLogs::of(&model).0.lock().expect("no holder panics") = Some(Follower {
            environment,
            model: model.clone(),
            new_decoder,
            acknowledged_changes,
            epoch: Some(0),
            logs,
            decoders,
            databases: Vec::new(),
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
        for (rule, members, reason) in std::mem::take(&mut follower.logs.violations) {
            follower.report(Violation { rule, members, reason, at_ns });
        }
        result
    }

    /// Reports that a sync of a member has completed.
    pub fn synced(&self, member: Member) {
        self.with(|follower| {
            follower.read(member);
            follower.read_database(member);
        });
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
        let is_sound = follower.is_complete && follower.violations.is_empty();
        let logs = Some(follower.end_epoch()).filter(|_| is_sound);
        let Follower { cases, violations, .. } = follower;
        Some(Findings { cases, violations, logs })
    }
}

/// What the WALs of a whole run have shown.
pub(crate) struct Findings {
    pub(crate) cases: Cases,
    /// The check, the reason and the time (ns) of each violation.
    pub(crate) violations: Vec<Violation>,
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

    /// Completes the checks of the epoch, and returns its logs.
    fn end_epoch(&mut self) -> ClusterLogs {
        let logs = std::mem::take(&mut self.logs);
        for (check, cases) in logs.cases.counts() {
            self.cases.add(check, cases);
        }
        self.check_databases(&logs);
        self.decoders.clear();
        self.is_complete = false;
        logs
    }

    fn report(&mut self, violation: Violation) {
        if self.violations.len() < VIOLATIONS_MAX {
            self.violations.push(violation);
        } else {
            self.model.end_check(violation.rule);
        }
    }

    fn read_database(&mut self, member: Member) {
        let Some((decoder, _)) = self.decoders.get_mut(&member) else { return };
        let at_ns = self.environment.now_ns();
        match self.environment.disk.view_durable(member, |files| decoder.read_database(&files)) {
            Some(Ok(database)) if !self.model.is_outside(member) => {
                self.databases.push(Observation { member, at_ns, database });
            }
            Some(Err(defect)) => {
                self.model.not_checked(format!("a durable database of {member}, which {defect}"));
            }
            _ => {}
        }
    }

    fn check_databases(&mut self, logs: &ClusterLogs) {
        let is_log_sound = self.violations.is_empty();
        let log = AcknowledgedLog { logs, changes: (self.acknowledged_changes)(&self.model) };
        let observations = std::mem::take(&mut self.databases);
        for Case { check, member, at_ns, failure } in
            databases::check(observations, &log, self.epoch == Some(0))
        {
            self.cases.add(check, true);
            let Some(reason) = failure else { continue };
            if check == checks::DATABASE_INDEX {
                let time = display::time(at_ns);
                self.model.not_checked(format!(
                    "the databases from {time} on, which are ahead of the WALs"
                ));
                // A violation in the WALs has already said why.
                if !is_log_sound {
                    continue;
                }
            }
            self.report(Violation { rule: check, members: vec![member], reason, at_ns });
        }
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
            self.logs.verify(checks::RECOVERY_WHOLE, [member], None);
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
            self.logs.verify(checks::RECOVERY_WHOLE, [member], Some(reason));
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
        // The members that lack the write are at fault, not the one that acknowledged it.
        let lacking = failure
            .as_ref()
            .and_then(|_| self.logs.lacking(hash))
            .unwrap_or_else(|| vec![Member::of(record.member as u32)]);
        self.logs.verify(checks::COMMITTED_DURABLE, lacking, failure);
        let header = record.response.as_ref().and_then(Response::header);
        self.logs.acknowledge(hash, header.map(|it| it.revision));
    }
}
