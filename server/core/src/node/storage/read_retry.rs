//! Retries a read that fails with EIO, and marks the error as [`Unreadable`] if every attempt fails.

use std::io;

use crate::platform::{BoxFuture, Unreadable};
use crate::probe;

/// Maximum attempts per read. There is no backoff: the kernel and the device have already retried for seconds.
const ATTEMPTS: u32 = 3;

/// The errno value of EIO, which is the same on Linux, macOS and the BSDs.
const EIO: i32 = 5;

/// The retry state of one read.
pub(crate) struct Attempts<'a> {
    path: &'a str,
    offset: u64,
    len: usize,
    failed: u32,
}

impl<'a> Attempts<'a> {
    /// Creates the retry state for a read of `len` bytes at `offset`.
    pub(crate) fn new(path: &'a str, offset: u64, len: usize) -> Attempts<'a> {
        Attempts { path, offset, len, failed: 0 }
    }

    /// Runs a blocking read.
    pub(crate) fn run(mut self, mut read: impl FnMut() -> io::Result<()>) -> io::Result<()> {
        loop {
            if let Some(result) = self.settle(read()) {
                return result;
            }
        }
    }

    /// Runs an asynchronous read.
    pub(crate) async fn run_async(
        mut self,
        read: impl Fn() -> BoxFuture<'a, io::Result<Vec<u8>>> + Send,
    ) -> io::Result<Vec<u8>> {
        loop {
            let attempt = read();
            let result = attempt.await;
            if let Some(result) = self.settle(result) {
                return result;
            }
        }
    }

    /// Returns the final result, or `None` if the read must be retried.
    fn settle<T>(&mut self, result: io::Result<T>) -> Option<io::Result<T>> {
        if !result.as_ref().is_err_and(|error| error.raw_os_error() == Some(EIO)) {
            return Some(result);
        }
        self.failed += 1;
        let (path, offset, len) = (self.path, self.offset, self.len);
        if self.failed < ATTEMPTS {
            probe!("read retried after EIO");
            tracing::warn!(path, offset, len, "read failed with EIO: retrying");
            return None;
        }
        Some(Err(Unreadable { path: path.to_owned(), offset, len }.into()))
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    /// Returns the result of a read whose first `failures` attempts fail, and the number of attempts made.
    fn read(failures: u32, errno: i32) -> (io::Result<()>, u32) {
        let mut attempts = 0;
        let result = Attempts::new("state.redb", 512, 8).run(|| {
            attempts += 1;
            if attempts > failures { Ok(()) } else { Err(io::Error::from_raw_os_error(errno)) }
        });
        (result, attempts)
    }

    #[test]
    fn a_transient_eio_is_retried() {
        assert!(matches!(read(0, EIO), (Ok(()), 1)));
        assert!(matches!(read(2, EIO), (Ok(()), 3)));
    }

    #[test]
    fn the_third_eio_is_unreadable() {
        let (result, attempts) = read(9, EIO);
        let expected = Unreadable { path: "state.redb".to_owned(), offset: 512, len: 8 };
        assert_eq!((Unreadable::of(&result.unwrap_err()), attempts), (Some(&expected), 3));
    }

    #[test]
    fn an_asynchronous_read_is_marked_too() {
        let fails = || -> BoxFuture<'static, io::Result<Vec<u8>>> {
            Box::pin(std::future::ready(Err(io::Error::from_raw_os_error(EIO))))
        };
        let result = Attempts::new("wal/1.wal", 0, 8).run_async(fails).now_or_never().unwrap();
        assert!(Unreadable::of(&result.unwrap_err()).is_some());
    }

    #[test]
    fn other_errors_are_neither_retried_nor_marked() {
        let (result, attempts) = read(9, EIO + 1);
        assert_eq!((result.unwrap_err().raw_os_error(), attempts), (Some(EIO + 1), 1));
    }
}
