//! The binary field order of every message. **Only append fields; never remove or reorder them,** because existing
//! files depend on this order.

use super::codec::{DecodeError, Item, Pack, Packer, Unpacker};
use crate::history::{
    Blob, CompactRequest, CompactResponse, Compare, CompareResult, DeleteRangeRequest,
    DeleteRangeResponse, Event, EventType, Header, IsCreate, KeyValue, LeaseGrantRequest,
    LeaseGrantResponse, LeaseKeepAliveResponse, LeaseLeasesRequest, LeaseLeasesResponse,
    LeaseRequest, LeaseRevokeResponse, LeaseStatus, LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse, Operand, PutRequest, PutResponse, QuiescedRequest, RangeRequest,
    RangeResponse, RequestOp, ResponseOp, RpcError, SortOrder, SortTarget, StreamRef, TxnRequest,
    TxnResponse, WatchCancelRequest, WatchCreateRequest, WatchFilter, WatchResponse,
};

/// Implements `Pack` for a message: a bitmask of the present fields, then those fields. The struct is destructured,
/// so a field missing from the list is a compile error.
macro_rules! message {
    ($message:ident { $($field:ident),* $(,)? }) => {
        impl Pack for $message {
            fn pack(&self, out: &mut Packer) {
                let $message { $($field),* } = self;
                let there: &[bool] = &[$(crate::history::is_default($field)),*];
                let bits = there.iter().rev().fold(0, |bits, absent| bits << 1 | u64::from(!absent));
                out.number(bits);
                $(if !crate::history::is_default($field) {
                    $field.pack(out);
                })*
            }

            #[allow(unused_mut, unused_assignments, reason = "a message may have no field")]
            fn unpack(from: &mut Unpacker<'_>) -> Result<Self, DecodeError> {
                let mut bits = from.number()?;
                let mut message = $message::default();
                $(if bits & 1 == 1 {
                    message.$field = Pack::unpack(from)?;
                }
                bits >>= 1;)*
                if bits != 0 {
                    return Err(DecodeError("unknown field: use a newer mettle-check"));
                }
                Ok(message)
            }
        }
    };
}

/// Implements `Item` for types that implement `Pack`, so that lists can contain them.
macro_rules! item {
    ($($message:ident)*) => {$(
        impl Item for $message {
            fn pack_item(&self, out: &mut Packer) {
                self.pack(out);
            }

            fn unpack_item(from: &mut Unpacker<'_>) -> Result<Self, DecodeError> {
                Self::unpack(from)
            }
        }
    )*};
}

/// Implements `Item` for a fieldless enum, encoded as one byte.
macro_rules! byte_enum {
    ($kind:ident { $($word:ident = $number:literal),* }) => {
        impl Item for $kind {
            fn pack_item(&self, out: &mut Packer) {
                out.byte(match self {
                    $($kind::$word => $number,)*
                });
            }

            fn unpack_item(from: &mut Unpacker<'_>) -> Result<Self, DecodeError> {
                match from.byte()? {
                    $($number => Ok($kind::$word),)*
                    _ => Err(DecodeError("unknown enum value: use a newer mettle-check")),
                }
            }
        }
    };
}

/// Implements `Pack` for a fieldless enum with a default, so that it can be a message field.
macro_rules! enum_field {
    ($($kind:ident)*) => {$(
        impl Pack for $kind {
            fn pack(&self, out: &mut Packer) {
                self.pack_item(out);
            }

            fn unpack(from: &mut Unpacker<'_>) -> Result<Self, DecodeError> {
                Self::unpack_item(from)
            }
        }
    )*};
}

/// Implements `Item` for an enum of messages: a tag byte, then the message.
macro_rules! choice {
    ($choice:ident { $($word:ident = $number:literal),* }) => {
        impl Item for $choice {
            fn pack_item(&self, out: &mut Packer) {
                match self {
                    $($choice::$word(message) => {
                        out.byte($number);
                        message.pack(out);
                    })*
                }
            }

            fn unpack_item(from: &mut Unpacker<'_>) -> Result<Self, DecodeError> {
                match from.byte()? {
                    $($number => from.deeper(Pack::unpack).map($choice::$word),)*
                    _ => Err(DecodeError("unknown transaction operation: use a newer mettle-check")),
                }
            }
        }
    };
}

