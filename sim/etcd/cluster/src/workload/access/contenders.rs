//! Users who compete for a lock or observe its holder. `Lock` and `Campaign` share a name and a queue.

use futures_util::future::join;
use mettle_api::v3electionpb::{LeaderKey, LeaderRequest, ProclaimRequest, ResignRequest};
use mettle_api::v3lockpb::UnlockRequest;
use mettle_checker::access::Need::{Read, Write};
use mettle_checker::access::{FencedWrite, LOCK_SLOT, Tenure};
use mettle_checker::history::{Blob, KeyValue, PutRequest, Request, RequestOp, Response};
use mettle_platform::transport::never_sent;
use mettle_reports::timeline::Topic;
use mettle_scenarios::checks;
use mettle_scenarios::time::MILLISECOND;
use tonic::Status;

use super::actor::Actor;
use super::locks::{describe_join, key_of, leave};
use super::requests::if_created;
use crate::client::Observe;
use crate::generator::build;

impl Actor {
    fn lock_name(&self) -> String {
        format!("!L/lock{}", self.epoch)
    }

    async fn get(&mut self, key: &Blob) -> Result<Option<KeyValue>, Status> {
        let response = self.send(Request::Range(build::get(key.clone()))).await?;
        Ok(if let Response::Range(mut found) = response { found.kvs.pop() } else { None })
    }

    /// Waits for the lock `name`.
    async fn acquire(&self, name: &str, lease: i64, campaign: bool) -> Result<Tenure, Status> {
        let (key, what, call_ns) =
            (key_of(name, lease), describe_join(name, campaign), self.now_ns());
        let value = if campaign { "first" } else { "" }.into();
        let put = PutRequest { key: key.clone(), value, ..self.put("", lease) };
        let (joined, left) =
            (self.implied(Request::Put(put.clone())), self.implied(leave(&key, None)));
        let result = self.join(name, &put, campaign).await;
        let was_sent = !result.as_ref().is_err_and(never_sent);
        joined(was_sent);
        left(was_sent && result.is_err());
        let (leader, revision) =
            self.decided(&what, vec![Read(LOCK_SLOT), Write(LOCK_SLOT)], call_ns, result)?;
        let token = leader.filter(|_| campaign).map(|it| it.rev);
        self.delivered(&what, vec![Read(LOCK_SLOT)], revision);
        let what = self.describe(&what);
        Ok(Tenure { what, token, revision, return_ns: self.now_ns(), ..Tenure::default() })
    }

    pub(super) async fn take_turn(
        &mut self,
        campaign: bool,
        hold_ms: u16,
        revoke_ms: Option<u16>,
    ) -> Result<(), Status> {
        let (name, lease, mut root) =
            (self.lock_name(), self.grant(self.serial(), 3).await?, self.root());
        let revocation = async {
            root.client.pause(u64::from(revoke_ms?) * MILLISECOND).await;
            root.move_on();
            root.revoke(lease).await.ok()?
        };
        let (acquired, lease_ended) = join(self.acquire(&name, lease, campaign), revocation).await;
        let result = async {
            let (tenure, key) = (Tenure { lease_ended, ..acquired? }, key_of(&name, lease));
            let (from_ns, text) = (tenure.return_ns, format!("{} holds {key}", tenure.what));
            let held = self.hold(tenure, &key, hold_ms).await;
            self.annotate(Topic::Lock, from_ns, text);
            self.release(&key, lease, held?, campaign).await
        }
        .await;
        if lease_ended.is_none() {
            root.revoke(lease).await.ok();
        }
        result
    }

    /// Writes through two members, in transactions that succeed only while `key` exists. Returns its create revision.
    async fn hold(&mut self, tenure: Tenure, key: &Blob, hold_ms: u16) -> Result<i64, Status> {
        let (recorder, known) = (self.run.recorder.clone(), tenure.token);
        let index = recorder.access(|it| {
            it.tenures.push(tenure);
            it.tenures.len() - 1
        });
        // The read also shows the checker when the key was put.
        let token = known.or(self.get(key).await?.map(|it| it.create_revision));
        recorder.access(|it| it.tenures.get_mut(index).map(|it| it.token = token));
        let token = token.ok_or_else(|| Status::aborted("the lease has ended"))?;
        for pause_ms in [0, hold_ms] {
            self.run.sleep_until(self.after(pause_ms)).await;
            self.move_on();
            let (call_ns, put) = (self.now_ns(), RequestOp::Put(self.put("!L/guarded", 0)));
            if let Response::Txn(done) =
                self.send(Request::Txn(if_created(key, token, put))).await?
                && done.succeeded
            {
                let write =
                    FencedWrite { call_ns, revision: done.header.unwrap_or_default().revision };
                recorder.access(|it| it.tenures.get_mut(index).map(|it| it.writes.push(write)));
            }
        }
        Ok(token)
    }

