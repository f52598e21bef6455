//! Cancels or replaces one item of a batch that is in flight. The other items must not notice.

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::watch_request::RequestUnion;
use mettle_observe::model::Role;
use mettle_scenarios::checks::{MUST_SERVE, SAME_CONTENTS};
use mettle_scenarios::time::{MILLISECOND, SECOND};
use mettle_world::member::Member;
use mettle_world::net::LinkFault;
use tonic::Status;

use super::background::create;
use super::writes::{delete, get, put};
use super::{Drill, Outcome};

const ITEMS: usize = 4;
/// The ids of the leases, which no other step uses.
const FIRST_LEASE: i64 = 7000;

fn key(item: usize) -> String {
    format!("batch/{item}")
}

fn wrong(at: Member, reason: String) -> Outcome {
    Err((SAME_CONTENTS, Some(at), reason))
}

impl Drill {
    pub(super) async fn disturb(&mut self) -> Outcome {
        let at = self.pick_node(|it| it.role != Role::Arbiter);
        let mut revisions = vec![self.mark(at, self.run.now_ns()).await?.revision];
        for item in (0..3 * ITEMS).map(|turn| turn % ITEMS) {
            let written = self.served(at, self.at(at).call(put(&key(item), 0))).await?;
            revisions.push(written.header.unwrap_or_default().revision);
        }
        self.run.count_case(SAME_CONTENTS);
        let chosen = self.stream.below(ITEMS as u64) as usize;
        self.replace_watcher(at, chosen, &revisions[1..]).await?;
        self.cancel_request(at, chosen).await?;
        self.cancel_compaction(at, chosen, &revisions).await?;
        if self.one_in(2) {
            self.replace_lease(at, chosen).await?;
        }
        let all = pb::DeleteRangeRequest { range_end: "batch0".into(), ..delete("batch/") };
        self.served(at, self.at(at).call(all)).await?;
        self.write_at(at).await
    }

    /// Holds a member's messages back, briefly enough that no election begins.
    async fn hold_back(&mut self, at: Member) {
        self.isolate(at, LinkFault::Clog);
        self.run.sleep_ns(self.stream.below(self.election_ns / 8)).await;
    }

    async fn release(&mut self) {
        self.run.sleep_ns(self.stream.below(self.election_ns / 8)).await;
        self.reconnect();
    }

