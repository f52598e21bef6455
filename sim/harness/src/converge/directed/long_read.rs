//! A long read under writes: a range is larger than the window of its stream, and its last keys change all the time.
//!
//! A member reads the later pieces when the client has taken the first ones. The trial has no rule of its own: the
//! history shows an answer that is not of one revision.

use futures_util::future::{join, join_all};
use mettle_checker::history::{Blob, DeleteRangeRequest, RangeRequest, Request};

use crate::client::Client;
use crate::converge::{Attempt, Script, put};
use crate::member::Member;
use crate::stream::Stream;

/// Every key of the trial begins so.
const PREFIX: &str = "converge.long.";

/// Large values at the begin of the range. Together they fill a client's window twice.
const LARGE_VALUES: u32 = 12;

/// The size of a large value. A piece has to be no larger.
const LARGE_BYTES: usize = 12 << 10;

/// The client asks for about half of these reads in pieces.
const READS: u32 = 8;

/// The writes of each writer.
const WRITES: u32 = 6;

pub(super) struct LongRead;

impl Script for LongRead {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        stream: &mut Stream,
    ) -> Result<(), String> {
        let (run, members) = (attempt.run, &attempt.members());
        if members.is_empty() {
            return Ok(());
        }
        let at = members[stream.below(members.len() as u64) as usize];
        let (from_ns, deadline_ns) = (run.environment.now_ns(), run.plan.traffic.deadline_ns);
        for number in 0..LARGE_VALUES {
            let value = format!("long.{number}{}", ".".repeat(LARGE_BYTES));
            let large = put(&format!("{PREFIX}large.{number}"), value);
            if client.call(at, large, deadline_ns).await.response().is_none() {
                break;
            }
        }
        let (key, range_end) = (Blob::from(PREFIX), Blob::from(format!("{PREFIX}~")));
        let range = RangeRequest {
            key: key.clone(),
            range_end: range_end.clone(),
            ..RangeRequest::default()
        };
        let writes =
            join_all(members.iter().map(|member| write(client.beside(), *member, deadline_ns)));
        let reads = async {
            for _ in 0..READS {
                let called = client.call(at, Request::Range(range.clone()), deadline_ns).await;
                if called.response().is_none() {
                    break;
                }
            }
        };
        join(writes, reads).await;
        let delete = DeleteRangeRequest { key, range_end, prev_kv: false };
        client.call(at, Request::DeleteRange(delete), deadline_ns).await;
        // So much data may take longer than a call of the traffic is allowed to.
        run.exempt_since(members, from_ns);
        Ok(())
    }
}

/// Changes one key behind the large values, again and again.
async fn write(mut client: Client, at: Member, deadline_ns: u64) {
    for number in 0..WRITES {
        let small = put(&format!("{PREFIX}small.{at}"), format!("long.{at}.{number}"));
        if client.call(at, small, deadline_ns).await.response().is_none() {
            break;
        }
    }
}
