//! Renumbers a history recorded under a key prefix, so that it looks like the history of an otherwise empty store.
//!
//! The run's own revisions are those that its responses and events show for keys under the prefix. They become 2, 3, …
//! Any other revision maps to the latest own revision before it, at which the prefix had the same content. The mapping
//! preserves order, so it cannot hide a stale read or a lost write under the prefix.

use std::collections::{BTreeMap, BTreeSet};

use mettle_checker::history::{
    EventType, Header, KeyValue, Operand, Outcome, PlainOp, Record, Request, Response, ResponseOp,
};

/// Returns the records with renumbered revisions. `base` is a revision at which the prefix was empty.
pub(super) fn renumbered(mut records: Vec<Record>, base: i64) -> Vec<Record> {
    records.retain(|record| !met_a_compaction(record));
    let mut own: BTreeSet<i64> =
        records.iter().filter(|it| makes_revision(it)).filter_map(revision).collect();
    for response in records.iter_mut().filter_map(|record| record.response.as_mut()) {
        visit(response, &mut |_| {}, &mut |kv| own.extend([kv.create_revision, kv.mod_revision]));
    }
    // A write at or below `base` maps to revision 1, which the checker rejects.
    let own: Vec<i64> = own.into_iter().filter(|revision| *revision > base).collect();
    // 0 means "none" and is unchanged.
    let renumber =
        |old: i64| if old <= 0 { old } else { 1 + own.partition_point(|it| *it <= old) as i64 };
    let mut members: BTreeMap<u64, u64> = BTreeMap::new();
    for (id, record) in (0..).zip(&mut records) {
        record.id = id;
        match &mut record.request {
            Request::Range(range) => range.revision = renumber(range.revision),
            Request::WatchCreate(watch) => {
                watch.start_revision = renumber(watch.start_revision - 1) + 1;
            }
            Request::Txn(txn) => {
                for compare in &mut txn.compare {
                    if let Operand::ModRevision(revision) = &mut compare.operand {
                        *revision = renumber(*revision);
                    }
                }
            }
            _ => {}
        }
        // An endpoint may be a load balancer, so only the response header identifies the member.
        let header =
            record.response.as_ref().and_then(Response::header).filter(|it| it.member_id != 0);
        let next = members.len() as u64 + 1;
        record.member = header.map_or(0, |header| *members.entry(header.member_id).or_insert(next));
        record.connection = 0;
        let Some(response) = &mut record.response else { continue };
        visit(response, &mut |header| header.revision = renumber(header.revision), &mut |kv| {
            (kv.create_revision, kv.mod_revision) =
                (renumber(kv.create_revision), renumber(kv.mod_revision));
        });
    }
    records
}

/// Returns whether the operation created a revision. The workload's transactions write only if they succeed.
fn makes_revision(record: &Record) -> bool {
    match &record.response {
        Some(Response::Put(_)) => true,
        Some(Response::DeleteRange(delete)) => delete.deleted > 0,
        Some(Response::Txn(txn)) => txn.succeeded,
        _ => false,
    }
}

fn revision(record: &Record) -> Option<i64> {
    Some(record.response.as_ref()?.header()?.revision)
}

/// Returns whether a read or watch failed because of a compaction. The history has no compactions to explain that.
fn met_a_compaction(record: &Record) -> bool {
    match &record.response {
        Some(Response::Error(error)) => {
            error.message.ends_with("required revision has been compacted")
        }
        Some(Response::Watch(response)) => response.canceled && response.compact_revision > 0,
        _ => false,
    }
}

/// Describes the first event under the prefix that none of the run's requests can have caused, if there is one.
pub(super) fn intrusion(records: &[Record]) -> Option<String> {
    let (mut puts, mut deleted_at, mut may_delete) = (BTreeSet::new(), BTreeSet::new(), false);
    for record in records {
        if matches!(record.request, Request::DeleteRange(_) | Request::LeaseRevoke(_)) {
            may_delete |= record.outcome == Outcome::Unknown;
            deleted_at.extend(revision(record));
        }
        puts.extend(record.request.ops().filter_map(|op| match op {
            PlainOp::Put(put) => Some((&put.key, &put.value)),
            _ => None,
        }));
    }
    let mut events = records.iter().flat_map(|record| match &record.response {
        Some(Response::Watch(response)) => &response.events[..],
        _ => &[],
    });
    let foreign = events.find(|event| match event.kind {
        EventType::Put => !puts.contains(&(&event.kv.key, &event.kv.value)),
        EventType::Delete => !may_delete && !deleted_at.contains(&event.kv.mod_revision),
    })?;
    let KeyValue { key, mod_revision, .. } = &foreign.kv;
    Some(format!(
        "{key} was changed at the cluster's revision {mod_revision}, probably by another client"
    ))
}

