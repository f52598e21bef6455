//! The keys of a session. Their state is read from the member after each write, and their events follow from that.

use bytes::Bytes;
use mettle_api::etcdserverpb as pb;
use mettle_client::{Event, EventType, KeyRange, KeyValue};

use super::rig::{Checked, Rig};
use crate::context::RunContext;

/// The size of a value that needs a reservation, and exceeds what a client's window and the buffers take.
pub(super) const LARGE_BYTES: usize = 200_000;

/// So few that any two ranges often meet, and with the neighbours of the prefixes `b` and `b/`.
const NAMES: [&[u8]; 10] =
    [b"\0", b"a", b"b", b"b/", b"b/1", b"b/1\0", b"b/2", b"b0", b"c", b"\xff"];

/// The prefixes that a cache may hold, each with its end.
pub(super) const PREFIXES: [(&str, &str); 3] = [("", "\0"), ("b", "c"), ("b/", "b0")];

pub(super) fn allows_large(run: &RunContext) -> bool {
    run.lowered_limit("max-request-bytes").is_none()
}

pub(super) fn name(rig: &Rig) -> Bytes {
    rig.pick(&NAMES).into()
}

/// Draws a single key, or a range that may be unbounded, empty or inverted.
pub(super) fn range(rig: &Rig) -> KeyRange {
    let (one, other) = (name(rig), name(rig));
    let (key, range_end) = match rig.below(8) {
        0 | 1 => (one, Bytes::new()),
        2 => (one, "\0".into()),
        3 => (one, other),
        _ => (one.clone().min(other.clone()), one.max(other)),
    };
    KeyRange { key, range_end }
}

pub(super) fn whole((prefix, end): (&'static str, &'static str)) -> KeyRange {
    KeyRange { key: prefix.max("\0").into(), range_end: end.into() }
}

// The methods of `KeyRange` are under test, so these two do not use them.
pub(super) fn contains(range: &KeyRange, key: &[u8]) -> bool {
    match &range.range_end[..] {
        [] => range.key == key,
        end => &range.key[..] <= key && (end == [0] || key < end),
    }
}

pub(super) fn covers(outer: &KeyRange, inner: &KeyRange) -> bool {
    let ends_inside = inner.range_end != "\0" && inner.range_end <= outer.range_end;
    contains(outer, &inner.key) && (outer.range_end == "\0" || ends_inside)
}

/// Returns a serializable read.
pub(super) fn read(range: &KeyRange) -> pb::RangeRequest {
    let KeyRange { key, range_end } = range.clone();
    pb::RangeRequest { key, range_end, serializable: true, ..Default::default() }
}

pub(super) fn get(key: impl Into<Bytes>) -> pb::RangeRequest {
    read(&KeyRange::key(key))
}

pub(super) fn revision_of(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |it| it.mod_revision)
}

/// The keys under one prefix.
#[derive(Default)]
pub(super) struct Keys {
    pub(super) prefix: Bytes,
    pub(super) end: Bytes,
    /// The length of the namespace, which the session's client does not see.
    hidden: usize,
    kvs: Vec<KeyValue>,
    events: Vec<Event>,
    pub(super) revision: i64,
}

impl Keys {
    pub(super) fn new(prefix: &'static [u8], end: &'static [u8], is_namespace: bool) -> Keys {
        let hidden = if is_namespace { prefix.len() } else { 0 };
        Keys { prefix: prefix.into(), end: end.into(), hidden, ..Keys::default() }
    }

    pub(super) fn full(&self, name: &[u8]) -> Bytes {
        [&self.prefix[..], name].concat().into()
    }

    pub(super) fn full_range(&self, range: &KeyRange) -> KeyRange {
        let range_end = match &range.range_end[..] {
            [] => Bytes::new(),
            [0] => self.end.clone(),
            end => self.full(end),
        };
        KeyRange { key: self.full(&range.key), range_end }
    }

    /// Reads at the member.
    pub(super) async fn read(
        &self,
        rig: &Rig,
        request: pb::RangeRequest,
    ) -> Checked<pb::RangeResponse> {
        let range = KeyRange { key: request.key.clone(), range_end: request.range_end.clone() };
        let KeyRange { key, range_end } = self.full_range(&range);
        let request = pb::RangeRequest { key, range_end, serializable: true, ..request };
        let mut response = rig.direct.kv().range(request).await?.into_inner();
        for kv in &mut response.kvs {
            kv.key = kv.key.slice(self.hidden..);
        }
        Ok(response)
    }

    /// Reads the state after at most one write.
    pub(super) async fn refresh(&mut self, rig: &Rig) -> Checked {
        let listed = self.read(rig, read(&whole(PREFIXES[0]))).await?;
        let revision = listed.header.unwrap_or_default().revision;
        if self.revision > 0 && revision > self.revision + 1 {
            // A lease of the workload has expired.
            rig.direct.disturb();
        }
        self.advance(listed.kvs, revision);
        Ok(())
    }

    pub(super) fn advance(&mut self, kvs: Vec<KeyValue>, revision: i64) {
        for old in self.kvs.iter().filter(|old| kvs.iter().all(|it| it.key != old.key)) {
            let kv = Some(KeyValue {
                key: old.key.clone(),
                mod_revision: revision,
                ..KeyValue::default()
            });
            self.events.push(Event {
                r#type: EventType::Delete.into(),
                kv,
                prev_kv: Some(old.clone()),
            });
        }
        for new in kvs.iter().filter(|it| !self.kvs.contains(it)) {
            let prev_kv = self.kvs.iter().find(|it| it.key == new.key).cloned();
            self.events.push(Event {
                r#type: EventType::Put.into(),
                kv: Some(new.clone()),
                prev_kv,
            });
        }
        (self.kvs, self.revision) = (kvs, revision);
    }

    pub(super) fn list(&self, range: &KeyRange) -> Vec<KeyValue> {
        self.kvs.iter().filter(|it| contains(range, &it.key)).cloned().collect()
    }

    pub(super) fn find(&self, key: &Bytes) -> Option<KeyValue> {
        self.kvs.iter().find(|it| it.key == key).cloned()
    }

    pub(super) fn events(&self, range: &KeyRange, from: i64) -> Vec<Event> {
        let is_wanted = |it: &&Event| {
            it.kv.iter().any(|kv| kv.mod_revision >= from && contains(range, &kv.key))
        };
        self.events.iter().filter(is_wanted).cloned().collect()
    }
}
