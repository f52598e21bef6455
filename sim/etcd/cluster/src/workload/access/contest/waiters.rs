//! The calls of a contest that wait. Each must respond once the keys allow it, and not before.

use mettle_api::etcdserverpb::AuthStatusRequest;
use mettle_api::v3electionpb::{LeaderKey, LeaderRequest, LeaderResponse};
use mettle_checker::history::{Blob, KeyValue, PutRequest, Request};
use mettle_scenarios::checks;
use mettle_scenarios::time::{MILLISECOND, SECOND};
use tokio::sync::oneshot;
use tonic::{Status, Streaming};

use super::queue::{Due, Keys};
use super::{Contest, NO_LEASE, TTL, definite};
use crate::client::Observe;
use crate::workload::access::actor::Actor;
use crate::workload::access::locks::{describe_join, key_of, leave};

/// The leader key and the header's revision. Dropping it cancels the call.
type Pending = oneshot::Receiver<Result<(Option<LeaderKey>, i64), Status>>;

pub(super) struct Waiter {
    actor: Actor,
    name: String,
    campaign: bool,
    call_ns: u64,
    /// Whether it joined without a fault. Otherwise its member may not know that it has.
    is_known: bool,
    /// The key as this call put it.
    own: KeyValue,
    pending: Pending,
    /// Records whether the call may delete its key.
    pub(super) left: Box<dyn FnOnce(bool) + Send + Sync>,
}

pub(super) struct Observer {
    actor: Actor,
    name: String,
    call_ns: u64,
    responses: Streaming<LeaderResponse>,
    last: Option<KeyValue>,
}

/// Returns whether the actor's member has a quorum. Success also shows that the connection is not half-open.
async fn responds(actor: &Actor) -> bool {
    actor.call(AuthStatusRequest {}).await.is_ok()
}

impl Contest {
    /// Starts a call, and returns the put that it stands for.
    fn start(&self, name: &str, lease: i64, campaign: bool) -> (PutRequest, Pending) {
        let (mut actor, (mut reply, pending)) = (self.actor.beside(), oneshot::channel());
        let mut put = PutRequest { key: key_of(name, lease), ..actor.put("", lease) };
        if !campaign {
            put.value = Blob::default();
        }
        let (name, sent) = (name.to_owned(), put.clone());
        actor.deadline_ns = 4 * TTL * SECOND;
        tokio::spawn(async move {
            tokio::select! {
                biased;
                () = reply.closed() => {}
                result = actor.join(&name, &sent, campaign) => drop(reply.send(result)),
            }
        });
        (put, pending)
    }

    /// Reads the keys until they change, `has_ended` holds or the time is up.
    async fn next_change(&self, has_ended: impl Fn() -> bool) -> Result<(Keys, i64), Status> {
        let (until_ns, mut pause_ns) =
            (self.actor.now_ns() + self.actor.patience_ns(), 25 * MILLISECOND);
        loop {
            self.actor.client.pause(pause_ns).await;
            let is_last = has_ended() || self.actor.now_ns() > until_ns;
            let read = self.read().await?;
            if is_last || read.0 != self.keys {
                return Ok(read);
            }
            pause_ns = (2 * pause_ns).min(SECOND / 2);
        }
    }

    pub(super) async fn join(&mut self, name: u8, lease: u8, campaign: bool) -> Result<(), Status> {
        let (name, call_ns, actor) = (self.name(name), self.actor.now_ns(), self.actor.beside());
        if !responds(&actor).await {
            return Ok(());
        }
        let ((lease, exists), what) = (self.lease(lease).await?, describe_join(&name, campaign));
        let (put, mut pending) = self.start(&name, lease, campaign);
        if !exists {
            let result = actor.client.within(actor.deadline_ns, pending).await.and_then(Result::ok);
            let result = definite(result.ok_or_else(|| Status::deadline_exceeded("no response"))?)?;
            return self
                .compare(&actor.describe(&what), result.err().as_deref(), Some(NO_LEASE))
                .await;
        }
        actor.implied(Request::Put(put.clone()))(true);
        let left = Box::new(actor.implied(leave(&put.key, None)));
        let read = self.next_change(|| !pending.is_empty()).await?;
        let own = read.0.0.get(&put.key).filter(|it| it.mod_revision > self.revision).cloned();
        if own.is_none() {
            // Only a definite result shows that the key should be there.
            drop(definite(
                pending.try_recv().map_err(|_| Status::deadline_exceeded("no response"))?,
            )?);
        }
        let own = own.unwrap_or_default();
        self.adopt(&what, &self.keys.with(&put, own.mod_revision), read).await?;
        let is_known = actor.is_calm_since(call_ns);
        self.waiters.push(Waiter { actor, name, campaign, call_ns, is_known, own, pending, left });
        Ok(())
    }

