//! Reads of everything: through each member as the cluster has it, and from each member alone.

use mettle_checker::history::{Blob, RangeRequest, Request, Response};

use super::{Attempt, RETRY_NS};
use crate::client::Client;
use crate::member::Member;

/// Keys in one page of the last reads.
const PAGE: i64 = 256;

impl Attempt<'_> {
    /// A read of everything through each member; the revision it answers.
    pub(super) async fn read(
        &mut self,
        client: &mut Client,
        members: &[Member],
    ) -> Result<i64, String> {
        let mut revision = 0;
        for member in members {
            let everything = Blob::from(&[0u8]);
            let range = RangeRequest {
                key: everything.clone(),
                range_end: everything,
                ..RangeRequest::default()
            };
            loop {
                let request = Request::Range(range.clone());
                let called = client.call(*member, request, self.call_ns()).await;
                let missing = if let Some(Response::Range(answer)) = called.response() {
                    let Some(left) = answer.kvs.iter().find(|kv| kv.lease != 0) else {
                        revision = answer.header.map_or(0, |header| header.revision).max(revision);
                        break;
                    };
                    format!("{member} has a key on the lease {:x}, which is over", left.lease)
                } else {
                    let error = called.error().unwrap_or_default();
                    format!("no full read through {member} succeeded, the last said {error}")
                };
                if self.late() {
                    return Err(missing);
                }
                client.pause(RETRY_NS).await;
            }
        }
        Ok(revision)
    }

    /// Reads a member's whole store from that member alone, as it is and as it was.
    pub(super) async fn read_own(
        &self,
        client: &mut Client,
        member: Member,
        revision: i64,
    ) -> Result<(), String> {
        let compacted = self.run.recorder.compacted();
        let older = (compacted + 1).midpoint(revision);
        for at in [0, revision, older.max(compacted + 1).min(revision)] {
            self.pages(client, member, at).await?;
        }
        Ok(())
    }

    /// Reads a member's whole store page by page, at a revision, or at present for 0.
    async fn pages(&self, client: &mut Client, member: Member, at: i64) -> Result<(), String> {
        let mut key = Blob::from(&[0u8]);
        let mut revision = at;
        loop {
            let range = RangeRequest {
                key: key.clone(),
                range_end: Blob::from(&[0u8]),
                limit: PAGE,
                revision,
                serializable: true,
                ..RangeRequest::default()
            };
            let called = client.call(member, Request::Range(range), self.call_ns()).await;
            let Some(Response::Range(answer)) = called.response() else {
                if self.late() {
                    let error = called.error().unwrap_or_default();
                    return Err(format!(
                        "no read of {member}'s own store succeeded, the last said {error}"
                    ));
                }
                client.pause(RETRY_NS).await;
                continue;
            };
            if revision == 0 {
                revision = answer.header.map_or(0, |header| header.revision);
            }
            match answer.kvs.last() {
                Some(last) if answer.more => {
                    let mut next = last.key.to_vec();
                    next.push(0);
                    key = Blob::from(&next[..]);
                }
                _ => return Ok(()),
            }
        }
    }
}
