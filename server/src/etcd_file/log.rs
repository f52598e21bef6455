//! Decodes etcd's WAL records, and the requests in their entries.
//!
//! A segment is a sequence of frames, followed by zeros. Each frame is a 64-bit length, whose top byte encodes the
//! amount of padding, and a record.
//!
//! # Source
//! etcd 3.4 and 3.5, `wal/decoder.go`, `walpb/record.proto`, `raft/raftpb/raft.proto`.

use mettle_api::etcdserverpb as pb;
use prost::Message as _;

use crate::bolt::ReadError;

/// The WAL record type of a Raft entry.
pub(super) const ENTRY: i64 = 2;
/// The entry types of membership changes: `ConfChange` and `ConfChangeV2`.
const CONF_CHANGE: [i32; 2] = [1, 2];
/// The mask for the record length in a frame header.
const LENGTH: u64 = (1 << 56) - 1;
/// etcd's maximum lease TTL, in seconds. A grant with a longer TTL is logged, but rejected when applied.
const TTL_MAX: i64 = 9_000_000_000;

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Record {
    #[prost(int64, tag = "1")]
    pub(super) kind: i64,
    #[prost(uint32, tag = "2")]
    pub(super) crc: u32,
    #[prost(bytes = "bytes", tag = "3")]
    pub(super) data: bytes::Bytes,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Entry {
    #[prost(int32, tag = "1")]
    pub(super) kind: i32,
    #[prost(uint64, tag = "3")]
    pub(super) index: u64,
    #[prost(bytes = "bytes", tag = "4")]
    pub(super) data: bytes::Bytes,
}

/// The fields of `etcdserverpb.InternalRaftRequest` that change keys, leases, alarms or users.
#[derive(Clone, PartialEq, prost::Message)]
struct Request {
    /// A v2 API request, which members use to publish their attributes.
    #[prost(bytes = "bytes", optional, tag = "2")]
    v2: Option<bytes::Bytes>,
    #[prost(bytes = "bytes", optional, tag = "4")]
    put: Option<bytes::Bytes>,
    #[prost(bytes = "bytes", optional, tag = "5")]
    delete_range: Option<bytes::Bytes>,
    #[prost(bytes = "bytes", optional, tag = "6")]
    txn: Option<bytes::Bytes>,
    #[prost(bytes = "bytes", optional, tag = "7")]
    compaction: Option<bytes::Bytes>,
    #[prost(bytes = "bytes", optional, tag = "8")]
    lease_grant: Option<bytes::Bytes>,
    #[prost(bytes = "bytes", optional, tag = "9")]
    lease_revoke: Option<bytes::Bytes>,
    #[prost(bytes = "bytes", optional, tag = "10")]
    alarm: Option<bytes::Bytes>,
    #[prost(bytes = "bytes", optional, tag = "11")]
    lease_checkpoint: Option<bytes::Bytes>,
    #[prost(
        oneof = "AuthChange",
        tags = "1000, 1011, 1100, 1101, 1103, 1104, 1105, 1200, 1201, 1203, 1204"
    )]
    auth: Option<AuthChange>,
}

/// The fields of `InternalRaftRequest` that change users or roles.
#[derive(Clone, PartialEq, prost::Oneof)]
enum AuthChange {
    #[prost(bytes = "bytes", tag = "1000")]
    Enable(bytes::Bytes),
    #[prost(bytes = "bytes", tag = "1011")]
    Disable(bytes::Bytes),
    #[prost(bytes = "bytes", tag = "1100")]
    AddUser(bytes::Bytes),
    #[prost(bytes = "bytes", tag = "1101")]
    DeleteUser(bytes::Bytes),
    #[prost(bytes = "bytes", tag = "1103")]
    ChangePassword(bytes::Bytes),
    #[prost(bytes = "bytes", tag = "1104")]
    GrantRole(bytes::Bytes),
    #[prost(bytes = "bytes", tag = "1105")]
    RevokeRole(bytes::Bytes),
    #[prost(bytes = "bytes", tag = "1200")]
    AddRole(bytes::Bytes),
    #[prost(bytes = "bytes", tag = "1201")]
    DeleteRole(bytes::Bytes),
    #[prost(bytes = "bytes", tag = "1203")]
    GrantPermission(bytes::Bytes),
    #[prost(bytes = "bytes", tag = "1204")]
    RevokePermission(bytes::Bytes),
}