    /// Drops a repeated call of the holder. The history has no delete for it, so the key must stay.
    pub(super) async fn vanish(&mut self, ms: u8, campaign: bool) -> Result<(), Status> {
        let name = self.name(0);
        let Some(holder) = self.keys.leader(&name).filter(|it| it.key == key_of(&name, it.lease))
        else {
            return Ok(());
        };
        let (put, pending) = self.start(&name, holder.lease, campaign);
        self.actor.implied(Request::Put(put.clone()))(true);
        self.actor.client.within((1 + u64::from(ms)) * MILLISECOND, pending).await;
        self.actor.client.pause(100 * MILLISECOND).await;
        let read = self.read().await?;
        let revision = read.0.0.get(&put.key).map_or(0, |it| it.mod_revision);
        if revision == holder.mod_revision {
            return Err(Status::cancelled("the put may still take effect"));
        }
        self.adopt("a dropped call of the holder", &self.keys.with(&put, revision), read).await
    }

    /// Cancels a waiting call. That deletes its key, unless a later call has put it again.
    pub(super) async fn cancel(&mut self, number: u8) -> Result<(), Status> {
        let Some(index) = usize::from(number).checked_rem(self.waiters.len()) else {
            return Ok(());
        };
        let Waiter { actor, call_ns, own, pending, left, .. } = self.waiters.remove(index);
        let expected = self.keys.without(|it| *it == own);
        drop(pending);
        left(expected != self.keys);
        let read = self.next_change(|| expected == self.keys).await?;
        if read.0.0.get(&own.key) == Some(&own) {
            if read.0 != self.keys || !responds(&actor).await || !actor.is_calm_since(call_ns) {
                return Err(Status::aborted("the member may not know of the cancellation"));
            }
            let what = actor.describe("the wait");
            let reason = format!(
                "a waiter that gave up is still queued: {} exists long after {what} was cancelled",
                own.key
            );
            return Err(self.fail(checks::LOCK_WAITER_LEAVES, reason));
        }
        actor.run.count_case(checks::LOCK_WAITER_LEAVES);
        self.adopt("a cancellation", &expected, read).await
    }

    /// Fails if a call that waited on one of `keys` may have broken, which makes its member delete the key.
    pub(super) async fn rule_out_lost_waiters(&mut self, keys: &[&Blob]) -> Result<(), Status> {
        self.actor.client.pause(SECOND / 2).await;
        for waiter in self.waiters.iter_mut().filter(|it| keys.contains(&&it.own.key)) {
            let has_broken = waiter.pending.try_recv().is_ok_and(|it| definite(it).is_err());
            if has_broken || !waiter.actor.is_calm_since(waiter.call_ns) {
                return Err(Status::aborted("a waiter may have left"));
            }
        }
        Ok(())
    }

