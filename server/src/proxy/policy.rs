//! Finds out, once for all cached watchers, whether the cluster's authentication policy has changed.
//!
//! A policy change produces no event. So a stream holds its events back until the policy has been read after they arrived.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use mettle_api::etcdserverpb::AuthStatusRequest;
use mettle_api::etcdserverpb::auth_client::AuthClient;
use mettle_client::{Consistency, KeyRange};
use mettle_core::platform::timeout;
use tonic::{Code, Status};

use super::caller::Caller;
use super::permission::{check, is_denial};
use super::state::{Policy, State};

/// Interval between reads while no events arrive, so that idle watchers are cancelled too.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

/// Minimum pause between reads, which limits their cost to the cluster.
const PAUSE: Duration = Duration::from_millis(2);

const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Time for which a cluster that withholds its auth revision is not asked again.
const WITHHELD_FOR: Duration = Duration::from_secs(10);

/// Publishes the policy for as long as the proxy runs.
pub(super) async fn follow(state: &Arc<State>) {
    let (anonymous, clock) = (Caller::anonymous(state), &*state.clock);
    let mut withheld_until = clock.now();
    loop {
        let is_idle = timeout(clock, IDLE_INTERVAL, state.wants_policy.notified()).await.is_err();
        let (position, (confirmed, last)) = (state.cache.position(), *state.policy.borrow());
        let is_needed = if is_idle {
            state.counters.watchers.load(Ordering::Relaxed) > 0
        } else {
            confirmed < position
        };
        if !is_needed {
            continue;
        }
        let read = async {
            // etcd writes `AuthStatus` to its log, so a cluster without authentication gets a read instead.
            if !matches!(last, Policy::Revision(_)) {
                let key = KeyRange::key(state.cache.range().key.clone());
                match check(Arc::clone(&anonymous), key, Consistency::Linearizable).await {
                    Err(status) if is_denial(&status) => {}
                    checked => return checked.map(|_| Policy::Disabled),
                }
            }
            if clock.now() < withheld_until {
                return Ok(Policy::Unknown);
            }
            let policy = auth_status(state).await?;
            if policy == Policy::Unknown {
                withheld_until = clock.now() + WITHHELD_FOR;
            }
            Ok(policy)
        };
        if let Ok(policy) = Box::pin(read).await {
            state.policy.send_if_modified(|it| std::mem::replace(it, (position, policy)) != *it);
            if policy != last {
                state.policy_changed.send_replace(());
            }
            clock.sleep(PAUSE).await;
        } else {
            clock.sleep(RETRY_DELAY).await;
            state.wants_policy.notify_one();
        }
    }
}

/// Reads the auth revision as the cache user. etcd 3.4 lacks the call, and 3.5 allows it only to the root role.
async fn auth_status(state: &State) -> Result<Policy, Status> {
    // The second attempt has a new token.
    for _ in 0..2 {
        let read = async {
            let endpoint = state.client.endpoint().await?;
            let response =
                AuthClient::new(endpoint.clone()).auth_status(AuthStatusRequest {}).await;
            if let Err(status) = &response {
                state.client.report(&endpoint, status).await;
            }
            response.map(tonic::Response::into_inner)
        };
        match state.timed(read).await {
            Ok(status) if status.enabled => return Ok(Policy::Revision(status.auth_revision)),
            Ok(_) => return Ok(Policy::Disabled),
            Err(status) if status.code() == Code::Unavailable => return Err(status),
            Err(_) => {}
        }
    }
    Ok(Policy::Unknown)
}
