//! Tests a store write that races with refilling the ballast on a nearly full disk.

use std::sync::Condvar;

use super::*;

/// Disk capacity, in units of `PIECE_BYTES`.
const CAPACITY: u64 = 2;

/// A small disk shared by the ballast and the state file.
#[derive(Debug, Default)]
struct SmallDisk {
    /// Bytes used by the ballast, and whether a write to the state file has failed.
    taken: Mutex<(u64, bool)>,
    has_failed: Condvar,
}

#[derive(Debug)]
struct BallastFile(Arc<SmallDisk>);

impl StateFile for BallastFile {
    fn size(&self) -> io::Result<u64> {
        Ok(self.0.taken.lock().expect("lock poisoned").0)
    }

    fn read(&self, _: u64, _: &mut [u8]) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.taken.lock().expect("lock poisoned").0 = len;
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }

    /// A write beyond the disk's capacity blocks until a write to the state file has failed, and then fails too.
    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let end = offset + bytes.len() as u64;
        let mut taken = self.0.taken.lock().expect("lock poisoned");
        if end > CAPACITY * PIECE_BYTES {
            let _taken = self.0.has_failed.wait_while(taken, |(_, has_failed)| !*has_failed);
            return Err(ErrorKind::StorageFull.into());
        }
        taken.0 = end;
        Ok(())
    }
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the test needs real threads contending for a lock")]
fn a_write_racing_with_a_fill_succeeds_on_retry() {
    let disk = Arc::new(SmallDisk::default());
    let ballast = Arc::new(Ballast {
        file: Box::new(BallastFile(disk.clone())),
        bytes: (CAPACITY + 1) * PIECE_BYTES,
        is_held: Mutex::new(false),
        filling: Mutex::default(),
        given_up: Notify::new(),
    });
    let filling = {
        let ballast = ballast.clone();
        std::thread::spawn(move || ballast.fill())
    };
    let write = || {
        let mut taken = disk.taken.lock().expect("lock poisoned");
        let is_full = taken.0 >= CAPACITY * PIECE_BYTES;
        taken.1 |= is_full;
        disk.has_failed.notify_all();
        if is_full { Err(io::Error::from(ErrorKind::StorageFull)) } else { Ok(()) }
    };
    let failed = std::iter::repeat_with(write).find(Result::is_err).unwrap();
    assert!(ballast.release_if_full(&failed));
    assert!(write().is_ok(), "a failed fill must free the space that it took");
    assert!(filling.join().unwrap().is_err() && !ballast.is_held());
}