    async fn release(
        &mut self,
        key: &Blob,
        lease: i64,
        rev: i64,
        campaign: bool,
    ) -> Result<(), Status> {
        if !campaign {
            self.implied(leave(key, None))(true);
            return self.call(UnlockRequest { key: key.to_vec().into() }).await.map(drop);
        }
        // Half of the calls omit the name and the lease, if the server allows that.
        let mut leader = LeaderKey { key: key.to_vec().into(), rev, ..Default::default() };
        if rev % 2 == 0 || !self.run.capabilities().accepts_bare_leader_key {
            (leader.name, leader.lease) = (self.lock_name().into(), lease);
        }
        let put = RequestOp::Put(PutRequest {
            value: "new".into(),
            key: key.clone(),
            ..self.put("", lease)
        });
        self.implied(Request::Txn(if_created(key, rev, put)))(true);
        self.call(ProclaimRequest { leader: Some(leader.clone()), value: "new".into() }).await?;
        if let Some(stored) = self.get(key).await? {
            let what = self.describe("Proclaim");
            let reason = format!("a leader's key lost its lease: {key} after {what}");
            self.run.verify(checks::LOCK_KEEPS_LEASE, [], stored.lease == lease, reason);
        }
        self.implied(leave(key, Some(rev)))(true);
        self.call(ResignRequest { leader: Some(leader) }).await.map(drop)
    }

    /// Queues behind a key that stays, gives up, and checks that the waiter's key goes long before its lease ends.
    pub(super) async fn give_up(&mut self, campaign: bool, retries: bool) -> Result<(), Status> {
        let (mut root, began_ns) = (self.root(), self.now_ns());
        let elections = self.run.observer.leader_changes();
        let lease = root.grant(self.serial(), 8).await?;
        let name = format!("!L/taken{lease:x}");
        let key = key_of(&name, lease);
        let result = async {
            root.send(Request::Put(root.put(&format!("{name}/holder"), lease))).await?;
            let retry = async {
                self.client.pause(50 * MILLISECOND).await;
                self.acquire(&name, lease, campaign).await
            };
            // A process whose call may be dropped makes no further call.
            let mut reader = self.root();
            let read = async {
                self.client.pause(200 * MILLISECOND).await;
                reader.get(&key).await
            };
            let queued = tokio::select! {
                biased;
                ended = self.acquire(&name, lease, campaign) => return ended.map(drop),
                ended = retry, if retries => return ended.map(drop),
                queued = read => queued?,
            };
            let (left_ns, limit_ms) = (self.now_ns(), self.patience_ns() / MILLISECOND);
            while queued.as_ref().is_some_and(|it| it.version > i64::from(retries)) {
                self.client.pause(200 * MILLISECOND).await;
                let waited_ms = (self.now_ns() - left_ns) / MILLISECOND;
                let is_gone = root.get(&key).await?.is_none();
                let has_new_leader = self.run.observer.leader_changes() != elections;
                if has_new_leader || !self.is_undisturbed(self.member, began_ns) {
                    break;
                }
                let (what, is_late) = (self.describe("the wait"), waited_ms > limit_ms);
                let reason = format!(
                    "a waiter that gave up is still queued: {key} exists {waited_ms} ms \
                     after {what} was cancelled"
                );
                self.run.verify(checks::LOCK_WAITER_LEAVES, [], is_gone || !is_late, reason);
                if is_gone || is_late {
                    break;
                }
            }
            Ok(())
        }
        .await;
        root.revoke(lease).await.ok();
        result
    }

    /// Observes the election, and asks another member for the leader after each change.
    pub(super) async fn observe(&mut self, ms: u16) -> Result<(), Status> {
        let (recorder, call_ns, until_ns) =
            (self.run.recorder.clone(), self.now_ns(), self.after(ms));
        let request = LeaderRequest { name: self.lock_name().into() };
        let (what, needs) = (format!("Observe {}", self.lock_name()), || vec![Read(LOCK_SLOT)]);
        self.deadline_ns = self.deadline_ns.max(u64::from(ms) * MILLISECOND);
        let opened = self.call(Observe(request.clone())).await;
        // etcd ends a denied stream with OK, so only a message proves that it was allowed.
        let mut is_undecided = opened.is_ok()
            && crate::excuse::deviation(
                self.run.model(),
                &mettle_excuses::table::SILENT_DENIAL,
                "Observe stream without a message",
            );
        let opened =
            if is_undecided { opened } else { self.decided(&what, needs(), call_ns, opened) };
        let mut responses = opened?;
        let index = recorder.access(|it| {
            it.observed.push(Vec::new());
            it.observed.len() - 1
        });
        while self.now_ns() < until_ns {
            let next =
                self.client.first(&mut responses, until_ns.saturating_sub(self.now_ns())).await?;
            if std::mem::take(&mut is_undecided) {
                self.decided(&what, needs(), call_ns, Ok(()))?;
            }
            let (kv, call_ns) = (next.kv.unwrap_or_default(), self.now_ns());
            recorder.access(|it| it.observed.get_mut(index).map(|it| it.push(kv.create_revision)));
            self.delivered(&what, needs(), kv.mod_revision);
            let mut root = self.root();
            root.move_on();
            if let Ok(response) = root.call(request.clone()).await {
                let token = response.kv.unwrap_or_default().create_revision;
                recorder.access(|it| it.leaders.push((call_ns, token)));
            }
        }
        Ok(())
    }
}
