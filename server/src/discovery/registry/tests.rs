//! Tests of the registration protocol and its retries.

use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::{Instant, SystemTime};

use mettle_core::platform::{Sleep, real};

use super::*;

fn entry(id: u64, name: &str) -> Entry {
    Entry::own(id, name, &[format!("http://h{id}:1")])
}

#[test]
fn the_earliest_entries_are_the_cluster() {
    let noise = Entry { id: "x".to_owned(), text: "noise".to_owned() };
    let all = [entry(9, "c"), noise, entry(1, "a"), entry(5, "b")];
    let step = |known: usize, own: usize| next_step(&all[..known], 2, &all[own], false);
    assert_eq!(step(2, 2), Ok(Step::Register));
    assert_eq!(step(2, 0), Ok(Step::Wait { found: 1, size: 2 }));
    assert_eq!(step(4, 2), Ok(Step::Begin("c=http://h9:1,a=http://h1:1".to_owned())));
    for known in [3, 4] {
        assert!(step(known, 3).unwrap_err().starts_with("the cluster is full"));
    }
}

#[test]
fn names_and_urls_belong_to_one_member() {
    let refused = |all: &[Entry]| next_step(all, 3, &entry(1, "a"), true).unwrap_err();
    assert!(refused(&[entry(2, "a")]).contains("the name \"a\""));
    assert!(refused(&[entry(2, "b"), entry(3, "b"), entry(1, "a")]).contains("the name \"b\""));
    assert!(refused(&[entry(1, "b")]).contains("with the peer URLs of this member"));
    for text in ["b=h:1", "b=http://h:1,c=http://h:2"] {
        let entry = Entry { id: "2".to_owned(), text: text.to_owned() };
        assert!(refused(&[entry]).ends_with("remove that key"), "{text}");
    }
    // A restarted member may re-register under a different name.
    assert_eq!(next_step(&[entry(1, "b")], 3, &entry(1, "a"), false), Ok(Step::Register));
}

/// A clock that records each sleep and returns immediately.
struct RecordingClock(Arc<dyn Clock>, Instant, Mutex<Vec<Duration>>);

impl Clock for RecordingClock {
    fn now(&self) -> Instant {
        self.1
    }

    fn wall(&self) -> SystemTime {
        self.0.wall()
    }

    fn sleep_until(&self, deadline: Instant) -> Pin<Box<dyn Sleep>> {
        self.2.lock().unwrap().push(deadline - self.1);
        self.0.sleep_until(self.1)
    }
}

struct FailingRegistry;

impl Registry for FailingRegistry {
    fn size_key(&self) -> String {
        String::new()
    }

    async fn size(&mut self) -> Result<Option<String>, RegistryError> {
        Err(RegistryError::Transient("refused".to_owned()))
    }

    async fn entries(&mut self) -> Result<Vec<Entry>, RegistryError> {
        unreachable!("reading the size always fails first")
    }

    async fn register(&mut self, _: &Entry) -> Result<(), RegistryError> {
        unreachable!("reading the size always fails first")
    }
}

#[tokio::test]
async fn a_failing_service_is_retried_with_backoff_and_then_abandoned() {
    let real = real::platform(&std::env::temp_dir()).unwrap().clock;
    let clock = RecordingClock(real.clone(), real.now(), Mutex::default());
    let why = register_and_wait(FailingRegistry, &entry(1, "a"), &clock).await.unwrap_err();
    assert!(why.starts_with("the service failed 70 times (refused)"), "{why}");
    let pauses = clock.2.into_inner().unwrap();
    assert_eq!(pauses[..3], [PAUSE, PAUSE * 2, PAUSE * 4]);
    assert_eq!(pauses.iter().sum::<Duration>().as_secs() / 60, 15);
}
