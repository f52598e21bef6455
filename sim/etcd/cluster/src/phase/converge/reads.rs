//! The final reads of the whole key space: linearizable through each member, and serializable from each member's store.

use mettle_checker::history::{RangeRequest, Request, Response};
use mettle_world::member::Member;

use crate::client::Client;
use crate::client::snapshot::all_keys;
use crate::generator::paging::next_page;
use crate::outcome::Miss;
use crate::phase::attempt::Attempt;

/// Maximum number of keys per page of a serializable read.
const PAGE: i64 = 256;

impl Attempt<'_> {
    /// Reads all keys through each member, retrying while any key has a lease. Returns the highest revision seen.
    pub(super) async fn read(
        &mut self,
        client: &mut Client,
        members: &[Member],
    ) -> Result<i64, Miss> {
        let mut revision = 0;
        for member in members {
            loop {
                let called = client.call(*member, Request::Range(all_keys()), self.call_ns()).await;
                let missing = if let Some(Response::Range(answer)) = called.response() {
                    let Some(left) = answer.kvs.iter().find(|kv| kv.lease != 0) else {
                        revision = answer.header.map_or(0, |header| header.revision).max(revision);
                        break;
                    };
                    format!("{member} still has a key attached to expired lease {}", left.lease)
                } else {
                    let error = called.error().unwrap_or_default();
                    format!("no read of all keys through {member} succeeded; last error: {error}")
                };
                self.retry(client, [*member], missing).await?;
            }
        }
        Ok(revision)
    }

    /// Reads all keys from `member` with serializable reads: at its current revision, at `revision`, and at an older
    /// one.
    pub(super) async fn read_own(
        &self,
        client: &mut Client,
        member: Member,
        revision: i64,
    ) -> Result<(), Miss> {
        let compacted = self.run.recorder.compacted();
        let older = (compacted + 1).midpoint(revision);
        for at in [0, revision, older.max(compacted + 1).min(revision)] {
            self.pages(client, member, at).await?;
        }
        Ok(())
    }

    /// Reads a member's store page by page at revision `at`, where 0 means the current revision.
    async fn pages(&self, client: &mut Client, member: Member, at: i64) -> Result<(), Miss> {
        let first = RangeRequest { limit: PAGE, revision: at, serializable: true, ..all_keys() };
        let mut next = Some(first);
        while let Some(page) = next.clone().map(Request::Range) {
            let called = client.call(member, page.clone(), self.call_ns()).await;
            if let Some(response) = called.response() {
                next = next_page(&page, response);
                continue;
            }
            let error = called.error().unwrap_or_default();
            // The older revision is a guess then, and the checks of the history judge the refusal.
            if at > 0
                && error.ends_with("has been compacted")
                && self.run.target.has_own_retention()
            {
                break;
            }
            let reason = format!("no serializable read at {member} succeeded; last error: {error}");
            self.retry(client, [member], reason).await?;
        }
        Ok(())
    }
}
