//! Directed test: keys are attached to a lease while a follower is frozen. The follower must not list stale keys.
//!
//! It gets a `LeaseTimeToLive` request before it can have applied the puts, so it must not respond from its local
//! state.

use super::prelude::*;
use crate::generator::LONGEST_TTL;

/// Number of times that the follower is frozen.
const FREEZES: u32 = 5;

/// Puts that the follower misses per freeze. It applies them only after it has received the request.
const MISSED: u32 = 3;

/// Time for the request to reach the frozen follower before it resumes.
const REQUEST_DELAY: Duration = Duration::from_millis(6);

pub(crate) async fn run(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    let run = test.run;
    test.require_spare_voter()?;
    let (leader, follower) = test.leader_and_successor()?;
    let away = test.vary_role(follower, test.members())?;
    let id = test.grant(client, leader, LONGEST_TTL).await?;
    for time in 0..FREEZES {
        let from_ns = run.now_ns();
        run.cluster.pause(away, test.fault);
        let mut last = None;
        for number in 0..MISSED {
            let key = Blob::from(format!("converge.away.{time}.{number}"));
            let value = Blob::from(format!("away.{id:x}.{time}.{number}"));
            let put = PutRequest { lease: id, ..build::put(key.clone(), value) };
            let called = client.call(leader, Request::Put(put), test.call_ns()).await;
            last = called.error().is_none().then_some(key);
        }
        let query = time_to_live(id, true);
        let resumes = test.resume_after(REQUEST_DELAY, away);
        let (called, ()) = join(client.call(away, query, test.call_ns()), resumes).await;
        run.exempt_since(&[away], from_ns);
        let Some(Response::LeaseTimeToLive(listed)) = called.response() else { continue };
        let Some(key) = last.filter(|_| listed.ttl > 0) else { continue };
        run.count_case(checks::LEASE_KEYS);
        if !listed.keys.contains(&key) {
            let reason = format!(
                "LeaseTimeToLive at {away} omitted {key} from lease {id:x}, although its put was \
                 acknowledged before the request"
            );
            run.violate(checks::LEASE_KEYS, [away], reason);
            return Ok(());
        }
    }
    Ok(())
}