message!(Header { cluster_id, member_id, revision, raft_term });
message!(KeyValue { key, value, create_revision, mod_revision, version, lease });
message!(RangeRequest {
    key,
    range_end,
    limit,
    revision,
    sort_order,
    sort_target,
    serializable,
    keys_only,
    count_only,
    min_mod_revision,
    max_mod_revision,
    min_create_revision,
    max_create_revision,
});
message!(RangeResponse { header, kvs, more, count });
message!(PutRequest { key, value, lease, prev_kv, ignore_value, ignore_lease });
message!(PutResponse { header, prev_kv });
message!(DeleteRangeRequest { key, range_end, prev_kv });
message!(DeleteRangeResponse { header, deleted, prev_kvs });
message!(TxnRequest { compare, success, failure });
message!(TxnResponse { header, succeeded, responses });
message!(CompactRequest { revision, physical });
message!(CompactResponse { header });
message!(WatchCreateRequest {
    stream,
    key,
    range_end,
    start_revision,
    progress_notify,
    filters,
    prev_kv,
    watch_id,
    fragment,
});
message!(WatchCancelRequest { stream, watch_id });
message!(StreamRef { stream });
message!(WatchResponse {
    header,
    watch_id,
    created,
    canceled,
    compact_revision,
    cancel_reason,
    fragment,
    events,
});
message!(Event { kind, kv, prev_kv, is_create });

/// Uses an explicit byte: unlike a plain `bool` field, this one can be present and false.
impl Pack for IsCreate {
    fn pack(&self, out: &mut Packer) {
        out.byte(u8::from(self.0));
    }

    fn unpack(from: &mut Unpacker<'_>) -> Result<Self, DecodeError> {
        match from.byte()? {
            0 => Ok(IsCreate(false)),
            1 => Ok(IsCreate(true)),
            _ => Err(DecodeError("invalid boolean value")),
        }
    }
}

message!(QuiescedRequest {});
message!(LeaseGrantRequest { id, ttl });
message!(LeaseGrantResponse { header, id, ttl });
message!(LeaseRequest { id });
message!(LeaseRevokeResponse { header });
message!(LeaseKeepAliveResponse { header, id, ttl });
message!(LeaseTimeToLiveRequest { id, keys });
message!(LeaseTimeToLiveResponse { header, id, ttl, granted_ttl, keys });
message!(LeaseLeasesRequest {});
message!(LeaseLeasesResponse { header, leases });
message!(LeaseStatus { id });

item!(KeyValue Event LeaseStatus Blob);

byte_enum!(SortOrder { None = 0, Ascend = 1, Descend = 2 });
byte_enum!(SortTarget { Key = 0, Version = 1, Create = 2, Mod = 3, Value = 4 });
byte_enum!(EventType { Put = 0, Delete = 1 });
byte_enum!(WatchFilter { NoPut = 0, NoDelete = 1 });
byte_enum!(CompareResult { Equal = 0, Greater = 1, Less = 2, NotEqual = 3 });
enum_field!(SortOrder SortTarget EventType);

choice!(RequestOp { Range = 0, Put = 1, DeleteRange = 2, Txn = 3 });
choice!(ResponseOp { Range = 0, Put = 1, DeleteRange = 2, Txn = 3 });

/// Encodes the key, range end, operator, compare target and operand, in that order.
impl Item for Compare {
    fn pack_item(&self, out: &mut Packer) {
        let Compare { key, range_end, result, operand } = self;
        key.pack(out);
        range_end.pack(out);
        result.pack_item(out);
        let (number, value) = match operand {
            Operand::Version(value) => (0, value),
            Operand::CreateRevision(value) => (1, value),
            Operand::ModRevision(value) => (2, value),
            Operand::Lease(value) => (3, value),
            Operand::Value(value) => {
                out.byte(4);
                return value.pack(out);
            }
        };
        out.byte(number);
        value.pack(out);
    }

    fn unpack_item(from: &mut Unpacker<'_>) -> Result<Self, DecodeError> {
        Ok(Compare {
            key: Blob::unpack(from)?,
            range_end: Blob::unpack(from)?,
            result: CompareResult::unpack_item(from)?,
            operand: match from.byte()? {
                0 => Operand::Version(i64::unpack(from)?),
                1 => Operand::CreateRevision(i64::unpack(from)?),
                2 => Operand::ModRevision(i64::unpack(from)?),
                3 => Operand::Lease(i64::unpack(from)?),
                4 => Operand::Value(Blob::unpack(from)?),
                _ => {
                    return Err(DecodeError("unknown compare target: use a newer mettle-check"));
                }
            },
        })
    }
}

/// Encodes the status code, then the message.
impl Item for RpcError {
    fn pack_item(&self, out: &mut Packer) {
        let RpcError { code, message } = self;
        code.pack(out);
        message.pack(out);
    }

    fn unpack_item(from: &mut Unpacker<'_>) -> Result<Self, DecodeError> {
        Ok(RpcError { code: String::unpack(from)?, message: String::unpack(from)? })
    }
}
