//! Describes the requests of a history by *tags*, which signatures and known failures compare.

use std::collections::BTreeSet;

use mettle_checker::context::WireForms;
use mettle_checker::history::{Op, Outcome, PlainOp, Record, Request, Response, TxnRequest};
use mettle_checker::model::Span;
use mettle_reports::verdict::Finding;
use serde_json::Value;

/// The fields that are a tag if they are set.
const OPTIONS: [&str; 23] = [
    "range_end",
    "limit",
    "revision",
    "sort_order",
    "sort_target",
    "serializable",
    "keys_only",
    "count_only",
    "min_mod_revision",
    "max_mod_revision",
    "min_create_revision",
    "max_create_revision",
    "lease",
    "prev_kv",
    "ignore_value",
    "ignore_lease",
    "compare",
    "physical",
    "keys",
    "start_revision",
    "progress_notify",
    "filters",
    "fragment",
];
const WIRE_FORMS: [&str; 6] = ["RangeStream", "omitted_zeros", "gzip", "json", "proxy", "cache"];
const UNANSWERED: &str = "unanswered";
const REVISION_ERROR: &str = "revision_error";
const COMPACTED_AT: &str = "compacted_at";
const NEGATIVE_REVISION: &str = "negative_revision";
const OVERLAP: &str = "overlap";
const WRITE_AND_OLD_READ: &str = "write_and_old_read";

/// Returns every tag that a request can have.
pub(crate) fn all_tags() -> impl Iterator<Item = &'static str> {
    let sent = Op::ALL.into_iter().filter(|it| is_request(*it)).map(Op::name);
    sent.chain(OPTIONS).chain(WIRE_FORMS).chain([
        UNANSWERED,
        REVISION_ERROR,
        COMPACTED_AT,
        NEGATIVE_REVISION,
        OVERLAP,
        WRITE_AND_OLD_READ,
    ])
}

/// Returns whether a tag is an option or a wire form that most requests lack.
pub(crate) fn is_option(tag: &str) -> bool {
    tag != "range_end" && (OPTIONS.contains(&tag) || WIRE_FORMS.contains(&tag))
}

/// The requests of a run. The default has none.
#[derive(Clone, Copy, Debug, Default)]
pub struct Requests<'a> {
    pub(crate) records: &'a [Record],
    pub(crate) forms: Option<&'a WireForms>,
}

impl<'a> Requests<'a> {
    /// Describes these records, which were sent in these forms.
    pub fn new(records: &'a [Record], forms: &'a WireForms) -> Requests<'a> {
        Requests { records, forms: Some(forms) }
    }

    /// Returns the records in a finding's evidence.
    pub(crate) fn cited(self, finding: &Finding) -> impl Iterator<Item = &'a Record> {
        let record = move |id: &u64| self.records.iter().find(|record| record.id == *id);
        finding.records.iter().filter_map(record)
    }

    /// Returns the requests in a finding's evidence. The first is the one whose response is wrong.
    pub(crate) fn evidence(self, finding: &Finding) -> impl Iterator<Item = &'a Record> {
        self.cited(finding).filter(|record| is_request(record.request.op()))
    }

    /// Returns the time of the last call, or `u64::MAX` if there is none (ns).
    pub(crate) fn end_ns(self) -> u64 {
        self.records.iter().map(|record| record.call_ns).max().unwrap_or(u64::MAX)
    }

    /// Returns the requests that were sent up to a time.
    pub(crate) fn until(self, at_ns: u64) -> impl Iterator<Item = &'a Record> {
        self.records.iter().filter(move |it| it.call_ns <= at_ns && is_request(it.request.op()))
    }

    /// Returns the tags of what was sent: the operations, their options and the wire forms.
    pub(crate) fn shape(self, record: &Record) -> BTreeSet<String> {
        let mut tags = BTreeSet::from([record.request.op().name().to_owned()]);
        add_fields(&serde_json::json!(record.request), &mut tags);
        tags.extend(self.forms.iter().flat_map(|it| it.of(record)).map(str::to_owned));
        tags
    }

    /// Returns the tags of the request's shape, and of what became of it.
    pub(crate) fn tags(self, record: &Record) -> BTreeSet<String> {
        let revision = record.response.as_ref().and_then(Response::header).map(|it| it.revision);
        let compacts_there = |other: &Record| {
            other.outcome != Outcome::Fail
                && matches!(&other.request, Request::Compact(compact) if Some(compact.revision) == revision)
        };
        let outcomes = [
            (UNANSWERED, record.outcome == Outcome::Unknown),
            (
                REVISION_ERROR,
                matches!(&record.response, Some(Response::Error(it)) if it.message.contains("required revision")),
            ),
            (
                NEGATIVE_REVISION,
                matches!(&record.request, Request::WatchCreate(it) if it.start_revision < 0),
            ),
            (OVERLAP, deletes_what_it_puts(&record.request)),
            (WRITE_AND_OLD_READ, writes_and_reads_a_revision(&record.request)),
            (COMPACTED_AT, self.records.iter().any(compacts_there)),
        ];
        let mut tags = self.shape(record);
        tags.extend(outcomes.into_iter().filter(|it| it.1).map(|it| it.0.to_owned()));
        tags
    }
}

fn is_request(op: Op) -> bool {
    op.is_operation() || op == Op::WatchCreate
}

fn deletes_what_it_puts(request: &Request) -> bool {
    let deletes = |key| {
        request.ops().any(|op| {
            matches!(op, PlainOp::DeleteRange(it) if Span::new(&it.key, &it.range_end).contains(key))
        })
    };
    request.ops().any(|op| matches!(op, PlainOp::Put(put) if deletes(&put.key)))
}

/// Returns whether one branch of a transaction both writes, and reads at a given revision.
fn writes_and_reads_a_revision(request: &Request) -> bool {
    let Request::Txn(txn) = request else { return false };
    [&txn.success, &txn.failure].into_iter().any(|branch| {
        let alone = Request::Txn(TxnRequest { success: branch.clone(), ..TxnRequest::default() });
        alone.ops().any(|op| matches!(op, PlainOp::Range(range) if range.revision != 0))
            && alone.ops().any(|op| !matches!(op, PlainOp::Range(_)))
    })
}

/// A request's JSON has only the fields that are set.
fn add_fields(value: &Value, tags: &mut BTreeSet<String>) {
    match value {
        Value::Array(elements) => elements.iter().for_each(|it| add_fields(it, tags)),
        Value::Object(fields) => {
            for (name, value) in fields {
                let option = OPTIONS.contains(&name.as_str()).then_some(name.as_str());
                tags.extend(name.strip_prefix("request_").or(option).map(str::to_owned));
                if name != "compare" {
                    add_fields(value, tags);
                }
            }
        }
        _ => {}
    }
}
