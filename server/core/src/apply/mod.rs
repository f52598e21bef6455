//! Applies committed log entries to the store, synchronously and deterministically.
//!
//! The effect of an entry depends only on the log up to that entry, so all members agree. A rejection that depends
//! only on the log is a normal response ([`Rejected`]); any other error stops the member ([`StoreError`]).

use crate::command::{
    Applied, Body, Command, Granted, LeaseGrant, LeaseRevoke, MemberChange, MemberChangeKind,
    ProposalId, Rejected,
};
use crate::consensus::types::{Entry, Membership, Term};
use crate::limits::APPLIED_BYTES_MAX;
use crate::meters::Meters;
use crate::mvcc::{
    AppliedMark, ApplyResult, Changes, Cluster, EventKind, HashKv, Store, StoreError, Writer,
};
use crate::probe::Fact;
use crate::{planted, probe};

mod authorize;
mod batch;
#[cfg(madsim)]
mod sim_report;
#[cfg(test)]
mod tests;

use authorize::authorize;
pub use batch::Batch;
use batch::DecodedEntry;

/// A proposal id and the result of applying that proposal.
pub type Answer = (ProposalId, Result<Applied, Rejected>);

/// The result of applying a batch of entries.
#[derive(Debug, Default)]
pub struct Outcome {
    /// One response per proposal, in log order. Duplicates get none.
    pub answers: Vec<Answer>,
    /// Watch events, grouped by revision.
    pub events: Vec<Changes>,
}

impl Outcome {
    /// Returns the size of all keys and values that were put.
    fn put_bytes(&self) -> usize {
        let events = self.events.iter().flat_map(|(_, events)| events);
        let puts = events.filter(|event| event.kind == EventKind::Put);
        puts.map(|put| put.kv.key.len() + put.kv.value.len()).sum()
    }
}

/// The proposals whose callers wait for a response. Those of the others have no keys or values.
#[derive(Clone, Copy, Debug)]
pub enum Callers {
    /// No proposals.
    None,
    /// Those of one process.
    Of {
        /// Its member id.
        member: u64,
        /// Its boot count.
        boot: u64,
    },
    /// All proposals.
    All,
}

impl Callers {
    fn include(self, id: ProposalId) -> bool {
        if planted!("every_member_builds_responses") {
            return true;
        }
        match self {
            Callers::None => false,
            Callers::Of { member, boot } => (id.member, id.boot) == (member, boot),
            Callers::All => true,
        }
    }
}

/// Applies committed entries, advances the applied index with them, and returns all their responses and events.
///
/// Entries at or below the applied index are skipped. Until [`Store::flush`], only the WAL makes the batch durable.
pub fn apply_batch(store: &Store, entries: &[Entry]) -> Result<Outcome, StoreError> {
    let (mut batch, mut all) = (Batch::read(store, entries)?, Outcome::default());
    while !batch.is_done() {
        let Outcome { answers, events } = batch.apply_some(store, Callers::All)?;
        all.answers.extend(answers);
        all.events.extend(events);
    }
    Ok(all)
}

/// Like [`apply_batch`], but keeps no responses or events, so that its memory is bounded.
pub fn replay(store: &Store, entries: &[Entry]) -> Result<(), StoreError> {
    store.want_previous(false);
    let mut batch = Batch::read(store, entries)?;
    while !batch.is_done() {
        batch.apply_some(store, Callers::None)?;
    }
    Ok(())
}

impl Batch {
    /// Applies the next entries to `store` atomically, until they hold [`APPLIED_BYTES_MAX`] of memory.
    pub(crate) fn apply_some(
        &mut self,
        store: &Store,
        callers: Callers,
    ) -> Result<Outcome, StoreError> {
        let Some((last, _)) = self.decoded.back() else { return Ok(Outcome::default()) };
        if planted!("applied_index_ahead_of_data") {
            store.commit_mark_early(*last)?;
        }
        let compacts = |decoded: &DecodedEntry| {
            matches!(decoded, DecodedEntry::Command(Command { body: Body::Compact(_), .. }))
        };
        let has_compaction = self.decoded.iter().any(|(_, decoded)| compacts(decoded));
        if has_compaction {
            store.publish_view()?;
        }
        let before = store.revision();
        let outcome = store.write(self.is_brief, |writer| {
            let count = self.decoded.len();
            let mut outcome =
                Outcome { answers: Vec::with_capacity(count), events: Vec::with_capacity(count) };
            let mut timer = store.meters.as_deref().map(Meters::batch);
            while writer.held_bytes < crate::threshold!(APPLIED_BYTES_MAX, 1024)
                && let Some((mark, decoded)) = &self.decoded.pop_front()
            {
                let answered = outcome.answers.len();
                #[cfg(madsim)]
                let report = sim_report::Report::begin(writer, decoded);
                apply_entry(writer, *mark, decoded, callers, &mut outcome)?;
                #[cfg(madsim)]
                report.send(writer, *mark, decoded, outcome.answers.get(answered));
                if let Some(timer) = &mut timer
                    && let Some((_, result)) = outcome.answers.get(answered)
                    && let DecodedEntry::Command(command) | DecodedEntry::Members(_, command) =
                        decoded
                {
                    timer.applied(&command.body, result);
                }
                probe::fact(Fact::Applied { index: mark.index, revision: writer.revision() });
            }
            Ok(outcome)
        })?;
        crate::at_limit!("APPLIED_BYTES_MAX", !self.is_done());
        // The write buffer may be full now, and only a blocking thread may empty it.
        self.is_brief = false;
        if let Some(meters) = &store.meters {
            meters.count_put_bytes(outcome.put_bytes());
            if has_compaction && !store.is_removing() {
                meters.compaction_finished();
            }
        }
        if probe::is_installed() {
            report_hash(store, before)?;
            store.report_digest();
        }
        Ok(outcome)
    }
}

