//! Checks response headers: one cluster id, one id per member, terms that never decrease, and a revision at least
//! as new as every returned key.

use std::collections::BTreeMap;

use crate::display;
use crate::history::{KeyValue, PlainResponse, RangeResponse, Record, Response};
use crate::member_ids::{Identities, StreamStarts};
use crate::verdict::{Check, Verdict};

/// The checker's name.
pub(crate) const HEADER: &str = "header";

/// A value in the header of a record.
#[derive(Clone, Copy)]
struct HeaderValue<'a> {
    value: u64,
    record: &'a Record,
}

/// Checks all response headers. `replaced` allows a member's id to change. A field of 0 counts as not recorded, and a
/// header with no cluster id, member id or term does not count as examined.
pub(crate) fn headers(records: &[Record], replaced: bool) -> Check {
    let headers = records.iter().filter_map(|record| record.response.as_ref()?.header());
    let told = headers
        .filter(|header| header.cluster_id != 0 || header.member_id != 0 || header.raft_term != 0);
    Check { name: HEADER, verdict: agree(records, replaced), examined: told.count() as u64 }
}

/// Returns the earliest time at which each watch record's header can have been written, by record id.
fn earliest_on_streams(records: &[Record]) -> BTreeMap<u64, u64> {
    let mut watches: Vec<_> = records.iter().filter(|it| it.request.op().is_watch()).collect();
    watches.sort_by_key(|it| (it.call_ns, it.request.op()));
    let mut streams = StreamStarts::default();
    watches.into_iter().map(|it| (it.id, streams.earliest_ns(it))).collect()
}

fn agree(records: &[Record], replaced: bool) -> Verdict {
    let earliest = if replaced { earliest_on_streams(records) } else { BTreeMap::new() };
    let mut cluster: Option<HeaderValue<'_>> = None;
    let mut members: BTreeMap<u64, Identities<&Record>> = BTreeMap::new();
    let mut by_member: BTreeMap<u64, Vec<(&Record, u64)>> = BTreeMap::new();
    for record in records {
        let Some(header) = record.response.as_ref().and_then(Response::header) else { continue };
        if let Some(verdict) = ahead(record) {
            return verdict;
        }
        if header.cluster_id != 0 {
            let own = HeaderValue { value: header.cluster_id, record };
            let first = *cluster.get_or_insert(own);
            if first.value != own.value {
                return differs("cluster_id", first, own);
            }
        }
        if header.member_id == 0 || record.member == 0 {
            continue;
        }
        let ids = members.entry(record.member).or_default();
        let earliest_ns = earliest.get(&record.id).copied().unwrap_or(record.call_ns);
        let times = [earliest_ns, record.return_ns.unwrap_or(record.call_ns)];
        if let Some((value, first)) = ids.seen(header.member_id, times, record, replaced) {
            let own = HeaderValue { value: header.member_id, record };
            return differs("member_id", HeaderValue { value, record: first }, own);
        }
        if header.raft_term != 0 && record.request.op().is_operation() {
            by_member.entry(header.member_id).or_default().push((record, header.raft_term));
        }
    }
    for answers in by_member.values() {
        if let Some(verdict) = term_goes_back(answers) {
            return verdict;
        }
    }
    Verdict::Legal
}

/// Returns a key in the response that is newer than the header revision. Revision 0 means not recorded.
fn shown(response: &Response, revision: i64) -> Option<&KeyValue> {
    match response {
        _ if revision == 0 => None,
        Response::Range(range) => newer(range, revision),
        Response::Txn(txn) => txn.answers().find_map(|answer| match answer {
            PlainResponse::Range(range) => newer(range, revision),
            PlainResponse::Put(_) | PlainResponse::DeleteRange(_) => None,
        }),
        _ => None,
    }
}

fn newer(range: &RangeResponse, revision: i64) -> Option<&KeyValue> {
    range.kvs.iter().find(|kv| kv.mod_revision > revision)
}

/// Returns a violation if the response contains a key that is newer than its header revision.
pub(crate) fn ahead(record: &Record) -> Option<Verdict> {
    let response = record.response.as_ref()?;
    let revision = response.header()?.revision;
    let newer = shown(response, revision)?;
    let reason = format!(
        "{} returned header revision {revision}, but key {:?} has mod_revision {}",
        display::describe(record),
        newer.key,
        newer.mod_revision
    );
    Some(Verdict::broken(HEADER, reason, vec![record.id]))
}

fn differs(field: &str, first: HeaderValue<'_>, second: HeaderValue<'_>) -> Verdict {
    let reason = format!(
        "{} on member {} returned {field} {:x}, but {} on member {} returned {:x} ({})",
        display::describe(second.record),
        second.record.member,
        second.value,
        display::describe(first.record),
        first.record.member,
        first.value,
        display::relative(first.record, second.record)
    );
    Verdict::broken(HEADER, reason, vec![second.record.id, first.record.id])
}