/// The fields of etcd's `LeaseGrantRequest`.
#[derive(Clone, PartialEq, prost::Message)]
struct Grant {
    #[prost(int64, tag = "1")]
    ttl: i64,
    #[prost(int64, tag = "2")]
    id: i64,
}

/// The fields of etcd's `LeaseRevokeRequest`.
#[derive(Clone, PartialEq, prost::Message)]
struct Revocation {
    #[prost(int64, tag = "1")]
    id: i64,
}

/// A logged request that can change keys, leases or users.
#[derive(Debug)]
pub enum Pending {
    /// A put.
    Put(pb::PutRequest),
    /// A deletion.
    DeleteRange(pb::DeleteRangeRequest),
    /// A transaction.
    Txn(pb::TxnRequest),
    /// A lease grant.
    LeaseGrant {
        /// The lease id.
        id: i64,
        /// The TTL, in seconds.
        ttl: i64,
    },
    /// A lease revocation.
    LeaseRevoke {
        /// The lease id.
        id: i64,
    },
    /// A change to users or roles.
    Auth,
}

impl Pending {
    /// Decodes the data of a normal entry. Returns `None` for any other request: a lost compaction can be repeated,
    /// and alarms and v2 keys are not taken over.
    pub(super) fn decode(entry: &[u8]) -> Result<Option<Pending>, ReadError> {
        // A bare v2 request fails to decode, because its fields have different types.
        let request = Request::decode(entry).ok().filter(|request| request.v2.is_none());
        let Some(request) = request else { return Ok(None) };
        Ok(if let Some(put) = request.put {
            Some(Pending::Put(pb::PutRequest::decode(put).map_err(damaged)?))
        } else if let Some(delete) = request.delete_range {
            Some(Pending::DeleteRange(pb::DeleteRangeRequest::decode(delete).map_err(damaged)?))
        } else if let Some(txn) = request.txn {
            Some(Pending::Txn(pb::TxnRequest::decode(txn).map_err(damaged)?))
        } else if let Some(grant) = request.lease_grant {
            let Grant { id, ttl } = Grant::decode(grant).map_err(damaged)?;
            (ttl <= TTL_MAX).then_some(Pending::LeaseGrant { id, ttl })
        } else if let Some(revocation) = request.lease_revoke {
            Some(Pending::LeaseRevoke { id: Revocation::decode(revocation).map_err(damaged)?.id })
        } else {
            request.auth.map(|_| Pending::Auth)
        })
    }
}

impl Request {
    /// Returns whether the database would be missing data if its consistent index were below this entry.
    ///
    /// etcd does not advance that index for entries that write no key. So v2 requests (which may not even decode) and
    /// compactions (which can be repeated) are exempt, as are lease grants and revocations whose effect `has_lease`
    /// already shows.
    fn must_be_applied(entry: &[u8], has_lease: &dyn Fn(i64) -> bool) -> bool {
        let Ok(request) = Request::decode(entry) else { return false };
        if request.v2.is_some() || request == Request::default() || request.compaction.is_some() {
            return false;
        }
        let grant = request.lease_grant.and_then(|grant| Grant::decode(grant).ok());
        let revocation = request.lease_revoke.and_then(|gone| Revocation::decode(gone).ok());
        match (grant, revocation) {
            (Some(grant), _) => !has_lease(grant.id),
            (None, Some(gone)) => has_lease(gone.id),
            (None, None) => true,
        }
    }
}

