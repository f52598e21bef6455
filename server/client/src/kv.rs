//! The storage interface: linearizable reads, and writes that are conditional on a key's revision.
//!
//! # Source
//! etcd `client/v3/kubernetes`, for the operations and their requests.

use bytes::Bytes;
use mettle_api::etcdserverpb::compare::{CompareTarget, TargetUnion};
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::{self as pb, request_op, response_op};

use crate::client::Resend;
use crate::{Client, Endpoint, Error, KeyRange, KeyValue};

/// Number of times that a list starts over because its revision was compacted.
const RESTARTS_MAX: u32 = 3;

/// The result of a read, and the store revision at which it is valid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Read<T> {
    /// The result.
    pub value: T,
    /// The store revision. A watch from the next one misses no change.
    pub revision: i64,
}

/// The keys of a range in ascending order, at one revision.
pub type Listing = Read<Vec<KeyValue>>;

/// A part of a [`Listing`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page {
    /// The keys of this page.
    pub listing: Listing,
    /// The range to request next, at the listing's revision. `None` on the last page.
    pub rest: Option<KeyRange>,
}

/// A write that takes effect only if its key was last modified at an expected revision.
#[derive(Clone, Debug)]
pub struct Write {
    key: Bytes,
    /// `None` for a deletion.
    value: Option<Bytes>,
    expected: i64,
    lease: i64,
}

impl Write {
    /// Sets `key` if its `mod_revision` is `expected`. With 0, the key must not exist.
    pub fn put(key: impl Into<Bytes>, value: impl Into<Bytes>, expected: i64) -> Write {
        Write { key: key.into(), value: Some(value.into()), expected, lease: 0 }
    }

    /// Deletes `key` if its `mod_revision` is `expected`.
    pub fn delete(key: impl Into<Bytes>, expected: i64) -> Write {
        Write { key: key.into(), value: None, expected, lease: 0 }
    }

    /// Attaches the key of a put to a lease.
    #[must_use]
    pub fn with_lease(self, lease: i64) -> Write {
        Write { lease, ..self }
    }

    pub(crate) fn into_txn(self) -> pb::TxnRequest {
        let Write { key, value, expected, lease } = self;
        let change = match value {
            Some(value) => request_op::Request::RequestPut(pb::PutRequest {
                key: key.clone(),
                value,
                lease,
                ..Default::default()
            }),
            None => request_op::Request::RequestDeleteRange(pb::DeleteRangeRequest {
                key: key.clone(),
                ..Default::default()
            }),
        };
        pb::TxnRequest {
            compare: vec![pb::Compare {
                key: key.clone(),
                target: CompareTarget::Mod.into(),
                target_union: Some(TargetUnion::ModRevision(expected)),
                ..Default::default()
            }],
            success: vec![pb::RequestOp { request: Some(change) }],
            failure: vec![read_op(request(KeyRange::key(key)))],
        }
    }
}

/// The result of a [`Write`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "a write has no effect if it conflicts"]
pub enum Outcome {
    /// The write took effect, and the store is at this revision.
    Applied(i64),
    /// The key has another revision than expected. Holds the key as it is, if it exists.
    Conflict(Read<Option<KeyValue>>),
}

impl Outcome {
    pub(crate) fn of(response: pb::TxnResponse, revision: i64) -> Outcome {
        if response.succeeded {
            return Outcome::Applied(revision);
        }
        Outcome::Conflict(Read { value: first_key(response), revision })
    }
}

impl Client {
    /// Reads one key.
    pub async fn get(&self, key: impl Into<Bytes>) -> Result<Read<Option<KeyValue>>, Error> {
        let mut response = self.range(request(KeyRange::key(key))).await?;
        Ok(Read { value: response.kvs.pop(), revision: revision(response.header) })
    }

    /// Counts the keys in `range`.
    pub async fn count(&self, range: KeyRange) -> Result<Read<u64>, Error> {
        let response = self.range(pb::RangeRequest { count_only: true, ..request(range) }).await?;
        Ok(Read { value: response.count as u64, revision: revision(response.header) })
    }

    /// Reads all keys in `range` at one revision, in pages of [`Options::page_keys`](crate::Options::page_keys).
    pub async fn list(&self, range: KeyRange) -> Result<Listing, Error> {
        self.list_within(range, usize::MAX).await
    }

