//! Formats the request of a record.

use std::fmt::Write as _;

use super::{short, span};
use crate::history::{
    Compare, CompareResult, DeleteRangeRequest, Event, EventType, KeyValue, LeaseGrantRequest,
    Operand, PutRequest, RangeRequest, Request, RequestOp, SortOrder, SortTarget, TxnRequest,
    WatchCreateRequest, WatchFilter,
};

/// Formats a request: `put /a=v7`.
pub fn request(request: &Request) -> String {
    match request {
        Request::Range(range) => format_range(range),
        Request::Put(put) => format_put(put),
        Request::DeleteRange(delete) => format_delete(delete),
        Request::Txn(txn) => format_txn(txn),
        Request::Compact(compact) => {
            format!(
                "compact at revision {}{}",
                compact.revision,
                with([(compact.physical, "physical")])
            )
        }
        Request::WatchCreate(watch) => format_watch(watch),
        Request::WatchCancel(cancel) => {
            format!("cancel watch {} on stream {}", cancel.watch_id, cancel.stream)
        }
        Request::WatchProgress(on) => format!("progress request on stream {}", on.stream),
        Request::WatchResponse(on) => format!("response on stream {}", on.stream),
        Request::WatchEnd(on) => format!("end of stream {}", on.stream),
        Request::Quiesced(_) => "quiet period without faults".to_owned(),
        Request::LeaseGrant(LeaseGrantRequest { id: 0, ttl }) => {
            format!("grant of a lease (server-chosen id) for {ttl} s")
        }
        Request::LeaseGrant(grant) => format!("grant of lease {} for {} s", grant.id, grant.ttl),
        Request::LeaseRevoke(lease) => format!("revocation of lease {}", lease.id),
        Request::LeaseKeepAlive(lease) => format!("renewal of lease {}", lease.id),
        Request::LeaseTimeToLive(lease) => {
            format!("TTL query for lease {}{}", lease.id, with([(lease.keys, "keys")]))
        }
        Request::LeaseLeases(_) => "list of leases".to_owned(),
    }
}

/// Formats the options that are set: ` with prev_kv and fragment`.
fn with<const N: usize>(options: [(bool, &str); N]) -> String {
    let set: Vec<&str> =
        options.into_iter().filter_map(|(is_set, it)| is_set.then_some(it)).collect();
    if set.is_empty() { String::new() } else { format!(" with {}", set.join(" and ")) }
}

fn format_delete(delete: &DeleteRangeRequest) -> String {
    let keys = span(&delete.key, &delete.range_end);
    format!("delete {keys}{}", with([(delete.prev_kv, "prev_kv")]))
}

fn format_put(put: &PutRequest) -> String {
    let value = if put.ignore_value {
        " with ignore_value".to_owned()
    } else {
        format!("={}", short(&put.value))
    };
    let lease = match (put.lease, put.ignore_lease) {
        (_, true) => " with ignore_lease".to_owned(),
        (0, false) => String::new(),
        (lease, false) => format!(" with lease {lease}"),
    };
    format!("put {}{value}{lease}{}", short(&put.key), with([(put.prev_kv, "prev_kv")]))
}

fn format_range(range: &RangeRequest) -> String {
    let mut text = String::from(if range.serializable { "serializable get " } else { "get " });
    text += &span(&range.key, &range.range_end);
    if range.revision > 0 {
        let _ = write!(text, " at revision {}", range.revision);
    }
    if range.limit > 0 {
        let _ = write!(text, ", limit {}", range.limit);
    }
    if range.count_only {
        text += ", count only";
    }
    if range.keys_only {
        text += ", keys only";
    }
    if range.sort_target != SortTarget::Key {
        let _ = write!(text, ", sort_target {}", format!("{:?}", range.sort_target).to_uppercase());
    }
    text += match range.sort_order {
        SortOrder::None => "",
        SortOrder::Ascend => ", ascending",
        SortOrder::Descend => ", descending",
    };
    let bounds = [
        ("min_mod_revision", range.min_mod_revision),
        ("max_mod_revision", range.max_mod_revision),
        ("min_create_revision", range.min_create_revision),
        ("max_create_revision", range.max_create_revision),
    ];
    for (name, bound) in bounds.into_iter().filter(|(_, bound)| *bound != 0) {
        let _ = write!(text, ", {name} {bound}");
    }
    text
}

fn format_watch(watch: &WatchCreateRequest) -> String {
    let mut text =
        format!("watch {} on stream {}", span(&watch.key, &watch.range_end), watch.stream);
    if watch.start_revision > 0 {
        let _ = write!(text, " from revision {}", watch.start_revision);
    }
    text + &with([
        (watch.prev_kv, "prev_kv"),
        (watch.progress_notify, "progress_notify"),
        (watch.fragment, "fragment"),
        (watch.filters.contains(&WatchFilter::NoPut), "NOPUT"),
        (watch.filters.contains(&WatchFilter::NoDelete), "NODELETE"),
    ])
}

fn format_txn(txn: &TxnRequest) -> String {
    let operations = |list: &[RequestOp]| {
        if list.is_empty() {
            return "nothing".to_owned();
        }
        list.iter().map(operation).collect::<Vec<_>>().join("; ")
    };
    let mut text = String::from("txn");
    if !txn.compare.is_empty() {
        let compares: Vec<String> = txn.compare.iter().map(compare).collect();
        let _ = write!(text, " if {}", compares.join(" and "));
    }
    let _ = write!(text, " do {}", operations(&txn.success));
    if !txn.failure.is_empty() {
        let _ = write!(text, " else {}", operations(&txn.failure));
    }
    text
}

fn operation(op: &RequestOp) -> String {
    match op {
        RequestOp::Range(range) => format_range(range),
        RequestOp::Put(put) => format_put(put),
        RequestOp::DeleteRange(delete) => format_delete(delete),
        RequestOp::Txn(txn) => format!("({})", format_txn(txn)),
    }
}

fn compare(compare: &Compare) -> String {
    let sign = match compare.result {
        CompareResult::Equal => "=",
        CompareResult::NotEqual => "≠",
        CompareResult::Greater => ">",
        CompareResult::Less => "<",
    };
    let (what, value) = match &compare.operand {
        Operand::Version(value) => ("version", value.to_string()),
        Operand::CreateRevision(value) => ("create revision", value.to_string()),
        Operand::ModRevision(value) => ("mod revision", value.to_string()),
        Operand::Lease(value) => ("lease", value.to_string()),
        Operand::Value(value) => ("value", short(value)),
    };
    format!("{what} of {} {sign} {value}", span(&compare.key, &compare.range_end))
}

/// Formats a watch event with its revision: `put /a=v7 @41`.
pub(crate) fn event(event: &Event) -> String {
    let revision = event.kv.mod_revision;
    match event.kind {
        EventType::Put => {
            format!("put {}={} @{revision}", short(&event.kv.key), short(&event.kv.value))
        }
        EventType::Delete => format!("delete {} @{revision}", short(&event.kv.key)),
    }
}

/// Formats a key-value pair with its mod revision: `/a=v7 @41`.
pub(crate) fn key_value(kv: &KeyValue) -> String {
    format!("{}={} @{}", short(&kv.key), short(&kv.value), kv.mod_revision)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_shows_every_option() {
        let options = serde_json::json!({
            "key": "a", "range_end": "c", "limit": 2, "sort_target": "MOD", "sort_order": "DESCEND", "max_mod_revision": 7,
        });
        assert_eq!(
            request(&Request::Range(serde_json::from_value(options).unwrap())),
            "get a … c, limit 2, sort_target MOD, descending, max_mod_revision 7"
        );
    }
}