/// Returns the number of revisions between hash reports to the simulator. It grows with the revision, because hashing
/// reads the whole store.
fn hash_report_interval(revision: i64) -> i64 {
    (revision.unsigned_abs().next_power_of_two() as i64 / 16).max(64)
}

/// Reports the KV hash at the last multiple of the report interval, if one was passed since revision `before`.
fn report_hash(store: &Store, before: i64) -> Result<(), StoreError> {
    let step = hash_report_interval(store.revision());
    let revision = store.revision() / step * step;
    if revision <= before {
        return Ok(());
    }
    if let Ok(HashKv { hash, compact_revision, .. }) = store.hash_kv(revision)? {
        probe::fact(Fact::Hashed { revision, compact_revision, hash });
    }
    Ok(())
}

fn apply_entry(
    writer: &mut Writer<'_>,
    mark: AppliedMark,
    decoded: &DecodedEntry,
    callers: Callers,
    outcome: &mut Outcome,
) -> Result<(), StoreError> {
    let applied = writer.applied().index;
    if mark.index != applied + 1 {
        return Err(StoreError::Gap { applied, found: mark.index });
    }
    match decoded {
        DecodedEntry::Nothing => {}
        DecodedEntry::Skipped(id) => {
            writer.admit(*id);
        }
        DecodedEntry::Members(membership, command) => {
            let answer = change_membership(writer, mark.index, membership, command)?;
            outcome.answers.push(answer);
        }
        DecodedEntry::Command(Command { header, body }) => {
            // Only the first copy of a retried proposal is applied and gets a response.
            if writer.admit(header.id) {
                let has_caller = callers.include(header.id);
                writer.begin_request(has_caller);
                let mut answer = match authorize(writer, header, body) {
                    Ok(()) => apply_body(writer, body, mark.term)?,
                    Err(error) => Err(Rejected::Auth(error)),
                };
                if has_caller && !writer.is_responding() {
                    answer = Ok(Applied::TooLarge);
                }
                outcome.answers.push((header.id, answer));
                outcome.events.extend(writer.end_request());
                if planted!("rejected_entry_keeps_applied_index")
                    && matches!(outcome.answers.last(), Some((_, Err(_))))
                {
                    return Ok(());
                }
            }
        }
    }
    #[cfg(madsim)]
    writer.alter_for_simulator();
    writer.set_applied(mark);
    Ok(())
}

/// Applies a membership change. The leader validated it against all earlier changes, so a failure here means that this
/// member's state has diverged. Raft already uses the new configuration, so the change is applied even if its proposer
/// has restarted since.
fn change_membership(
    writer: &mut Writer<'_>,
    index: u64,
    membership: &Membership,
    Command { header, body }: &Command,
) -> Result<Answer, StoreError> {
    let Body::Member(change) = body else {
        return Err(StoreError::Corrupt(format!(
            "membership entry {index} carries a command that is not a membership change: {body:?}"
        )));
    };
    let checked = writer.cluster().check_change(change);
    writer.admit(header.id);
    if !matches!(checked, Ok(Some(_))) {
        let why = format!(
            "membership change in entry {index} is invalid for the current members: {checked:?}"
        );
        return Err(StoreError::Corrupt(why));
    }
    writer.change_members(change);
    writer.set_membership(membership.clone());
    match change.kind {
        MemberChangeKind::Add(_) => probe!("member added"),
        MemberChangeKind::Remove(_) => probe!("member removed"),
        _ => {}
    }
    Ok((header.id, Ok(Applied::Member(()))))
}

