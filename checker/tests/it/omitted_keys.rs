//! Tests lease expiries that no watcher saw, mixed with timed-out puts. Only a range read shows which keys are gone.

use mettle_checker::history::{
    Field, Header, History, LeaseGrantRequest, LeaseGrantResponse, LeaseRequest, Origin,
    PutRequest, PutResponse, RangeRequest, Record, Request, Response, RpcError, SortOrder,
};
use mettle_checker::model::Store;
use mettle_checker::{Options, Verdict, check};

const LEASES: i64 = 6;
const LOST: i64 = 12;
const SECOND: u64 = 1_000_000_000;

fn header(revision: i64) -> Header {
    Header { revision, ..Header::default() }
}

fn put(key: &str, lease: i64) -> Request {
    Request::Put(PutRequest { key: key.into(), value: "v".into(), lease, ..Default::default() })
}

fn all() -> RangeRequest {
    RangeRequest { key: "\0".into(), range_end: "\0".into(), ..Default::default() }
}

/// A history with one request per second, and the store that serves them.
#[derive(Default)]
struct Recording {
    records: Vec<Record>,
    store: Store,
    /// Whether range responses omit the `more` field, as in etcd's robustness reports.
    lacks_more: bool,
}

impl Recording {
    fn call(&self, request: Request) -> Record {
        let id = self.records.len() as u64 + 1;
        Record::called(id, id, 1, id * SECOND, request)
    }

    fn answer(&mut self, request: Request, response: Response) {
        let record = self.call(request);
        let return_ns = record.call_ns + 1;
        self.records.push(record.ok(return_ns, response));
    }

    fn put(&mut self, key: &str, lease: i64) {
        self.store.execute(&put(key, lease)).expect("the put succeeds");
        let answer = PutResponse { header: Some(header(self.store.revision())), prev_kv: None };
        self.answer(put(key, lease), Response::Put(answer));
    }

    fn lose(&mut self, request: Request) {
        let lost = RpcError { code: "DeadlineExceeded".to_owned(), message: String::new() };
        self.records.push(self.call(request).unknown(lost));
    }

    /// Appends a read whose header revision is too low by `short`, and checks the history.
    fn verdict(mut self, read: RangeRequest, short: i64) -> Verdict {
        let mut answer = self.store.now().range(&read);
        answer.header = Some(header(self.store.revision() - short));
        answer.more &= !self.lacks_more;
        self.answer(Request::Range(read), Response::Range(answer));
        let lacks = self.lacks_more.then_some(Field::More).into_iter().collect();
        let origin = Origin { start_revision: Some(1), lacks, ..Origin::default() };
        let options = Options { steps: 100_000, ..Options::default() };
        check(&History { origin, records: self.records }, &options).verdict
    }
}

/// Builds a history in which each lease had one key and has expired. No timed-out put took effect; `y` and `z` remain.
fn expired() -> Recording {
    let mut recording = Recording::default();
    recording.put("y", 0);
    recording.put("z", 0);
    for id in 1..=LEASES {
        let header = Some(header(recording.store.revision()));
        recording.answer(
            Request::LeaseGrant(LeaseGrantRequest { id, ttl: 5 }),
            Response::LeaseGrant(LeaseGrantResponse { header, id, ttl: 5 }),
        );
        recording.put(&format!("leased{id}"), id);
    }
    for number in 0..LOST {
        recording.lose(put(&format!("lost{number}"), 0));
    }
    for id in 1..=LEASES {
        recording
            .store
            .execute(&Request::LeaseRevoke(LeaseRequest { id }))
            .expect("the revocation succeeds");
    }
    recording
}

#[test]
fn keys_that_a_range_leaves_out_lead_the_search() {
    assert_eq!(expired().verdict(all(), 0), Verdict::Legal);
}

#[test]
fn keys_that_a_page_leaves_out_lead_the_search() {
    assert_eq!(expired().verdict(RangeRequest { limit: 1, ..all() }, 0), Verdict::Legal);
}

#[test]
fn keys_that_a_serializable_range_leaves_out_lead_the_search() {
    let mut recording = expired();
    let read = RangeRequest { key: "y".into(), ..Default::default() };
    let mut answer = recording.store.now().range(&read);
    answer.header = Some(header(recording.store.revision()));
    recording.answer(Request::Range(read), Response::Range(answer));
    assert_eq!(recording.verdict(RangeRequest { serializable: true, ..all() }, 0), Verdict::Legal);
}

#[test]
fn more_expiries_than_revisions_are_refuted() {
    let verdict = expired().verdict(all(), 1);
    assert!(matches!(verdict, Verdict::Broken(_)), "{verdict:?}");
}

#[test]
fn a_key_that_a_read_need_not_show_may_exist() {
    let reads = [
        RangeRequest { limit: 1, ..all() },
        RangeRequest { limit: 2, sort_order: SortOrder::Descend, ..all() },
        RangeRequest { count_only: true, ..all() },
        RangeRequest { max_mod_revision: 4, ..all() },
        RangeRequest { max_create_revision: 4, ..all() },
        RangeRequest { range_end: "m".into(), ..all() },
    ];
    for (read, lacks_more) in reads.iter().flat_map(|read| [(read, false), (read, true)]) {
        let mut recording = Recording { lacks_more, ..Recording::default() };
        for key in ["a", "y", "z"] {
            recording.put(key, 0);
        }
        recording.store.execute(&put("m", 0)).expect("the put succeeds");
        recording.lose(put("m", 0));
        assert_eq!(recording.verdict(read.clone(), 0), Verdict::Legal, "{read:?}");
    }
}