    /// While watchers catch up, gives the id of one to a watcher of another key.
    async fn replace_watcher(&mut self, at: Member, chosen: usize, revisions: &[i64]) -> Outcome {
        self.step(at, format!("replace one of {ITEMS} watchers that catch up at {at}"));
        let request =
            |id: usize, item: usize| create(1 + id as i64, key(item % ITEMS).into(), revisions[0]);
        let (requests, listener) = self.watch(at, request(0, 0));
        let cancel =
            RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id: 1 + chosen as i64 });
        let replacement =
            [pb::WatchRequest { request_union: Some(cancel) }, request(chosen, chosen + 1)];
        for request in (1..ITEMS).map(|id| request(id, id)).chain(replacement) {
            requests.send(request).ok();
        }
        let is_right = async |_: &Drill| {
            let (responses, _) = &*listener.notes.get();
            (0..ITEMS).try_for_each(|id| {
                let own = responses.iter().rev().filter(|it| it.watch_id == 1 + id as i64);
                let events = own.take_while(|it| !it.created).flat_map(|it| it.events.iter().rev());
                let mut found: Vec<i64> =
                    events.flat_map(|it| &it.kv).map(|kv| kv.mod_revision).collect();
                found.reverse();
                let item = (id + usize::from(id == chosen)) % ITEMS;
                let due: Vec<i64> = revisions.iter().copied().skip(item).step_by(ITEMS).collect();
                (found == due).then_some(()).ok_or_else(|| {
                    Status::unknown(format!("revisions {found:?} instead of {due:?}"))
                })
            })
        };
        self.retry(
            SAME_CONTENTS,
            at,
            &format!("a watcher at {at} does not get the events of its key"),
            is_right,
        )
        .await
    }

    /// While reads and writes wait for a quorum, drops one of each.
    async fn cancel_request(&mut self, at: Member, chosen: usize) -> Outcome {
        self.step(
            at,
            format!("cancel one of {ITEMS} reads and one of {ITEMS} writes that wait at {at}"),
        );
        self.isolate(at, LinkFault::Clog);
        let begin = |item| {
            let write = pb::PutRequest { prev_kv: true, ..put(&key(item), 0) };
            (key(item), self.begin(at, get(&key(item))), self.begin(at, write))
        };
        let mut calls: Vec<_> = (0..ITEMS).map(begin).collect();
        self.run.sleep_ns(self.stream.below(self.election_ns / 8)).await;
        calls.remove(chosen);
        self.release().await;
        for (key, read, write) in &calls {
            let read =
                self.result_of(MUST_SERVE, at, "a read beside a cancelled one", read).await?;
            let write =
                self.result_of(MUST_SERVE, at, "a write beside a cancelled one", write).await?;
            let (read, write) = self.served(at, async { Ok((read?, write?)) }).await?;
            if [read.kvs.first(), write.prev_kv.as_ref()]
                .iter()
                .any(|kv| kv.is_none_or(|kv| kv.key != *key))
            {
                return wrong(at, format!("{at} answers a call for {key} with another's response"));
            }
        }
        Ok(())
    }

    /// Lets compactions overtake each other, and drops one.
    async fn cancel_compaction(&mut self, at: Member, chosen: usize, revisions: &[i64]) -> Outcome {
        self.step(at, format!("cancel one of {ITEMS} compactions that run at {at}"));
        let begin = |item: usize| {
            let revision = revisions[3 * item + 1];
            (revision, self.begin(at, pb::CompactionRequest { revision, physical: true }))
        };
        let mut calls: Vec<_> = (0..ITEMS).map(begin).collect();
        self.run.sleep_ns(self.stream.below(self.election_ns / 20)).await;
        calls.remove(chosen);
        for (revision, call) in &calls {
            let result =
                self.result_of(MUST_SERVE, at, "a compaction beside a cancelled one", call).await?;
            if !result.as_ref().is_err_and(|it| it.message().contains("compacted")) {
                self.served(at, async { result }).await?;
            }
            let earlier = pb::RangeRequest { revision: revision - 1, ..get(&key(0)) };
            if self.served(at, self.at(at).call(earlier)).await.is_ok() {
                return wrong(
                    at,
                    format!("{at} still serves what its compaction at {revision} has removed"),
                );
            }
        }
        Ok(())
    }

    /// While leases expire together, revokes one and grants its id again.
    async fn replace_lease(&mut self, at: Member, chosen: usize) -> Outcome {
        self.step(at, format!("replace one of {ITEMS} leases that expire together, through {at}"));
        let (id, mut ttl_s) = (|item: usize| FIRST_LEASE + item as i64, 0);
        for item in 0..ITEMS {
            ttl_s = self
                .served(at, self.at(at).call(pb::LeaseGrantRequest { id: id(item), ttl: 2 }))
                .await?
                .ttl;
            self.served(at, self.at(at).call(put(&key(item), id(item)))).await?;
        }
        self.run
            .sleep_ns(
                ttl_s as u64 * SECOND - 200 * MILLISECOND + self.stream.below(600 * MILLISECOND),
            )
            .await;
        self.hold_back(at).await;
        let revoked = self.begin(at, pb::LeaseRevokeRequest { id: id(chosen) });
        self.release().await;
        // It may have expired first.
        self.result_of(MUST_SERVE, at, "a revocation", &revoked).await?.ok();
        self.served(at, self.at(at).call(pb::LeaseGrantRequest { id: id(chosen), ttl: 5000 }))
            .await?;
        self.served(at, self.at(at).call(put(&key(chosen), id(chosen)))).await?;
        let is_right = async |drill: &Drill| {
            let all = pb::RangeRequest { range_end: "batch0".into(), ..get("batch/") };
            let found = drill.within(drill.election_ns, drill.at(at).call(all)).await?.kvs;
            let leases: Vec<i64> = found.iter().map(|kv| kv.lease).collect();
            (leases == [id(chosen)])
                .then_some(())
                .ok_or_else(|| Status::unknown(format!("the keys have the leases {leases:?}")))
        };
        self.pause(self.election_ns).await;
        let failure =
            format!("lease {}, which was granted again, is not the only one left", id(chosen));
        self.retry(SAME_CONTENTS, at, &failure, is_right).await?;
        self.served(at, self.at(at).call(pb::LeaseRevokeRequest { id: id(chosen) })).await.map(drop)
    }
}