    /// Like [`Client::list`], but fails as soon as the keys exceed `bytes_max`.
    pub(crate) async fn list_within(
        &self,
        range: KeyRange,
        bytes_max: usize,
    ) -> Result<Listing, Error> {
        let mut restarts = 0;
        loop {
            match self.read_pages(range.clone(), bytes_max).await {
                Err(Error::Compacted) if restarts < RESTARTS_MAX => restarts += 1,
                listed => return listed,
            }
        }
    }

    async fn read_pages(&self, range: KeyRange, bytes_max: usize) -> Result<Listing, Error> {
        let (mut all, mut next, mut bytes) =
            (Read { value: Vec::new(), revision: 0 }, Some(range), 0);
        while let Some(range) = next {
            let Page { listing, rest } = self.page(range, all.revision).await?;
            bytes += listing.value.iter().map(size).sum::<usize>();
            if bytes > bytes_max {
                return Err(Error::TooLarge(bytes_max));
            }
            all.value.extend(listing.value);
            (all.revision, next) = (listing.revision, rest);
        }
        Ok(all)
    }

    /// Reads the first page of `range` at revision `at`, or at the current revision if `at` is 0.
    pub async fn page(&self, range: KeyRange, at: i64) -> Result<Page, Error> {
        let (range_end, limit) = (range.range_end.clone(), self.options.page_keys.max(1).into());
        let response =
            self.range(pb::RangeRequest { revision: at, limit, ..request(range) }).await?;
        let last = response.kvs.last().filter(|_| response.more);
        let rest =
            last.map(|last| KeyRange { key: [&last.key[..], b"\0"].concat().into(), range_end });
        // The header has the store's current revision, even for a read of the past.
        let revision = if at > 0 { at } else { revision(response.header) };
        Ok(Page { listing: Read { value: response.kvs, revision }, rest })
    }

    /// Applies a conditional put or delete.
    ///
    /// # Errors
    /// After [`Error::OutcomeUnknown`] a repeated update or delete conflicts if the first was applied. A repeated create
    /// does not if the key has been deleted in between: it creates the key again.
    pub async fn write(&self, write: Write) -> Result<Outcome, Error> {
        let response = self.txn(Resend::Unsafe, write.into_txn()).await?;
        let revision = revision(response.header);
        Ok(Outcome::of(response, revision))
    }

    async fn range(&self, request: pb::RangeRequest) -> Result<pb::RangeResponse, Error> {
        self.call(Resend::Safe, request, |endpoint, request| async {
            kv(endpoint).range(request).await
        })
        .await
    }

    pub(crate) async fn txn(
        &self,
        resend: Resend,
        request: pb::TxnRequest,
    ) -> Result<pb::TxnResponse, Error> {
        self.call(resend, request, |endpoint, request| async { kv(endpoint).txn(request).await })
            .await
    }
}

pub(crate) fn kv(endpoint: Endpoint) -> KvClient<Endpoint> {
    KvClient::new(endpoint).max_decoding_message_size(usize::MAX)
}

pub(crate) fn request(KeyRange { key, range_end }: KeyRange) -> pb::RangeRequest {
    pb::RangeRequest { key, range_end, ..Default::default() }
}

/// Returns the cheapest linearizable read.
pub(crate) fn revision_request(key: Bytes) -> pb::RangeRequest {
    pb::RangeRequest { count_only: true, ..request(KeyRange::key(key)) }
}

pub(crate) fn read_op(request: pb::RangeRequest) -> pb::RequestOp {
    pb::RequestOp { request: Some(request_op::Request::RequestRange(request)) }
}

/// Returns the first key that the first operation of a transaction has read.
pub(crate) fn first_key(response: pb::TxnResponse) -> Option<KeyValue> {
    match response.responses.into_iter().next()?.response? {
        response_op::Response::ResponseRange(range) => range.kvs.into_iter().next(),
        _ => None,
    }
}

pub(crate) fn revision(header: Option<pb::ResponseHeader>) -> i64 {
    header.map_or(0, |header| header.revision)
}

/// Returns roughly the memory that a key takes, in bytes.
pub(crate) fn size(kv: &KeyValue) -> usize {
    size_of::<KeyValue>() + kv.key.len() + kv.value.len()
}
