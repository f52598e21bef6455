//! Formats values for the messages of violations, which never contain `Debug` output.

mod message;

use std::collections::BTreeSet;

use bytes::Bytes;
use mettle_api::{authpb, etcdserverpb as pb, mvccpb};
use mettle_checker::display::abridged;
use mettle_checker::history::{self, Blob};
use mettle_client::{KeyRange, Outcome, Read};
use tonic::{Code, Status};

pub(crate) use message::{DESCRIPTORS, fields};

/// The most characters shown of a key or a value.
const VALUE_CHARS: usize = 48;
/// The most elements shown of a list. The rest are counted.
const ELEMENTS_MAX: usize = 12;

pub(crate) trait Show {
    fn show(&self) -> String;
}

pub(crate) fn list(all: impl IntoIterator<Item = String>) -> String {
    let mut all = all.into_iter();
    let shown = all.by_ref().take(ELEMENTS_MAX).collect::<Vec<_>>().join(", ");
    match all.count() {
        0 => format!("[{shown}]"),
        more => format!("[{shown} and {more} more]"),
    }
}

fn bytes(bytes: &[u8]) -> String {
    match bytes.len() {
        0 => "\"\"".to_owned(),
        length if length > 8 * VALUE_CHARS => format!("{}… ({length} B)", Blob::from(&bytes[..8])),
        _ => abridged(&Blob::from(bytes).to_string(), VALUE_CHARS),
    }
}

fn range(key: &[u8], end: &[u8]) -> String {
    match end {
        [] => bytes(key),
        [0] => format!("{} …", bytes(key)),
        end => format!("{} … {}", bytes(key), bytes(end)),
    }
}

fn key_value(key: &[u8], value: &[u8], [modified, created, version, lease]: [i64; 4]) -> String {
    let lease = if lease == 0 { String::new() } else { format!(", lease {lease:x}") };
    format!(
        "{}={} @{modified} (created {created}, version {version}{lease})",
        bytes(key),
        bytes(value)
    )
}

/// Implements [`Show`] for each list of types.
macro_rules! shows {
    ($($($type:ty),+ => |$it:pat_param| $text:expr;)*) => {$($(
        impl Show for $type {
            fn show(&self) -> String {
                let $it = self;
                $text
            }
        }
    )+)*};
}

shows! {
    bool, i64, u64, usize, http::StatusCode => |it| it.to_string();
    () => |()| "success".to_owned();
    str, String => |it| format!("\"{it}\"");
    Bytes, Blob => |it| bytes(it);
    // The names of the variants are gRPC's.
    Code => |it| format!("{it:?}");
    Status => |it| format!("{} {}", it.code().show(), it.message().show());
    mettle_client::Error => |it| it.to_string().show();
    KeyRange => |it| range(&it.key, &it.range_end);
    mvccpb::KeyValue, history::KeyValue => |it| {
        key_value(&it.key, &it.value, [it.mod_revision, it.create_revision, it.version, it.lease])
    };
    mvccpb::Event => |it| {
        let previous = it.prev_kv.as_ref().map(|kv| format!(" after {}", kv.show()));
        let kind = it.r#type().as_str_name().to_lowercase();
        format!("{kind} {}{}", it.kv.show(), previous.unwrap_or_default())
    };
    Outcome => |it| match it {
        Outcome::Applied(revision) => format!("a write at revision {revision}"),
        Outcome::Conflict(read) => format!("a conflict with {}", read.show()),
    };
    authpb::Permission => |it| {
        format!("{} {}", it.perm_type().as_str_name().to_lowercase(), range(&it.key, &it.range_end))
    };
    pb::Member => |it| {
        let role = if it.is_learner { "learner" } else { "voter" };
        let (peers, clients) = (it.peer_urls.show(), it.client_urls.show());
        format!("{role} {} ({:016x}) with peer URLs {peers} and client URLs {clients}", it.name.show(), it.id)
    };
    pb::AlarmMember => |it| format!("{} of {:016x}", it.alarm().as_str_name(), it.member_id);
    pb::RangeRequest => |it| message::named("etcdserverpb.RangeRequest", it);
    pb::RangeResponse => |it| message::named("etcdserverpb.RangeResponse", it);
    pb::WatchCreateRequest => |it| message::named("etcdserverpb.WatchCreateRequest", it);
    pb::WatchResponse => |it| message::named("etcdserverpb.WatchResponse", it);
    mettle_api::v3electionpb::LeaderKey => |it| message::named("v3electionpb.LeaderKey", it);
}

impl<T: Show + ?Sized> Show for &T {
    fn show(&self) -> String {
        T::show(self)
    }
}

impl<T: Show> Show for Option<T> {
    fn show(&self) -> String {
        self.as_ref().map_or_else(|| "none".to_owned(), T::show)
    }
}

impl<T: Show, E: Show> Show for Result<T, E> {
    fn show(&self) -> String {
        self.as_ref().map_or_else(|error| format!("the error {}", error.show()), T::show)
    }
}

impl<T: Show> Show for Read<T> {
    fn show(&self) -> String {
        format!("{} at revision {}", self.value.show(), self.revision)
    }
}

impl<T: Show> Show for Vec<T> {
    fn show(&self) -> String {
        list(self.iter().map(T::show))
    }
}

impl<T: Show> Show for BTreeSet<T> {
    fn show(&self) -> String {
        list(self.iter().map(T::show))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_names_its_watcher_and_keys() {
        let kv = mvccpb::KeyValue {
            key: "a".into(),
            value: vec![b'v'; 1000].into(),
            mod_revision: 5,
            create_revision: 2,
            version: 3,
            lease: 0,
        };
        let response = pb::WatchResponse {
            header: Some(pb::ResponseHeader { revision: 5, member_id: 9, ..Default::default() }),
            watch_id: 2,
            fragment: true,
            events: vec![mvccpb::Event { kv: Some(kv), ..Default::default() }],
            ..Default::default()
        };
        assert_eq!(
            Ok::<_, Status>(Some(response)).show(),
            "(revision=5 watch_id=2 fragment events=[put a=vvvvvvvv… (1000 B) @5 (created 2, version 3)])"
        );
    }

    #[test]
    fn an_error_is_quoted_and_a_long_list_is_cut() {
        assert_eq!(Err::<(), _>(Status::aborted("no")).show(), "the error Aborted \"no\"");
        assert!((0..20).collect::<Vec<u64>>().show().ends_with("10, 11 and 8 more]"));
    }
}
