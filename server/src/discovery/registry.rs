//! The registration protocol of v2 and v3 discovery: each member registers, and the first `size` form the cluster.
//!
//! etcd watches the service. This implementation polls it, so a broken connection needs no special handling.
//!
//! # Source
//! etcd `server/etcdserver/api/v3discovery` and `v2discovery`, `joinCluster`.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::time::Duration;

use mettle_core::config::peer_addr;
use mettle_core::platform::Clock;

/// The initial delay between polls. It doubles after each poll.
const PAUSE: Duration = Duration::from_millis(100);
/// The maximum delay between polls while waiting for other members to register.
const WAITING_PAUSE_MAX: Duration = Duration::from_secs(2);
/// The maximum retry backoff while the service is failing.
const FAILING_PAUSE_MAX: Duration = Duration::from_secs(15);
/// Startup fails after this many consecutive failures, which takes at least 15 minutes.
const FAILURES_MAX: u32 = 70;

/// A member's registration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    /// The member id, in hex.
    pub(super) id: String,
    /// A comma-separated list with one `NAME=URL` per peer URL.
    pub(super) text: String,
}

impl Entry {
    /// Builds this member's registration. `urls` must be sorted.
    pub(super) fn own(id: u64, name: &str, urls: &[String]) -> Entry {
        let pairs: Vec<String> = urls.iter().map(|url| format!("{name}={url}")).collect();
        Entry { id: format!("{id:x}"), text: pairs.join(",") }
    }

    fn name(&self) -> Option<&str> {
        Some(self.text.split_once('=')?.0)
    }

    /// Returns whether the text is a valid `--initial-cluster` value for exactly one member.
    fn is_valid(&self) -> bool {
        let is_valid = |(name, url)| Some(name) == self.name() && peer_addr(url).is_ok();
        self.text.split(',').all(|pair| pair.split_once('=').is_some_and(is_valid))
    }
}

/// A failed request to the discovery service, with a message for the operator.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum RegistryError {
    /// A transient failure; a retry may succeed.
    Transient(String),
    /// A permanent failure that the operator must fix.
    Permanent(String),
}

/// A client for one cluster's keys at a discovery service.
pub(super) trait Registry {
    /// Returns the key that holds the initial cluster size.
    fn size_key(&self) -> String;
    /// Reads the value of the size key, if it exists.
    async fn size(&mut self) -> Result<Option<String>, RegistryError>;
    /// Reads all registrations, oldest first.
    async fn entries(&mut self) -> Result<Vec<Entry>, RegistryError>;
    /// Registers a member. An existing registration keeps its position in the order.
    async fn register(&mut self, own: &Entry) -> Result<(), RegistryError>;
}

/// The member's next action after polling the service.
#[derive(Debug, PartialEq, Eq)]
enum Step {
    Register,
    Wait { found: usize, size: usize },
    Begin(String),
}

/// Registers this member and waits for the other initial members. Returns all of them as `NAME=URL,…`.
pub(super) async fn register_and_wait(
    mut registry: impl Registry,
    own: &Entry,
    clock: &dyn Clock,
) -> Result<String, String> {
    let (mut has_registered, mut said) = (false, None);
    let (mut waits, mut failures) = (0, 0);
    loop {
        let pause = match round(&mut registry, own, &mut has_registered).await {
            Ok(Step::Begin(founders)) => return Ok(founders),
            Ok(step) => {
                if let Step::Wait { found, size } = step
                    && said.replace(found) != Some(found)
                {
                    tracing::info!(
                        found,
                        size,
                        "waiting for the other initial members to register"
                    );
                    waits = 0;
                }
                (waits, failures) = (waits + 1, 0);
                pause(waits, WAITING_PAUSE_MAX)
            }
            Err(RegistryError::Permanent(why)) => return Err(why),
            Err(RegistryError::Transient(why)) => {
                failures += 1;
                if failures == FAILURES_MAX {
                    let remedy =
                        "check that it is running at that address, then restart this member";
                    return Err(format!("the service failed {failures} times ({why}): {remedy}"));
                }
                tracing::warn!(why, failures, "discovery request failed; retrying");
                pause(failures, FAILING_PAUSE_MAX)
            }
        };
        clock.sleep(pause).await;
    }
}

/// Returns the exponential backoff after `rounds` polls (counted from 1), capped at `longest`.
fn pause(rounds: u32, longest: Duration) -> Duration {
    PAUSE.saturating_mul(2_u32.saturating_pow(rounds - 1)).min(longest)
}

async fn round(
    registry: &mut impl Registry,
    own: &Entry,
    has_registered: &mut bool,
) -> Result<Step, RegistryError> {
    let key = registry.size_key();
    let lasting = |what| {
        RegistryError::Permanent(format!("{key} {what}: set it to the initial cluster size"))
    };
    let size = registry.size().await?.ok_or_else(|| lasting("does not exist".to_owned()))?;
    let count = size.parse().ok().filter(|count| *count > 0);
    let size = count.ok_or_else(|| lasting(format!("has the invalid value {size:?}")))?;
    let entries = registry.entries().await?;
    let step = next_step(&entries, size, own, *has_registered).map_err(RegistryError::Permanent)?;
    if step == Step::Register {
        registry.register(own).await?;
        *has_registered = true;
    }
    Ok(step)
}

/// Decides the next step. All members compute the same member list, because the order of entries never changes.
fn next_step(
    entries: &[Entry],
    size: usize,
    own: &Entry,
    has_registered: bool,
) -> Result<Step, String> {
    // As in etcd, entries without `=` are skipped.
    let founders: Vec<_> =
        entries.iter().filter(|entry| entry.name().is_some()).take(size).collect();
    let list = founders.iter().map(|entry| entry.text.as_str()).collect::<Vec<_>>().join(",");
    let listed = founders.iter().find(|entry| entry.id == own.id);
    if listed.is_none() && founders.len() == size {
        return Err(format!(
            "the cluster is full ({list}): add this member with `etcdctl member add`, and start it with the \
             flags that the command prints and without the discovery flags"
        ));
    }
    let mut names = BTreeSet::from([own.name()]);
    for other in founders.iter().filter(|entry| entry.id != own.id) {
        if !names.insert(other.name()) {
            let (name, Entry { id, text }) = (other.name().unwrap_or_default(), other);
            return Err(format!(
                "two members have the name {name:?}: give each its own --name; if {text:?} is a stale registration \
                 of this member, remove the key {id} from the discovery service"
            ));
        }
        if !other.is_valid() {
            let Entry { id, text } = other;
            return Err(format!(
                "{id} registered {text:?}, which is not a valid NAME=URL: remove that key"
            ));
        }
    }
    match listed {
        Some(entry) if entry.text == own.text && founders.len() == size => Ok(Step::Begin(list)),
        Some(entry) if entry.text == own.text => Ok(Step::Wait { found: founders.len(), size }),
        Some(entry) if has_registered => Err(format!(
            "{} has registered with the peer URLs of this member: give each member its own \
             --initial-advertise-peer-urls",
            entry.text
        )),
        _ => Ok(Step::Register),
    }
}
