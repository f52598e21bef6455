//! A contest: one client plays all contenders for a few names, and compares every result with an exact model.
//!
//! After each move it reads the keys, and awaits the responses that have become due. A call of unknown outcome ends
//! the contest, and the next has new names. The contenders in `contenders` cover calls that race with each other.

mod calls;
mod queue;
mod waiters;

use std::collections::BTreeMap;

use mettle_checker::history::{LeaseTimeToLiveRequest, Request, Response};
use mettle_checker::model::Span;
use mettle_scenarios::{checks, time::SECOND};
use tonic::Status;

use super::actor::Actor;
use crate::client::Credentials;
use crate::generator::access::contest::Move;
use crate::generator::build;
use crate::show::Show;
use queue::Keys;

/// The second name queues within the first. The keys of the others lie right after and right before that queue.
const NAMES: [&str; 4] = ["a", "a/b", "a0", "a."];
/// The TTL of the leases (s). They are never renewed, so a contest ends after half of it.
const TTL: u64 = 8;
const NO_LEASE: &str = "etcdserver: requested lease not found";

pub(super) struct Contest {
    /// Calls the Lock and Election services.
    actor: Actor,
    prefix: String,
    began_ns: u64,
    /// The id of each lease that has been granted, and whether it still exists.
    leases: BTreeMap<u8, (i64, bool)>,
    /// The keys after the last move, and the revision at which they were read.
    keys: Keys,
    revision: i64,
    waiters: Vec<waiters::Waiter>,
    observer: Option<waiters::Observer>,
}

pub(super) async fn perform(slot: &mut Option<Contest>, actor: &Actor, step: Move) {
    let mut caller = actor.root();
    // Every change to the policy would end the access of a signed token.
    if actor.run.spec.limits.signed_tokens == 0
        && actor.run.recorder.accounts().app.login().token.is_some()
    {
        caller.client = actor.client.beside();
        caller.client.set_credentials(Credentials::App);
    }
    caller.avoid_faults();
    if let Some(old) = slot.take_if(|it| actor.now_ns() > it.began_ns + TTL * SECOND / 2) {
        old.end().await;
    }
    let mut contest = match slot.take() {
        Some(contest) => Contest { actor: caller, ..contest },
        None => Contest {
            actor: caller,
            prefix: format!("!L/q{:x}/", actor.serial()),
            began_ns: actor.now_ns(),
            leases: BTreeMap::new(),
            keys: Keys::default(),
            revision: 0,
            waiters: Vec::new(),
            observer: None,
        },
    };
    match Box::pin(contest.play(step)).await {
        Ok(()) => *slot = Some(contest),
        Err(status) => {
            if crate::client::accounts::is_stale_token(status.message()) {
                actor.run.recorder.accounts().app.renew();
            }
            actor
                .run
                .model()
                .not_checked("a contest for locks after a call of unknown outcome".to_owned());
            contest.end().await;
        }
    }
}

/// Separates the results that the keys determine from the errors that only a fault explains.
fn definite<T>(result: Result<T, Status>) -> Result<Result<T, String>, Status> {
    let texts =
        ["mutex: ", "election: ", "provided", "key not found", NO_LEASE, "permission denied"];
    match result {
        Err(status) if !texts.iter().any(|it| status.message().contains(it)) => Err(status),
        result => Ok(result.map_err(|it| it.message().to_owned())),
    }
}

impl Contest {
    async fn play(&mut self, step: Move) -> Result<(), Status> {
        let before = self.revision;
        match step {
            Move::Join { name, lease, campaign } => self.join(name, lease, campaign).await,
            Move::Vanish { ms, campaign } => self.vanish(ms, campaign).await,
            Move::Cancel(waiter) => self.cancel(waiter).await,
            Move::Unlock(key) => self.release(key, None).await,
            Move::Resign { key, revision } => self.release(key, Some(revision)).await,
            Move::Proclaim { key, revision, lease } => self.proclaim(key, revision, lease).await,
            Move::Revoke { lease, again } => self.revoke(lease, again).await,
            Move::Leader(name) => self.leader(name).await,
            Move::Observe(name) => self.observe(name).await,
            Move::Incomplete(number) => self.incomplete(number).await,
        }?;
        self.settle_waiters(before).await?;
        self.settle_observer().await
    }

    pub(super) async fn end(mut self) {
        self.waiters.drain(..).for_each(|it| (it.left)(true));
        self.actor.avoid_faults();
        for id in self.live_leases() {
            if self.actor.root().revoke(id).await.is_err() {
                return;
            }
        }
    }

