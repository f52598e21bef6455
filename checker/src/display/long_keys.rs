//! Lists in full the keys that a record's one-line description abbreviates.

use super::{VALUE_CHARS, abridged};
use crate::history::{Blob, PlainOp, Record, Request, Response, ResponseOp};

/// The maximum number of keys listed per record.
const KEYS_MAX: usize = 8;
/// The length in characters beyond which a key is abbreviated even in this list.
const CHARS_MAX: usize = 1_000;

/// Returns the first few keys of a record's request and response that are too long for its one-line description.
pub fn long_keys(record: &Record) -> Vec<String> {
    let mut keys: Vec<&Blob> = Vec::new();
    keys.extend(record.request.ops().map(|op| match op {
        PlainOp::Range(range) => &range.key,
        PlainOp::Put(put) => &put.key,
        PlainOp::DeleteRange(delete) => &delete.key,
    }));
    if let Request::WatchCreate(watch) = &record.request {
        keys.push(&watch.key);
    }
    match &record.response {
        Some(Response::Range(range)) => keys.extend(range.kvs.iter().map(|kv| &kv.key)),
        Some(Response::Watch(watch)) => keys.extend(watch.events.iter().map(|event| &event.kv.key)),
        Some(Response::Txn(txn)) => {
            for response in &txn.responses {
                if let ResponseOp::Range(range) = response {
                    keys.extend(range.kvs.iter().map(|kv| &kv.key));
                }
            }
        }
        _ => {}
    }
    keys.retain(|key| key.len() > VALUE_CHARS);
    keys.dedup();
    keys.iter().take(KEYS_MAX).map(|key| abridged(&key.to_string(), CHARS_MAX)).collect()
}
