//! Detects that the cluster's history is no longer the one that a cache has followed.
//!
//! A restored cluster can have the same id, term and revision as before, with other contents. Only two things show
//! continuity: a watch that has stayed open, and equal keys at the same revision.

use mettle_platform::transport::Dial;
use tonic::Response;

use super::Shared;
use crate::{Endpoint, Error};

/// Identifies a connection. All its responses come from one process, and so from one history.
#[derive(Clone)]
pub(super) struct Connection(Endpoint, Option<Dial>);

impl Connection {
    pub(super) fn of<T>(endpoint: &Endpoint, response: &Response<T>) -> Connection {
        Connection(endpoint.clone(), response.extensions().get().copied())
    }
}

impl PartialEq for Connection {
    fn eq(&self, other: &Connection) -> bool {
        self.0.is_same_member(&other.0) && self.1 == other.1
    }
}

/// The highest revision that the cache's owner has written. Each probe caps it, in case a restore has undone the write.
#[derive(Default)]
pub(super) struct Written {
    before_probe: i64,
    since_probe: i64,
}

impl Written {
    pub(super) fn get(&self) -> i64 {
        self.before_probe.max(self.since_probe)
    }

    pub(super) fn record(&mut self, revision: i64) {
        self.since_probe = self.since_probe.max(revision);
    }

    pub(super) fn start_probe(&mut self) {
        *self = Written { before_probe: self.get(), since_probe: 0 };
    }

    pub(super) fn finish_probe(&mut self, current: i64) {
        if planted!("written_survives_restore") {
            return;
        }
        self.before_probe = self.before_probe.min(current);
    }
}

/// Compares the cached keys with the cluster's at the cache's revision, one page at a time.
pub(super) async fn verify(cache: &Shared) -> Result<(), Error> {
    if planted!("cache_resumes_unverified") {
        return Ok(());
    }
    let (revision, mut next) = (cache.store().header.revision, Some(cache.range.clone()));
    while let Some(mut range) = next {
        let page = cache.client.page(range.clone(), revision).await?;
        if let Some(rest) = &page.rest {
            range.range_end = rest.key.clone();
        }
        let is_equal = cache.store().range(&range).eq(&page.listing.value);
        if !is_equal {
            return Err(discard(cache));
        }
        next = page.rest;
    }
    // Different events can lead to equal keys.
    cache.update(|store| store.verified_from = revision + 1);
    Ok(())
}

/// Empties a cache of another history. Returns the error that makes it list again.
pub(super) fn discard(cache: &Shared) -> Error {
    tracing::warn!("the cluster was restored or replaced: listing the cached keys again");
    cache.update(|store| {
        store.invalidate(Error::NotLoaded);
        store.restores += 1;
    });
    Error::Compacted
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_caps_only_the_writes_before_it() {
        let mut written = Written::default();
        written.record(90);
        written.start_probe();
        written.record(6);
        assert_eq!(written.get(), 90);
        written.finish_probe(5);
        assert_eq!(written.get(), 6);
    }
}