    fn name(&self, number: u8) -> String {
        format!("{}{}", self.prefix, NAMES[usize::from(number) % NAMES.len()])
    }

    fn live_leases(&self) -> Vec<i64> {
        self.leases.values().filter(|it| it.1).map(|it| it.0).collect()
    }

    /// Returns a lease's id and whether it exists. Its first use grants it.
    async fn lease(&mut self, number: u8) -> Result<(i64, bool), Status> {
        if !self.leases.contains_key(&number) {
            self.grant(number, self.actor.serial() * if number == 2 { -1 } else { 1 }).await?;
        }
        Ok(self.leases[&number])
    }

    async fn grant(&mut self, number: u8, id: i64) -> Result<(), Status> {
        self.actor.root().grant(id, TTL as i64).await?;
        self.leases.insert(number, (id, true));
        Ok(())
    }

    async fn revoke(&mut self, number: u8, again: bool) -> Result<(), Status> {
        let Some(&(id, exists)) = self.leases.get(&number) else { return Ok(()) };
        if exists {
            self.leases.insert(number, (id, false));
            self.actor.root().revoke(id).await?;
        }
        if again {
            self.grant(number, id).await?;
        }
        self.expect("a revocation", &self.keys.without(|it| it.lease == id)).await
    }

    async fn read(&self) -> Result<(Keys, i64), Status> {
        let all =
            Span { key: self.prefix.clone().into(), range_end: format!("{}~", self.prefix).into() };
        let Response::Range(found) =
            self.actor.root().send(Request::Range(build::range(all))).await?
        else {
            unreachable!("a range request has a range response")
        };
        let keys = found.kvs.into_iter().map(|it| (it.key.clone(), it)).collect();
        Ok((Keys(keys), found.header.unwrap_or_default().revision))
    }

    async fn expect(&mut self, what: &str, expected: &Keys) -> Result<(), Status> {
        let read = self.read().await?;
        self.adopt(what, expected, read).await
    }

    /// Compares the keys that were read after a move with the model's.
    async fn adopt(
        &mut self,
        what: &str,
        expected: &Keys,
        (actual, revision): (Keys, i64),
    ) -> Result<(), Status> {
        let differences = expected.differences(&actual);
        if let Some(&key) = differences.first() {
            self.rule_out_expiry().await?;
            self.rule_out_lost_waiters(&differences).await?;
            let (what, [is, expected]) =
                (self.actor.describe(what), [&actual, expected].map(|it| it.0.get(key)));
            let reason = format!(
                "a contender's key is wrong: after {what}, {key} is {}; expected {}",
                is.show(),
                expected.show()
            );
            return Err(self.fail(checks::LOCK_KEYS, reason));
        }
        self.actor.run.count_case(checks::LOCK_KEYS);
        (self.keys, self.revision) = (actual, revision);
        Ok(())
    }

    /// Fails unless all leases still exist. A slow move or a fast clock can end one.
    async fn rule_out_expiry(&self) -> Result<(), Status> {
        for id in self.live_leases() {
            let request = Request::LeaseTimeToLive(LeaseTimeToLiveRequest { id, keys: false });
            if !matches!(self.actor.root().send(request).await?, Response::LeaseTimeToLive(it) if it.ttl > 0)
            {
                return Err(Status::aborted("a lease has expired"));
            }
        }
        Ok(())
    }

    /// Compares a response with the model's. A difference counts only if nothing else has changed the keys.
    async fn compare<T: Show + PartialEq>(
        &mut self,
        what: &str,
        actual: T,
        expected: T,
    ) -> Result<(), Status> {
        if actual == expected {
            self.actor.run.count_case(checks::LOCK_RESPONSE);
            return Ok(());
        }
        self.expect("a read", &self.keys.clone()).await?;
        self.rule_out_expiry().await?;
        let reason = format!("{what} returned {}; expected {}", actual.show(), expected.show());
        Err(self.fail(checks::LOCK_RESPONSE, reason))
    }

    /// Checks that the revision in a response's header is at least `least`.
    async fn compare_revision(
        &mut self,
        what: &str,
        actual: i64,
        least: i64,
    ) -> Result<(), Status> {
        self.compare(&format!("the header of {what}"), actual, actual.max(least)).await
    }

    fn fail(&self, check: &'static str, reason: String) -> Status {
        self.actor.run.verify(check, [self.actor.member], false, reason);
        Status::aborted("the model no longer applies")
    }
}
