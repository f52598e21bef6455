//! The releases of etcd that served a history. They decide which known deviations are excused.

use mettle_excuses::table::KEYS_ONLY_LEASE;
use mettle_excuses::{Cause, Failure, Release, Uses};
use serde::{Deserialize, Serialize};

use crate::history::{
    PlainOp, RangeRequest, RangeResponse, Record, Request, Response, ResponseOp, SortTarget,
};

/// Which release of etcd each member ran, and when. By default that is unknown, and no deviation is excused.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Releases(Vec<Period>);

/// The time in which a member may have run one release (ns). Around an upgrade, two periods overlap.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Period {
    /// 0 for all members.
    member: u64,
    version: String,
    from_ns: u64,
    /// When the member last reported this version.
    reported_ns: u64,
    until_ns: Option<u64>,
}

impl Releases {
    /// Says that all members ran one release, such as `3.7.1`. Returns `None` if that is no version.
    pub fn all(version: &str) -> Option<Releases> {
        let mut releases = Releases::default();
        releases.report(0, version, 0);
        Release::parse(version).map(|_| releases)
    }

    /// Records the version in a member's `Status` response. Calls must be in order of time.
    pub fn report(&mut self, member: u64, version: &str, at_ns: u64) {
        let mut from_ns = 0;
        if let Some(last) = self.0.iter_mut().rfind(|it| it.member == member) {
            if last.version == version {
                last.reported_ns = at_ns;
                return;
            }
            (from_ns, last.until_ns) = (last.reported_ns, Some(at_ns));
        }
        let version = version.to_owned();
        self.0.push(Period { member, version, from_ns, reported_ns: at_ns, until_ns: None });
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// A record without a member, such as one of a proxy, may come from any.
    fn causes(&self, record: &Record) -> impl Iterator<Item = Cause> {
        let own = record.member;
        self.0.iter().map(move |it| Cause {
            member: if own == 0 || it.member == 0 { own } else { it.member },
            time: it.from_ns..it.until_ns.unwrap_or(u64::MAX),
            release: Release::parse(&it.version),
        })
    }

    /// Returns whether the [index reads](reads_index) of `record` may omit leases.
    pub(crate) fn may_omit_lease(&self, record: &Record) -> bool {
        self.causes(record).any(|cause| KEYS_ONLY_LEASE.covers(&cause, &without_lease(record)))
    }

    /// Counts a response in which [`Releases::may_omit_lease`] leaves a lease uncompared.
    pub(crate) fn count(&self, record: &Record, uses: &mut Uses) {
        let omits = |request: &RangeRequest, response: &RangeResponse| {
            reads_index(request) && response.kvs.iter().any(|kv| kv.lease == 0)
        };
        let is_used = match (&record.request, &record.response) {
            _ if self.is_empty() => false,
            (Request::Range(request), Some(Response::Range(response))) => omits(request, response),
            (Request::Txn(txn), Some(Response::Txn(response))) => {
                txn.answered_ops(response).any(|pair| {
                    matches!(pair, (PlainOp::Range(request), ResponseOp::Range(it)) if omits(request, it))
                })
            }
            _ => false,
        };
        if is_used {
            uses.excuse(&KEYS_ONLY_LEASE, self.causes(record), &without_lease(record));
        }
    }
}

fn without_lease(record: &Record) -> Failure<'static> {
    let time = record.call_ns..=record.return_ns.unwrap_or(u64::MAX);
    Failure::new(record.member, time, "keys-only range without the lease")
}

/// Returns whether etcd 3.7 serves a range from its index, which has no leases.
///
/// # Source
/// etcd `server/storage/mvcc/kvstore_txn.go`, `FastKeysOnly`.
pub(crate) fn reads_index(request: &RangeRequest) -> bool {
    request.keys_only && request.sort_target != SortTarget::Value
}