/// Visits every header and key-value pair in a response.
fn visit(
    response: &mut Response,
    header: &mut dyn FnMut(&mut Header),
    kv: &mut dyn FnMut(&mut KeyValue),
) {
    let mut part = |own: Option<&mut Header>, kvs: &mut [KeyValue]| {
        own.into_iter().for_each(&mut *header);
        kvs.iter_mut().for_each(&mut *kv);
    };
    match response {
        Response::Range(range) => part(range.header.as_mut(), &mut range.kvs),
        Response::Put(put) => part(put.header.as_mut(), put.prev_kv.as_mut_slice()),
        Response::DeleteRange(delete) => part(delete.header.as_mut(), &mut delete.prev_kvs),
        Response::LeaseGrant(grant) => part(grant.header.as_mut(), &mut []),
        Response::LeaseRevoke(revoke) => part(revoke.header.as_mut(), &mut []),
        Response::Watch(watch) => {
            header(&mut watch.header);
            for event in &mut watch.events {
                std::iter::once(&mut event.kv).chain(&mut event.prev_kv).for_each(&mut *kv);
            }
        }
        Response::Txn(txn) => {
            part(txn.header.as_mut(), &mut []);
            for inner in &mut txn.responses {
                match inner {
                    ResponseOp::Range(range) => part(range.header.as_mut(), &mut range.kvs),
                    ResponseOp::Put(put) => part(put.header.as_mut(), put.prev_kv.as_mut_slice()),
                    // The workload's transactions contain only puts and ranges.
                    ResponseOp::DeleteRange(_) | ResponseOp::Txn(_) => {}
                }
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use mettle_checker::history::{Blob, History, Origin, PutResponse, RangeResponse};
    use mettle_checker::{Options, Verdict, check};

    use super::*;
    use crate::generator::build;

    fn header(revision: i64) -> Header {
        Header { revision, ..Header::default() }
    }

    /// Checks puts at cluster revisions 110 and 150, then a read at revision `at` that returns the put at `shown`.
    fn verdict(at: i64, shown: i64) -> Verdict {
        let (key, value) = (Blob::from("k"), |revision: i64| Blob::from(revision.to_string()));
        let put = |id: u64, revision| {
            let request = build::put(key.clone(), value(revision));
            let response = PutResponse { header: Some(header(revision)), prev_kv: None };
            Record::called(id, 1, 1, 10 * id, Request::Put(request))
                .ok(10 * id + 5, Response::Put(response))
        };
        let version = if shown == 110 { 1 } else { 2 };
        let kv = KeyValue {
            key: key.clone(),
            value: value(shown),
            create_revision: 110,
            mod_revision: shown,
            version,
            lease: 0,
        };
        let found =
            RangeResponse { header: Some(header(at)), kvs: vec![kv], more: false, count: 1 };
        let get = Request::Range(build::get(key.clone()));
        let read = Record::called(3, 1, 1, 30, get).ok(35, Response::Range(found));
        let records = renumbered(vec![put(1, 110), put(2, 150), read], 100);
        let origin = Origin { start_revision: Some(1), ..Origin::default() };
        check(&History { origin, records }, &Options::default()).verdict
    }

    #[test]
    fn foreign_revisions_neither_cause_nor_hide_a_violation() {
        assert_eq!(verdict(170, 150), Verdict::Legal);
        for (at, anomaly) in [(140, "stale read"), (170, "lost write")] {
            let Verdict::Broken(violation) = verdict(at, 110) else { panic!("at {at}") };
            assert!(violation.reason.starts_with(anomaly), "{}", violation.reason);
        }
    }
}