/// Applies a membership command that leaves the Raft configuration unchanged, and so was appended as a normal entry.
/// Either it only updates peer URLs, or it is rejected as invalid or unsafe.
fn apply_to_members(writer: &mut Writer<'_>, change: &MemberChange) -> Result<Applied, Rejected> {
    match (writer.cluster().check_change(change)?, &change.kind) {
        (None, _) => {
            writer.change_members(change);
            Ok(Applied::Member(()))
        }
        (Some(_), MemberChangeKind::Promote(_)) => Err(Rejected::LearnerNotReady),
        (Some(_), _) => Err(Rejected::Unhealthy),
    }
}

/// Returns the rejection that a raised alarm causes for `body`, if any. Members keep proposing until they learn of an
/// alarm, so the check is repeated here, at the command's position in the log.
///
/// # Source
/// etcd `apply/uber_apply.go`, `applierV3Capped` and `applierV3Corrupt`.
pub(crate) fn alarm_rejection(cluster: &Cluster, body: &Body) -> Option<Rejected> {
    if body.is_write() && !cluster.corrupt.is_empty() {
        return Some(Rejected::Corrupt);
    }
    (body.grows() && !cluster.alarms.is_empty()).then_some(Rejected::NoSpace)
}

fn apply_body(writer: &mut Writer<'_>, body: &Body, term: Term) -> ApplyResult<Applied> {
    if let Some(alarm) = alarm_rejection(writer.cluster(), body) {
        probe!("command applied after an alarm");
        return Ok(Err(alarm));
    }
    Ok(match body {
        Body::Put(request) => match writer.check_put(request) {
            Ok(()) => Ok(Applied::Put(writer.put(request)?)),
            Err(rejected) => Err(rejected),
        },
        Body::DeleteRange(request) => Ok(Applied::DeleteRange(writer.delete_range(request)?)),
        Body::Txn(request) => writer.txn(request)?.map(Applied::Txn),
        Body::Compact(request) => {
            let compacted = writer.compact(request.revision);
            if compacted.is_ok() {
                probe!("compaction applied");
            } else {
                probe!("compaction refused");
            }
            compacted.map(Applied::Compact)
        }
        Body::Publish(attributes) => {
            writer.publish(attributes);
            Ok(Applied::Publish(()))
        }
        Body::NewHistory(marker, skip) => {
            writer.publish(marker);
            writer.skip_revisions(*skip);
            Ok(Applied::Publish(()))
        }
        Body::Rejoin(rejoin) => {
            writer.rejoin(*rejoin);
            probe!("rejoin applied");
            Ok(Applied::Rejoin(rejoin.member))
        }
        Body::Audit(statement) => Ok(Applied::Audit(*statement)),
        Body::Alarm(alarm) => Ok(Applied::Alarm(writer.alarm(*alarm))),
        Body::Corruption(corruption) => Ok(Applied::Corruption(writer.corruption(*corruption))),
        Body::Member(change) => apply_to_members(writer, change),
        Body::Auth(change) => writer.change_auth(change).map(Applied::Auth),
        Body::Login(login) => writer.log_in(login).map(Applied::Login),
        Body::LeaseGrant(_) | Body::LeaseRevoke(_) | Body::LeaseExpire(_) | Body::LeaseNote(_) => {
            apply_to_leases(writer, body, term)?
        }
    })
}

fn apply_to_leases(writer: &mut Writer<'_>, body: &Body, term: Term) -> ApplyResult<Applied> {
    Ok(match body {
        Body::LeaseGrant(LeaseGrant { id, ttl }) => {
            let granted = Granted { id: *id, revision: writer.revision() };
            writer.grant_lease(*id, *ttl).map(|()| Applied::LeaseGrant(granted))
        }
        Body::LeaseRevoke(LeaseRevoke { id }) if writer.has_lease(*id) => {
            writer.end_lease(*id)?;
            Ok(Applied::LeaseRevoke(writer.view().revision))
        }
        Body::LeaseRevoke(_) => {
            probe!("lease to revoke is gone");
            Err(Rejected::LeaseNotFound)
        }
        Body::LeaseExpire(expire) => {
            // Planted bug: an expiry proposed by a deposed leader takes effect.
            let term = if planted!("deposed_leader_revokes_lease") { expire.term } else { term };
            let is_of_leader = expire.term == term;
            let is_due = is_of_leader && writer.lease_at_version(expire.id, expire.seen).is_some();
            if is_due {
                writer.end_lease(expire.id)?;
                let index = writer.applied().index + 1;
                probe::storage(probe::StorageEvent::LeaseExpired { index, id: expire.id });
            } else {
                probe!("lease expiry out of date");
            }
            Ok(Applied::LeaseExpire(is_due))
        }
        Body::LeaseNote(note) => {
            for (id, seen, remaining) in note.remaining.iter().filter(|_| note.term == term) {
                writer.note_lease(*id, *seen, *remaining);
            }
            Ok(Applied::LeaseNote(note.term == term))
        }
        other => unreachable!("not a lease command: {other:?}"),
    })
}
