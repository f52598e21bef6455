//! Tests a batch that fails midway while another thread waits for the lock.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Barrier};

use super::Store;
use crate::apply::apply_batch;
use crate::command::{Body, ProposalId};
use crate::mvcc::StoreError;
use crate::mvcc::tests::disk::Disk;
use crate::mvcc::tests::{IDENTITY, UNCACHED, apply_one, entry, put};
use crate::platform::StateFile;

/// The id of the proposal in the failing batch.
const FAILED: ProposalId = ProposalId { member: IDENTITY.member_id, boot: 1, sequence: 2 };

/// A file whose next read can be made to stall and then fail.
#[derive(Clone, Debug)]
struct Stalling {
    disk: Disk,
    stalls: Arc<AtomicBool>,
    /// Synchronizes the stalled read with the test, once at its start and once before it fails.
    meeting: Arc<Barrier>,
}

impl StateFile for Stalling {
    fn size(&self) -> io::Result<u64> {
        self.disk.size()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        if !self.stalls.swap(false, Ordering::SeqCst) {
            return self.disk.read(offset, out);
        }
        self.meeting.wait();
        self.meeting.wait();
        Err(io::Error::other("injected read error"))
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.disk.write(offset, bytes)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.disk.set_len(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.disk.sync_data()
    }
}

/// Applies a put whose read of the previous value fails, and starts `work` during that read.
fn fail_batch_during(work: fn(&Store) -> Result<(), StoreError>) {
    let meeting = Arc::new(Barrier::new(2));
    let file = Stalling { disk: Disk::default(), stalls: Arc::default(), meeting };
    let store = Store::open(Box::new(file.clone()), IDENTITY, UNCACHED).unwrap();
    apply_one(&store, Body::Put(put("key", "1"))).unwrap();
    store.flush().unwrap();
    let entries = [entry(FAILED.sequence, Body::Put(put("key", "2")))];
    file.stalls.store(true, Ordering::SeqCst);
    let (applied, worked) = std::thread::scope(|scope| {
        let applier = scope.spawn(|| apply_batch(&store, &entries));
        file.meeting.wait();
        let worker = scope.spawn(|| work(&store));
        while store.storing.try_lock().is_ok() {
            std::thread::yield_now();
        }
        file.meeting.wait();
        (applier.join().unwrap(), worker.join().unwrap())
    });
    assert!(matches!(applied, Err(StoreError::Storage(_))), "{applied:?}");
    assert!(matches!(worked, Err(StoreError::Failed)), "{worked:?}");
    assert!(matches!(store.publish_view(), Err(StoreError::Failed)));
    assert!(matches!(store.lease_keys(7), Err(StoreError::Failed)));
    assert!(!store.is_past(FAILED), "a half-applied batch was published");
    drop(store);
    let restarted = Store::open(file.disk.file(), IDENTITY, UNCACHED).unwrap();
    assert_eq!(apply_batch(&restarted, &entries).unwrap().answers.len(), 1);
}

#[test]
fn a_flush_that_waited_for_a_failed_batch_stores_nothing_of_it() {
    fail_batch_during(|store| store.flush().map(drop));
}

#[test]
fn garbage_collection_does_not_publish_a_failed_batch() {
    fail_batch_during(Store::tidy);
}