/// Checks that a member never returns a lower term than in a response that completed before the call.
fn term_goes_back(answers: &[(&Record, u64)]) -> Option<Verdict> {
    let mut calls: Vec<_> = answers.iter().collect();
    let mut returns = calls.clone();
    calls.sort_by_key(|(record, _)| record.call_ns);
    returns.sort_by_key(|(record, _)| record.return_ns);
    let mut returned = returns.into_iter().peekable();
    let mut highest: Option<&(&Record, u64)> = None;
    for later in calls {
        let call = Some(later.0.call_ns);
        while let Some(before) = returned.next_if(|(record, _)| record.return_ns < call) {
            if highest.is_none_or(|highest| highest.1 < before.1) {
                highest = Some(before);
            }
        }
        if let Some(earlier) = highest.filter(|earlier| earlier.1 > later.1) {
            let reason = format!(
                "{} on member {} returned term {}, although it began {} after {} on the same \
                 member returned term {}",
                display::describe(later.0),
                later.0.member,
                later.1,
                display::duration(later.0.call_ns - earlier.0.return_ns.unwrap_or(later.0.call_ns)),
                display::describe(earlier.0),
                earlier.1
            );
            return Some(Verdict::broken(HEADER, reason, vec![later.0.id, earlier.0.id]));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{
        Header, OnStream, PutRequest, PutResponse, RangeRequest, Request, WatchCreateRequest,
        WatchResponse,
    };

    /// Builds an acknowledged put that is called 10 ns after the previous one returned.
    fn answer(id: u64, member: u64, cluster_id: u64, raft_term: u64) -> Record {
        let member_id = 100 + member;
        let header = Header { cluster_id, member_id, raft_term, ..Header::default() };
        let request = Request::Put(PutRequest { key: "a".into(), ..PutRequest::default() });
        let answer = PutResponse { header: Some(header), prev_kv: None };
        Record::called(id, id, member, 20 * id, request).ok(20 * id + 10, Response::Put(answer))
    }

    fn broken(records: &[Record]) -> (String, Vec<u64>) {
        let Verdict::Broken(found) = headers(records, false).verdict else {
            panic!("expected a header violation")
        };
        assert_eq!(found.checker, HEADER);
        (found.reason, found.evidence)
    }

    #[test]
    fn one_cluster_with_rising_terms_is_legal() {
        let records = [answer(1, 1, 7, 2), answer(2, 2, 7, 4), answer(3, 1, 7, 3)];
        assert_eq!(headers(&records, false).verdict, Verdict::Legal);
    }

    #[test]
    fn another_cluster_is_noticed() {
        let (reason, evidence) = broken(&[answer(1, 1, 7, 2), answer(2, 2, 8, 2)]);
        assert!(reason.contains("cluster_id 8"), "{reason}");
        assert_eq!(evidence, [2, 1]);
    }

    #[test]
    fn another_identity_of_a_member_is_noticed() {
        let mut second = answer(2, 1, 7, 2);
        if let Some(Response::Put(PutResponse { header: Some(header), .. })) = &mut second.response
        {
            header.member_id = 999;
        }
        let (reason, _) = broken(&[answer(1, 1, 7, 2), second]);
        assert!(reason.contains("member_id 3e7"), "{reason}");
    }

    #[test]
    fn only_an_older_stream_may_deliver_the_id_of_a_replaced_member() {
        // Id 99 responds at 2 ns, its replacement 101 at 30 ns, and stream 2 from 50 ns on.
        let is_legal = |start_ns: u64, ids: &[u64]| {
            let response = |stream, at_ns, member_id| {
                let on = OnStream { id: at_ns, process: 9, member: 1, at_ns, stream };
                let header = Header { member_id, ..Header::default() };
                Record::watch_response(on, WatchResponse { header, ..WatchResponse::default() })
            };
            let create = WatchCreateRequest { stream: 2, ..WatchCreateRequest::default() };
            let mut records = vec![response(1, 2, 99), answer(1, 1, 7, 2)];
            records.extend(ids.iter().zip(50..).map(|(id, at_ns)| response(2, at_ns, *id)));
            records.push(Record::sent(3, 9, 1, start_ns, Request::WatchCreate(create)));
            headers(&records, true).verdict == Verdict::Legal
        };
        assert!(is_legal(5, &[99, 99]));
        assert!(!is_legal(40, &[99]), "the stream began after the replacement");
        assert!(!is_legal(5, &[99, 101, 99]), "the id came back within the stream");
    }

    #[test]
    fn a_term_of_a_member_that_goes_back_is_noticed() {
        let (_, evidence) = broken(&[answer(1, 1, 7, 3), answer(2, 1, 7, 2)]);
        assert_eq!(evidence, [2, 1]);
    }

    #[test]
    fn key_newer_than_the_header_revision_is_detected() {
        let read = |shown| {
            let kv = KeyValue { key: "a".into(), mod_revision: shown, ..KeyValue::default() };
            let header = Some(Header { revision: 7, ..Header::default() });
            let answer = RangeResponse { header, kvs: vec![kv], ..RangeResponse::default() };
            let request =
                Request::Range(RangeRequest { key: "a".into(), ..RangeRequest::default() });
            Record::called(1, 1, 1, 20, request).ok(30, Response::Range(answer))
        };
        assert_eq!(headers(&[read(7)], false).verdict, Verdict::Legal);
        let (reason, _) = broken(&[read(8)]);
        assert!(reason.contains("revision 7, but key \"a\" has mod_revision 8"), "{reason}");
    }

    #[test]
    fn fields_of_0_were_not_recorded() {
        assert_eq!(
            headers(&[answer(1, 1, 7, 3), answer(2, 1, 0, 0)], false).verdict,
            Verdict::Legal
        );
    }
}
