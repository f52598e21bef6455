//! Renumbers a history recorded under a key prefix, so that it looks like the history of an otherwise empty store.
//!
//! The run's own revisions are those that its responses and events show for keys under the prefix. They become 2, 3, …
//! Any other revision maps to the latest own revision before it, at which the prefix had the same content. The mapping
//! preserves order, so it cannot hide a stale read or a lost write under the prefix.

use std::collections::{BTreeMap, BTreeSet};

use mettle_checker::history::{
    EventType, Header, KeyValue, Operand, Outcome, PlainOp, Record, Request, Response, ResponseOp,
};

/// The run's own revisions, ascending.
struct Own(Vec<i64>);

impl Own {
    /// Maps a cluster revision to its new number. 0 means "none" and is unchanged.
    fn at(&self, revision: i64) -> i64 {
        if revision <= 0 {
            revision
        } else {
            1 + self.0.partition_point(|own| *own <= revision) as i64
        }
    }
}

/// Returns the records with renumbered revisions. `base` is a revision at which the prefix was empty.
pub(super) fn renumbered(mut records: Vec<Record>, base: i64) -> Vec<Record> {
    records.retain(|record| !met_a_compaction(record));
    let mut own: BTreeSet<i64> =
        records.iter().filter(|it| makes_revision(it)).filter_map(revision).collect();
    for response in records.iter_mut().filter_map(|record| record.response.as_mut()) {
        visit(response, &mut |_| {}, &mut |kv| own.extend([kv.create_revision, kv.mod_revision]));
    }
    // A write at or below `base` maps to revision 1, which the checker rejects.
    let own = Own(own.into_iter().filter(|revision| *revision > base).collect());
    let mut members: BTreeMap<u64, u64> = BTreeMap::new();
    for (id, record) in (0..).zip(&mut records) {
        record.id = id;
        match &mut record.request {
            Request::Range(range) => range.revision = own.at(range.revision),
            Request::WatchCreate(watch) => {
                watch.start_revision = own.at(watch.start_revision - 1) + 1;
            }
            Request::Txn(txn) => {
                for compare in &mut txn.compare {
                    if let Operand::ModRevision(revision) = &mut compare.operand {
                        *revision = own.at(*revision);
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
        visit(response, &mut |header| header.revision = own.at(header.revision), &mut |kv| {
            (kv.create_revision, kv.mod_revision) =
                (own.at(kv.create_revision), own.at(kv.mod_revision));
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
    let (mut puts, mut may_delete) = (BTreeSet::new(), false);
    for record in records {
        let is_open = record.outcome == Outcome::Unknown;
        may_delete |=
            is_open && matches!(record.request, Request::DeleteRange(_) | Request::LeaseRevoke(_));
        puts.extend(record.request.ops().filter_map(|op| match op {
            PlainOp::Put(put) => Some((&put.key, &put.value)),
            _ => None,
        }));
    }
    let deletes = records
        .iter()
        .filter(|it| matches!(it.request, Request::DeleteRange(_) | Request::LeaseRevoke(_)));
    let deleted_at: BTreeSet<i64> = deletes.filter_map(revision).collect();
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
    let (own, kvs): (_, Vec<&mut KeyValue>) = match response {
        Response::Range(range) => (range.header.as_mut(), range.kvs.iter_mut().collect()),
        Response::Put(put) => (put.header.as_mut(), put.prev_kv.iter_mut().collect()),
        Response::DeleteRange(delete) => {
            (delete.header.as_mut(), delete.prev_kvs.iter_mut().collect())
        }
        Response::LeaseGrant(grant) => (grant.header.as_mut(), Vec::new()),
        Response::LeaseRevoke(revoke) => (revoke.header.as_mut(), Vec::new()),
        Response::Watch(watch) => {
            let kvs = watch
                .events
                .iter_mut()
                .flat_map(|it| std::iter::once(&mut it.kv).chain(&mut it.prev_kv));
            (Some(&mut watch.header), kvs.collect())
        }
        Response::Txn(txn) => {
            let mut kvs = Vec::new();
            for inner in &mut txn.responses {
                match inner {
                    ResponseOp::Range(range) => {
                        range.header.iter_mut().for_each(&mut *header);
                        kvs.extend(&mut range.kvs);
                    }
                    ResponseOp::Put(put) => {
                        put.header.iter_mut().for_each(&mut *header);
                        kvs.extend(&mut put.prev_kv);
                    }
                    // The workload's transactions contain only puts and ranges.
                    ResponseOp::DeleteRange(_) | ResponseOp::Txn(_) => {}
                }
            }
            (txn.header.as_mut(), kvs)
        }
        _ => (None, Vec::new()),
    };
    own.into_iter().for_each(header);
    kvs.into_iter().for_each(kv);
}

#[cfg(test)]
mod tests {
    use mettle_checker::history::{
        Blob, History, Origin, PutRequest, PutResponse, RangeRequest, RangeResponse,
    };
    use mettle_checker::{Options, Verdict, check};

    use super::*;

    fn header(revision: i64) -> Header {
        Header { revision, ..Header::default() }
    }

    /// Checks puts at cluster revisions 110 and 150, then a read at revision `at` that returns the put at `shown`.
    fn verdict(at: i64, shown: i64) -> Verdict {
        let (key, value) = (Blob::from("k"), |revision: i64| Blob::from(revision.to_string()));
        let put = |id: u64, revision| {
            let request =
                PutRequest { key: key.clone(), value: value(revision), ..PutRequest::default() };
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
        let get = Request::Range(RangeRequest { key: key.clone(), ..RangeRequest::default() });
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
