//! An API server's writes: guarded changes of objects, events that expire with a shared lease, and compactions.

use mettle_checker::history::{
    Blob, CompactRequest, DeleteRangeRequest, KeyValue, LeaseGrantRequest, Operand, PutRequest,
    Request, RequestOp, Response, ResponseOp, TxnRequest, TxnResponse,
};
use mettle_scenarios::kinds::kubernetes::{COMPACT_EVERY, OBJECTS, PACE};
use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;

use super::{ApiServer, pod};
use crate::client::Client;
use crate::generator::build;

/// How often a change is tried again with the object that a conflict has returned.
const ATTEMPTS: usize = 3;

/// The API servers take turns to compact by the version of this key.
const COMPACT_KEY: &str = "compact_rev_key";

/// Returns the key that a failed [`ApiServer::guarded`] has read.
fn current(response: &TxnResponse) -> Option<&KeyValue> {
    match response.responses.first()? {
        ResponseOp::Range(range) => range.kvs.first(),
        _ => None,
    }
}

impl ApiServer<'_> {
    /// Runs `op` if `key` is as expected, and otherwise reads the key.
    async fn guarded(
        &self,
        client: &mut Client,
        at: Member,
        (key, expected): (&Blob, Operand),
        op: RequestOp,
    ) -> Option<TxnResponse> {
        let txn = TxnRequest {
            compare: vec![build::equals(key.clone(), expected)],
            success: vec![op],
            failure: vec![RequestOp::Range(build::get(key.clone()))],
        };
        match self.call(client, at, Request::Txn(txn)).await? {
            Response::Txn(response) => Some(response),
            _ => None,
        }
    }

    /// Returns a value that no other write has.
    fn value(&self) -> Blob {
        format!("k{}", self.run.recorder.next_id()).into()
    }

    pub(super) async fn write(&self) {
        let ((mut client, mut random), arguments) =
            (self.process("kubernetes writes"), self.planned.arguments());
        let mut lease = None;
        while self.pause(arguments.number(&PACE), &mut random).await {
            let (at, key) =
                (self.any_member(&mut random), pod(random.below(arguments.number(&OBJECTS))));
            match random.below(6) {
                0 => self.record_event(&mut client, at, &mut lease).await,
                kind => self.change(&mut client, at, &key, kind == 1).await,
            };
        }
    }

    /// Creates, updates or deletes an object, starting from the cached one, which may be stale.
    async fn change(
        &self,
        client: &mut Client,
        at: Member,
        key: &Blob,
        deletes: bool,
    ) -> Option<()> {
        let mut revision = self.cache().objects.get(key).map_or(0, |it| it.mod_revision);
        for _ in 0..ATTEMPTS {
            let op = if deletes && revision > 0 {
                RequestOp::DeleteRange(DeleteRangeRequest {
                    key: key.clone(),
                    ..DeleteRangeRequest::default()
                })
            } else {
                RequestOp::Put(build::put(key.clone(), self.value()))
            };
            let response =
                self.guarded(client, at, (key, Operand::ModRevision(revision)), op).await?;
            if response.succeeded {
                return Some(());
            }
            revision = current(&response).map_or(0, |it| it.mod_revision);
        }
        None
    }

    /// Creates an event. `lease` has the id of the lease that recent events share, and until when they do (ns).
    async fn record_event(
        &self,
        client: &mut Client,
        at: Member,
        lease: &mut Option<(i64, u64)>,
    ) -> Option<()> {
        if lease.is_none_or(|(_, until_ns)| until_ns <= self.run.now_ns()) {
            let ttl = self.run.spec.traffic.longest_ttl_s;
            let grant = Request::LeaseGrant(LeaseGrantRequest { id: 0, ttl: ttl as i64 });
            let Response::LeaseGrant(granted) = self.call(client, at, grant).await? else {
                return None;
            };
            *lease = Some((granted.id, self.run.now_ns() + ttl * SECOND / 2));
        }
        let key = Blob::from(format!("/registry/events/e{}", self.run.recorder.next_id()));
        let put = PutRequest { lease: (*lease)?.0, ..build::put(key.clone(), self.value()) };
        self.guarded(client, at, (&key, Operand::ModRevision(0)), RequestOp::Put(put))
            .await
            .map(drop)
    }

    /// In each interval, the server that advances [`COMPACT_KEY`] compacts to the revision of its previous attempt.
    pub(super) async fn compact(&self) {
        let (run, (mut client, mut random)) = (self.run, self.process("kubernetes compactor"));
        let (key, mut version, mut revision) = (Blob::from(COMPACT_KEY), 0, 0);
        while self.pause(self.planned.arguments().number(&COMPACT_EVERY), &mut random).await {
            let (at, put) = (
                self.any_member(&mut random),
                RequestOp::Put(build::put(key.clone(), self.value())),
            );
            let Some(response) =
                self.guarded(&mut client, at, (&key, Operand::Version(version)), put).await
            else {
                continue;
            };
            version = if response.succeeded {
                version + 1
            } else {
                current(&response).map_or(0, |it| it.version)
            };
            let due = revision
                .min(run.recorder.compactable_for(&run.spec.traffic, &run.model().serving()));
            if response.succeeded && due > run.recorder.compacted() {
                self.call(
                    &mut client,
                    at,
                    Request::Compact(CompactRequest { revision: due, physical: false }),
                )
                .await;
            }
            revision = response.header.unwrap_or_default().revision;
        }
    }
}