/// Returns the index of the last entry in `segment` that the database must have applied, if any. `has_lease`
/// reports whether the database holds a lease.
pub fn last_request(
    segment: &[u8],
    has_lease: &dyn Fn(i64) -> bool,
) -> Result<Option<u64>, ReadError> {
    let mut last = None;
    for record in records(segment) {
        let record = record?;
        if record.kind == ENTRY {
            let entry = Entry::decode(record.data).map_err(damaged)?;
            if !CONF_CHANGE.contains(&entry.kind)
                && Request::must_be_applied(&entry.data, has_lease)
            {
                last = Some(entry.index);
            }
        }
    }
    Ok(last)
}

/// Iterates over a segment's records. An incomplete last frame was never acknowledged, and ends the segment.
pub(super) fn records(mut rest: &[u8]) -> impl Iterator<Item = Result<Record, ReadError>> {
    std::iter::from_fn(move || {
        let (head, after) = rest.split_first_chunk::<8>()?;
        let head = u64::from_le_bytes(*head);
        if head == 0 {
            return None;
        }
        let padding = if head >> 63 == 1 { head >> 56 & 7 } else { 0 };
        let (length, padding) = ((head & LENGTH) as usize, padding as usize);
        let (frame, after) = after.split_at_checked(length.checked_add(padding)?)?;
        rest = after;
        Some(Record::decode(&frame[..length]).map_err(damaged))
    })
}

pub(super) fn damaged(error: prost::DecodeError) -> ReadError {
    ReadError::Refused(format!("has a WAL that cannot be decoded: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(record: &Record) -> Vec<u8> {
        let bytes = record.encode_to_vec();
        let padding = (8 - bytes.len() % 8) % 8;
        let mark = if padding == 0 { 0 } else { (0x80 | padding as u64) << 56 };
        let mut frame = (bytes.len() as u64 | mark).to_le_bytes().to_vec();
        frame.extend(bytes);
        frame.resize(frame.len() + padding, 0);
        frame
    }

    fn entry(kind: i32, index: u64, data: &'static [u8]) -> Vec<u8> {
        let entry = Entry { kind, index, data: data.into() };
        frame(&Record { kind: ENTRY, crc: 0, data: entry.encode_to_vec().into() })
    }

    #[test]
    fn the_last_request_is_found_between_other_records() {
        let crc = frame(&Record { kind: 4, crc: 0, data: bytes::Bytes::new() });
        // A v2 request: its field 5 is a boolean, whereas in `InternalRaftRequest` it is a message.
        let published = entry(0, 3, b"\x12\x03PUT\x28\x00");
        let mut log = [crc, entry(1, 1, b"member"), entry(0, 2, b""), published].concat();
        let last_request = |log: &[u8]| last_request(log, &|id| id == 9);
        assert_eq!(last_request(&log).unwrap(), None);
        // Only lease 9 exists. The cases: compact, grant 9, revoke 8, grant 8, revoke 9.
        for (data, last) in [
            (&b"\x3a\x00"[..], None),
            (b"\x42\x02\x10\x09", None),
            (b"\x4a\x02\x08\x08", None),
            (b"\x42\x02\x10\x08", Some(4)),
            (b"\x4a\x02\x08\x09", Some(4)),
        ] {
            assert_eq!(last_request(&entry(0, 4, data)).unwrap(), last, "{data:?}");
        }
        log.extend(
            [entry(0, 4, b"\x22\x00"), entry(0, 5, b"\x32\x00"), entry(1, 6, b"member")].concat(),
        );
        log.extend([0; 64]);
        assert_eq!(last_request(&log).unwrap(), Some(5));
        let cut = &entry(0, 7, b"\x22\x00")[..12];
        log.truncate(log.len() - 64);
        log.extend(cut);
        assert_eq!(last_request(&log).unwrap(), Some(5));
        assert!(last_request(&[1, 0, 0, 0, 0, 0, 0, 0, 0xff]).is_err());
    }
}
