//! How founders meet at a service: each registers, and the first so many are the cluster.
//!
//! etcd watches the service. Here a member asks again and again, so a broken connection needs no way of its own.
//!
//! # Source
//! etcd `server/etcdserver/api/v3discovery` and `v2discovery`, `joinCluster`.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::time::Duration;

use crate::config::peer_addr;
use crate::platform::Clock;

/// The first pause between two rounds of questions. Each later pause is twice as long.
const PAUSE: Duration = Duration::from_millis(100);
/// The longest pause while founders are missing.
const WAITING_PAUSE_MAX: Duration = Duration::from_secs(2);
/// The longest pause while the service fails.
const FAILING_PAUSE_MAX: Duration = Duration::from_secs(15);
/// So many failures in a row end the start, after a quarter of an hour or more.
const FAILURES_MAX: u32 = 70;

/// What a member has registered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    /// The id of the member, in hex.
    pub(super) id: String,
    /// `NAME=URL`, once for each peer URL, with commas between.
    pub(super) text: String,
}

impl Entry {
    /// The entry of this member, whose URLs are sorted.
    pub(super) fn own(id: u64, name: &str, urls: &[String]) -> Entry {
        let pairs: Vec<String> = urls.iter().map(|url| format!("{name}={url}")).collect();
        Entry { id: format!("{id:x}"), text: pairs.join(",") }
    }

    fn name(&self) -> Option<&str> {
        Some(self.text.split_once('=')?.0)
    }

    /// Whether `--initial-cluster` would take the text as one member.
    fn is_sound(&self) -> bool {
        let is_sound = |(name, url)| Some(name) == self.name() && peer_addr(url).is_ok();
        self.text.split(',').all(|pair| pair.split_once('=').is_some_and(is_sound))
    }
}

/// Why a question has no answer, as a sentence for a person.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Failure {
    /// A later question may be answered.
    Passing(String),
    /// Somebody has to act.
    Lasting(String),
}

/// A discovery service, for one cluster.
pub(super) trait Registry {
    /// The key that holds the number of founders.
    fn size_key(&self) -> String;
    /// The value of that key.
    async fn size(&mut self) -> Result<Option<String>, Failure>;
    /// Who has registered, the earliest first.
    async fn entries(&mut self) -> Result<Vec<Entry>, Failure>;
    /// Registers a member. A member that has registered before keeps its place.
    async fn register(&mut self, own: &Entry) -> Result<(), Failure>;
}

/// What a member does after a look at the service.
#[derive(Debug, PartialEq, Eq)]
enum Step {
    Register,
    Wait { found: usize, size: usize },
    Begin(String),
}

/// Registers this member, and waits for the other founders. Answers all founders as `NAME=URL,…`.
pub(super) async fn meet(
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
                    tracing::info!(found, size, "waiting for the other founders to register");
                    waits = 0;
                }
                (waits, failures) = (waits + 1, 0);
                pause(waits, WAITING_PAUSE_MAX)
            }
            Err(Failure::Lasting(why)) => return Err(why),
            Err(Failure::Passing(why)) => {
                failures += 1;
                if failures == FAILURES_MAX {
                    let remedy = "check its address and that it runs, and start again";
                    return Err(format!("the service failed {failures} times ({why}): {remedy}"));
                }
                tracing::warn!(why, failures, "the discovery service is asked again");
                pause(failures, FAILING_PAUSE_MAX)
            }
        };
        clock.sleep(pause).await;
    }
}

/// The pause after so many rounds, counted from 1.
fn pause(rounds: u32, longest: Duration) -> Duration {
    PAUSE.saturating_mul(2_u32.saturating_pow(rounds - 1)).min(longest)
}

async fn round(
    registry: &mut impl Registry,
    own: &Entry,
    has_registered: &mut bool,
) -> Result<Step, Failure> {
    let key = registry.size_key();
    let lasting =
        |what| Failure::Lasting(format!("{key} {what}: put the number of founders there"));
    let size = registry.size().await?.ok_or_else(|| lasting("is not found".to_owned()))?;
    let count = size.parse().ok().filter(|count| *count > 0);
    let size = count.ok_or_else(|| lasting(format!("holds {size:?}")))?;
    let entries = registry.entries().await?;
    let step = judge(&entries, size, own, *has_registered).map_err(Failure::Lasting)?;
    if step == Step::Register {
        registry.register(own).await?;
        *has_registered = true;
    }
    Ok(step)
}

/// All founders come to the same list, since the order of the entries never changes.
fn judge(
    entries: &[Entry],
    size: usize,
    own: &Entry,
    has_registered: bool,
) -> Result<Step, String> {
    // As in etcd, a value without `=` is no member.
    let founders: Vec<_> =
        entries.iter().filter(|entry| entry.name().is_some()).take(size).collect();
    let list = founders.iter().map(|entry| entry.text.as_str()).collect::<Vec<_>>().join(",");
    let listed = founders.iter().find(|entry| entry.id == own.id);
    if listed.is_none() && founders.len() == size {
        return Err(format!(
            "the cluster is full ({list}): add this member with `etcdctl member add`, and start it with the \
             flags that the command prints, without those of discovery"
        ));
    }
    let mut names = BTreeSet::from([own.name()]);
    for other in founders.iter().filter(|entry| entry.id != own.id) {
        if !names.insert(other.name()) {
            let (name, Entry { id, text }) = (other.name().unwrap_or_default(), other);
            return Err(format!(
                "two members have the name {name:?}: give each its own --name; if {text:?} is this member \
                 with earlier flags, remove the key {id} at the service"
            ));
        }
        if !other.is_sound() {
            let Entry { id, text } = other;
            return Err(format!(
                "{id} has registered {text:?}, which is no NAME=URL: remove that key"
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
