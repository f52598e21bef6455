//! Keeps a data member that has lost its store from returning as an arbiter, which would silently drop a copy.
//!
//! A member's published attributes show its kind: an arbiter has no client URLs.

use mettle_core::command::{Attributes, Body, Command};
use mettle_core::config::Config;
use mettle_core::consensus::types::{Entry, NodeId, Payload};
use mettle_core::identity::Identity;
use mettle_core::internal::StoreInternals as _;
use mettle_core::limits::StoreLimits;
use mettle_core::mvcc::{Store, StoreError};
use mettle_core::node::{Fatal, storage::snapshot};
use mettle_core::platform::{Platform, blocking};
use mettle_core::wal::Recovered;

use super::data_dir;

/// Fails if `store` is an arbiter's, but its member last published itself as a data member, in `log` or in the store.
pub(super) fn check(store: &Store, log: &[Entry]) -> Result<(), StoreError> {
    if !store.limits().is_keyless {
        return Ok(());
    }
    let own = store.identity().member_id;
    let logged = log.iter().rev().find_map(|entry| published_by(own, entry));
    match logged.or_else(|| store.cluster().published.get(&own).cloned()) {
        Some(attributes) if !attributes.client_urls.is_empty() => Err(StoreError::OfDataMember),
        _ => Ok(()),
    }
}

fn published_by(member: NodeId, entry: &Entry) -> Option<Attributes> {
    let Payload::Command(command) = &entry.payload else { return None };
    Command::id(command).filter(|id| id.member == member)?;
    match Command::decode(command).ok()?.body {
        Body::Publish(attributes) if attributes.member == member => Some(attributes),
        _ => None,
    }
}

/// Removes the empty state file that a failed start with `--arbiter` left behind, so that dropping the flag corrects
/// the mistake. Returns `false` if an arbiter may have used the file.
pub(super) async fn remove_unused_state(
    config: &Config,
    platform: &Platform,
    identity: Identity,
    log: &Recovered,
) -> Result<bool, Fatal> {
    let limits = StoreLimits { is_keyless: true, ..config.limits.store };
    let Ok(store) = snapshot::open_state(platform, identity, limits).await else {
        return Ok(false);
    };
    let could_start =
        !log.is_fresh() && log.snapshot.index == 0 && check(&store, &log.entries).is_ok();
    let is_unused = store.applied().index == 0 && !could_start;
    blocking(&platform.disk, move || drop(store)).await;
    if is_unused {
        data_dir::remove_state(&platform.disk).await?;
    }
    Ok(is_unused)
}