    /// Checks each waiter after a move that began at revision `before`.
    pub(super) async fn settle_waiters(&mut self, before: i64) -> Result<(), Status> {
        let is_ready = |keys: &Keys, it: &Waiter| {
            !it.pending.is_empty() || keys.due(&it.name, &it.own) != Due::Wait
        };
        while let Some(index) = self.waiters.iter().position(|it| is_ready(&self.keys, it)) {
            let Waiter { actor, name, campaign, call_ns, is_known, own, pending, left } =
                self.waiters.remove(index);
            let what = actor.describe(&describe_join(&name, campaign));
            let result = self.response(&actor, &what, is_known.then_some(call_ns), pending).await?;
            let result = definite(result.map_err(|_| Status::aborted("the call was dropped"))?)?;
            left(false);
            let mut leader = LeaderKey { key: own.key.to_vec().into(), ..LeaderKey::default() };
            if campaign {
                (leader.name, leader.rev, leader.lease) =
                    (name.clone().into(), own.create_revision, own.lease);
            }
            let expected = match self.keys.due(&name, &own) {
                Due::Succeed => Ok(Some(&leader)),
                Due::Fail => Err("mutex: session is expired"),
                Due::Wait => Err("no response while an older key exists"),
            };
            self.compare(
                &what,
                result.as_ref().map(|it| it.0.as_ref()).map_err(String::as_str),
                expected,
            )
            .await?;
            if let Ok((_, revision)) = result {
                self.compare_revision(&what, revision, own.mod_revision.max(before + 1)).await?;
            }
        }
        Ok(())
    }

    /// Awaits a response that is due. `call_ns` is the start of the call, if its member is known to be waiting.
    async fn response<T>(
        &self,
        actor: &Actor,
        what: &str,
        call_ns: Option<u64>,
        next: impl Future<Output = T>,
    ) -> Result<T, Status> {
        let (mut next, late) = (Box::pin(next), || Status::deadline_exceeded("no response"));
        let mut response = actor.client.within(SECOND / 4, &mut next).await;
        if response.is_none() {
            let (call_ns, now_ns) = (call_ns.ok_or_else(late)?, actor.now_ns());
            // The proxy's connection to the member cannot be tested.
            let since_ns = if actor.client.is_indirect() { call_ns } else { now_ns };
            let is_due =
                || actor.is_calm_since(since_ns) && actor.started_ns(actor.member) < call_ns;
            if !is_due() || !responds(actor).await {
                return Err(late());
            }
            response = actor.client.within(actor.patience_ns(), next).await;
            if response.is_none() && self.read().await?.0 == self.keys && is_due() {
                let (ms, revision) = ((actor.now_ns() - now_ns) / MILLISECOND, self.revision);
                let reason = format!(
                    "a waiting call is stuck: {what} has not responded to revision {revision} after {ms} ms"
                );
                return Err(self.fail(checks::LOCK_LIVE, reason));
            }
        }
        response.inspect(|_| actor.run.count_case(checks::LOCK_LIVE)).ok_or_else(late)
    }

    pub(super) async fn observe(&mut self, name: u8) -> Result<(), Status> {
        let (name, call_ns, mut actor) =
            (self.name(name), self.actor.now_ns(), self.actor.beside());
        actor.deadline_ns = 4 * TTL * SECOND;
        let opening = actor.call(Observe(LeaderRequest { name: name.clone().into() }));
        // The gateway may hold the headers back until there is a leader.
        if let Some(Ok(responses)) = actor.client.within(SECOND / 2, opening).await {
            let actor = self.actor.beside();
            self.observer = Some(Observer { actor, name, call_ns, responses, last: None });
        }
        Ok(())
    }

    /// Checks that the observer receives a new leader or value next. It cannot skip one, because each move awaits it.
    pub(super) async fn settle_observer(&mut self) -> Result<(), Status> {
        let Some(mut it) = self.observer.take() else { return Ok(()) };
        if let Some(leader) =
            self.keys.leader(&it.name).filter(|new| Some(*new) != it.last.as_ref()).cloned()
        {
            let what = it.actor.describe(&format!("Observe {}", it.name));
            let next =
                self.response(&it.actor, &what, Some(it.call_ns), it.responses.message()).await;
            let Ok(Ok(Some(next))) = next else { return Ok(()) };
            let (actual, revision) = self.opened(next);
            self.compare(&what, &actual, &leader).await?;
            self.compare_revision(&what, revision, leader.mod_revision).await?;
            it.last = Some(leader);
        }
        self.observer = Some(it);
        Ok(())
    }
}
