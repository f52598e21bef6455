//! Turns committed entries into changes of the store: deterministic, without waiting for anything.
//!
//! What an entry does depends on the entries up to it and on nothing else, so that all members
//! agree. A refusal that depends on the log alone is an answer ([`Rejected`]); any other error
//! stops the member ([`StoreError`]).

use crate::command::{
    Applied, Body, Command, Granted, LeaseGrant, LeaseRevoke, MemberChange, MemberChangeKind,
    ProposalId, Rejected,
};
use crate::consensus::types::{Entry, Membership, Term};
use crate::mvcc::{AppliedMark, Applies, Changes, Cluster, HashKv, Store, StoreError, Writer};
use crate::probe::Fact;
use crate::{planted, probe};

mod batch;
#[cfg(test)]
mod tests;

use batch::Asked;
pub use batch::Batch;

/// What one proposal is answered.
pub type Answer = (ProposalId, Result<Applied, Rejected>);

/// What a batch of entries did.
#[derive(Debug, Default)]
pub struct Outcome {
    /// One for each proposal that came for the first time, in order.
    pub answers: Vec<Answer>,
    /// What watchers are to be told, by revision.
    pub events: Vec<Changes>,
}

/// Applies committed entries as one batch, together with the mark of the last.
///
/// Entries at or below the applied index are skipped. The batch is not durable by itself:
/// the log is, until [`Store::flush`].
pub fn apply_batch(store: &Store, entries: &[Entry]) -> Result<Outcome, StoreError> {
    Batch::read(store, entries)?.apply(store)
}

impl Batch {
    /// Applies all of it.
    pub fn apply(&self, store: &Store) -> Result<Outcome, StoreError> {
        let Some((last, _)) = self.asked.last() else { return Ok(Outcome::default()) };
        if planted!("R1") {
            store.commit_mark_early(*last)?;
        }
        let compacts =
            |asked: &Asked| matches!(asked, Asked::Command(Command { body: Body::Compact(_), .. }));
        if self.asked.iter().any(|(_, asked)| compacts(asked)) {
            store.show_all()?;
        }
        let before = store.revision();
        let outcome = store.write(self.is_brief, |writer| {
            let mut outcome = Outcome::default();
            for (mark, asked) in &self.asked {
                apply_entry(writer, *mark, asked, &mut outcome)?;
                probe::fact(Fact::Applied { index: mark.index, revision: writer.revision() });
            }
            Ok(outcome)
        })?;
        if probe::is_heard() {
            tell_hash(store, before)?;
            store.tell_digest();
        }
        Ok(outcome)
    }
}

/// A member reports the hash of its store at every multiple of this revision, and less often the more it holds: a
/// hash reads all of it.
fn told_revisions(revision: i64) -> i64 {
    (revision.unsigned_abs().next_power_of_two() as i64 / 16).max(64)
}

/// Tells what the store holds at the last such revision passed since `before`.
fn tell_hash(store: &Store, before: i64) -> Result<(), StoreError> {
    let step = told_revisions(store.revision());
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
    asked: &Asked,
    outcome: &mut Outcome,
) -> Result<(), StoreError> {
    let applied = writer.applied().index;
    if mark.index != applied + 1 {
        return Err(StoreError::Gap { applied, found: mark.index });
    }
    match asked {
        Asked::Nothing => {}
        Asked::Members(membership, command) => {
            let answer = change_membership(writer, mark.index, membership, command)?;
            outcome.answers.push(answer);
        }
        Asked::Command(Command { header, body }) => {
            // The first copy of a proposal is answered, and no other.
            if writer.admit(header.id) {
                outcome.answers.push((header.id, apply_body(writer, body, mark.term)?));
                outcome.events.extend(writer.end_request());
                if planted!("X12") && matches!(outcome.answers.last(), Some((_, Err(_)))) {
                    return Ok(());
                }
            }
        }
    }
    writer.set_applied(mark);
    Ok(())
}

/// A change that the leader has checked against all changes before it: whoever finds it wrong has another state.
/// Consensus goes by it already, so it is made also for somebody who has started anew since, and waits no more.
fn change_membership(
    writer: &mut Writer<'_>,
    index: u64,
    membership: &Membership,
    Command { header, body }: &Command,
) -> Result<Answer, StoreError> {
    let Body::Member(change) = body else {
        return Err(StoreError::Corrupt(format!(
            "entry {index} changes the membership by {body:?}"
        )));
    };
    let checked = writer.cluster().check_change(change);
    writer.admit(header.id);
    if !matches!(checked, Ok(Some(_))) {
        let why = format!("the change of entry {index} does not fit to the members: {checked:?}");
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

/// The leader has taken such a command for no change of the membership: it only moves a member, or it does not fit,
/// or too many members are silent.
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

/// Why a raised alarm forbids a command. A member that has not heard of the alarm proposes on, so what counts is
/// which came first in the log.
///
/// # Source
/// etcd `apply/uber_apply.go`, `applierV3Capped` and `applierV3Corrupt`.
fn forbidden(cluster: &Cluster, body: &Body) -> Option<Rejected> {
    if body.is_write() && !cluster.corrupt.is_empty() {
        return Some(Rejected::Corrupt);
    }
    (body.grows() && !cluster.alarms.is_empty()).then_some(Rejected::NoSpace)
}

fn apply_body(writer: &mut Writer<'_>, body: &Body, term: Term) -> Applies<Applied> {
    if let Some(alarm) = forbidden(writer.cluster(), body) {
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
        Body::Rejoin(rejoin) => {
            writer.rejoin(*rejoin);
            probe!("rejoin applied");
            Ok(Applied::Rejoin(rejoin.member))
        }
        Body::Audit(statement) => Ok(Applied::Audit(*statement)),
        Body::Alarm(alarm) => Ok(Applied::Alarm(writer.alarm(*alarm))),
        Body::Corruption(corruption) => Ok(Applied::Corruption(writer.corruption(*corruption))),
        Body::Member(change) => apply_to_members(writer, change),
        Body::LeaseGrant(_) | Body::LeaseRevoke(_) | Body::LeaseExpire(_) | Body::LeaseNote(_) => {
            apply_to_leases(writer, body, term)?
        }
    })
}

fn apply_to_leases(writer: &mut Writer<'_>, body: &Body, term: Term) -> Applies<Applied> {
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
            let is_of_leader = expire.term == term || planted!("X3");
            let is_due = is_of_leader && writer.lease_as(expire.id, expire.seen).is_some();
            if is_due {
                writer.end_lease(expire.id)?;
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
        other => unreachable!("{other:?} is about no lease"),
    })
}
