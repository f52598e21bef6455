//! Finds members that hang or are cut off. A stream has no deadline, so it would wait on such a member indefinitely.

use std::convert::Infallible;
use std::time::Duration;

use futures_util::future::join_all;
use mettle_platform::timeout;

use crate::error::is_transient;
use crate::kv::{kv, revision_request};
use crate::{Bytes, Client, Endpoint};

impl Client {
    /// Probes all endpoints until the future is dropped, by counting `key`. If one fails twice while another serves, its
    /// calls and streams end with `Unavailable`. That takes about [`request_timeout`](crate::Options::request_timeout).
    pub async fn monitor_endpoints(&self, key: Bytes) -> Infallible {
        let (interval, key) = (self.options.request_timeout / 5, &key);
        loop {
            self.clock.sleep(interval).await;
            let all = self.endpoints.all();
            if all.len() == 1 {
                continue;
            }
            let serving = join_all(all.iter().map(|it| self.serves(it, key, 2 * interval))).await;
            if !serving.contains(&true) {
                continue;
            }
            let mut suspects = Vec::new();
            for (endpoint, serves) in all.iter().zip(serving) {
                suspects.extend((!serves).then_some(async move {
                    // Time to learn of a new leader, or to finish the calls in flight during a shutdown.
                    self.clock.sleep(interval / 2).await;
                    if !self.serves(endpoint, key, interval).await {
                        self.endpoints.abandon(endpoint);
                    }
                }));
            }
            join_all(suspects).await;
        }
    }

    /// Returns whether the member completes or denies a linearizable read within `limit`.
    async fn serves(&self, endpoint: &Endpoint, key: &Bytes, limit: Duration) -> bool {
        let mut endpoint = endpoint.clone();
        (endpoint.needs_leader, endpoint.token) = (true, self.last_token());
        let read = Box::pin(async { kv(endpoint).range(revision_request(key.clone())).await });
        timeout(&*self.clock, limit, read)
            .await
            .is_ok_and(|read| !read.is_err_and(|it| is_transient(&it)))
    }
}
