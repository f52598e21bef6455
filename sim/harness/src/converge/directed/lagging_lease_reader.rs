//! Keys are attached to a lease while a follower is frozen. The follower gets a `LeaseTimeToLive` request before it can
//! have applied the puts, and must not respond from its own state.

use std::time::Duration;

use futures_util::future::join;
use mettle_checker::history::{Blob, LeaseTimeToLiveRequest, PutRequest, Request, Response};
use mettle_scenarios::checks;
use mettle_scenarios::directed::DirectedTest;

use crate::client::Client;
use crate::converge::{Attempt, Script};
use crate::member::Member;
use crate::stream::{FaultId, Stream};

const FREEZE: FaultId = FaultId(DirectedTest::LaggingLeaseReader.id());

/// A member is away so often.
const TIMES_AWAY: u32 = 5;

/// Puts that a member misses: it takes them up later than it gets the question.
const MISSED: u32 = 3;

/// By then the question waits at the member that stands still.
const ASKED_BEFORE: Duration = Duration::from_millis(6);

pub(super) struct LaggingLeaseReader;

impl Script for LaggingLeaseReader {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        _: &mut Stream,
    ) -> Result<(), String> {
        let run = attempt.run;
        let Some((leader, away)) = attempt.leader_and_follower() else { return Ok(()) };
        if attempt.members().len() <= run.plan.members as usize / 2 + 1 {
            // The quorum needs that follower.
            return Ok(());
        }
        let id = attempt.granted(client, leader).await?;
        for time in 0..TIMES_AWAY {
            let from_ns = run.environment.now_ns();
            run.cluster.pause(away, FREEZE);
            let last = attempt.put_with(client, leader, id, time).await;
            let asked = Request::LeaseTimeToLive(LeaseTimeToLiveRequest { id, keys: true });
            let goes_on = async {
                run.sleep(ASKED_BEFORE).await;
                run.cluster.resume(away, FREEZE);
            };
            let (called, ()) = join(client.call(away, asked, attempt.call_ns()), goes_on).await;
            run.exempt_since(&[away], from_ns);
            let Some(Response::LeaseTimeToLive(told)) = called.response() else { continue };
            let Some(key) = last.filter(|_| told.ttl > 0) else { continue };
            run.looked(checks::LEASE_KEYS);
            if !told.keys.contains(&key) {
                let reason = format!(
                    "{away} does not say that {key:?} hangs on the lease {id:x}, which was acknowledged before"
                );
                run.broken(checks::LEASE_KEYS, reason);
                return Ok(());
            }
        }
        Ok(())
    }
}

impl Attempt<'_> {
    /// Puts keys with a lease; answers the last one, if it is certain.
    async fn put_with(
        &self,
        client: &mut Client,
        at: Member,
        lease: i64,
        time: u32,
    ) -> Option<Blob> {
        let mut last = None;
        for number in 0..MISSED {
            let key = Blob::from(format!("converge.away.{time}.{number}"));
            let value = Blob::from(format!("away.{lease:x}.{time}.{number}"));
            let put = PutRequest { key: key.clone(), value, lease, ..PutRequest::default() };
            let called = client.call(at, Request::Put(put), self.call_ns()).await;
            last = called.error().is_none().then_some(key);
        }
        last
    }
}
