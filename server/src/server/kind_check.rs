//! Reads what kind of member has used a data directory. An arbiter publishes no client URLs.

use mettle_core::command::{Attributes, Body, Command};
use mettle_core::config::Config;
use mettle_core::consensus::types::{Entry, NodeId, Payload};
use mettle_core::identity::Identity;
use mettle_core::limits::StoreLimits;
use mettle_core::mvcc::Store;
use mettle_core::node::storage::snapshot;
use mettle_core::platform::{Platform, blocking};

use super::startup::{Contents, Misfit};

/// Returns whether `store` is an arbiter's, but its member last published itself as a data member, in `log` or in the
/// store.
pub(super) fn was_data_member(store: &Store, log: &[Entry]) -> bool {
    if !store.limits().is_keyless {
        return false;
    }
    let own = store.identity().member_id;
    let logged = log.iter().rev().find_map(|entry| published_by(own, entry));
    let published = logged.or_else(|| store.cluster().published.get(&own).cloned());
    published.is_some_and(|attributes| !attributes.client_urls.is_empty())
}

fn published_by(member: NodeId, entry: &Entry) -> Option<Attributes> {
    let Payload::Command(command) = &entry.payload else { return None };
    Command::id(command).filter(|id| id.member == member)?;
    match Command::decode(command).ok()?.body {
        Body::Publish(attributes) if attributes.member == member => Some(attributes),
        _ => None,
    }
}

/// Adds to `contents` what a data member can learn of an arbiter's store.
pub(super) async fn examine_arbiter_store(
    config: &Config,
    platform: &Platform,
    identity: Identity,
    log: &[Entry],
    contents: &mut Contents,
) {
    let limits = StoreLimits { is_keyless: true, ..config.limits.store };
    let store = snapshot::open_state(platform, identity, limits).await.ok();
    let is_empty = store.as_ref().is_some_and(|store| store.applied().index == 0);
    contents.misfit = Some(Misfit::ArbiterStore { is_empty });
    contents.was_data_member = store.as_ref().is_some_and(|store| was_data_member(store, log));
    blocking(&platform.disk, move || drop(store)).await;
}
