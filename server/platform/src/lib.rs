//! The interface between a server and its environment: disk, network, clock and entropy.
//!
//! A server cannot tell whether it is simulated. The caller passes it a [`Platform`] at startup: a production binary
//! builds one from the `real` module, and the simulator supplies its own implementations. Dynamic dispatch is limited
//! to this boundary. The crate also holds [`transport`], which runs gRPC over the platform's streams, and [`hook`],
//! through which a server reports events to the simulator.
//!
//! **Disk** has two APIs. The *async API* ([`Disk`], [`File`]) serves the WAL, snapshots and directories; every
//! operation is a future. The *sync API* ([`StateFile`]) serves the storage backend. Its calls must run inside
//! [`blocking`], which completes only after the (real or simulated) I/O time has elapsed. Read-only work runs on a
//! separate pool, through [`reading`].
//!
//! **Time**: [`Clock::now`] is the member's own monotonic clock, and [`Clock::wall`] its wall clock.

mod durable_log;
mod future;
pub mod hook;
#[cfg(not(madsim))]
pub mod real;
mod session;
pub mod transport;

use std::fmt;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::oneshot;

pub use durable_log::DurableLog;
pub use future::BoxFuture;
pub use session::TlsSession;

/// A server's only access to the outside world.
#[derive(Clone)]
pub struct Platform {
    /// The member's file system, rooted at its data directory.
    pub disk: Arc<dyn Disk>,
    /// The member's sockets.
    pub net: Arc<dyn Net>,
    /// The member's clocks and timers.
    pub clock: Arc<dyn Clock>,
    /// The member's randomness.
    pub entropy: Arc<dyn Entropy>,
}

/// A file with a synchronous API, for work that runs inside [`blocking`] or [`reading`].
pub trait StateFile: fmt::Debug + Send + Sync + 'static {
    /// Returns the file's length in bytes.
    fn size(&self) -> io::Result<u64>;
    /// Fills `out` with the bytes at `offset`. Fails with `UnexpectedEof` if the file is too short.
    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()>;
    /// Returns whether the range is in the page cache, so that reading it would not block. Returns false if unknown.
    fn is_cached(&self, offset: u64, len: usize) -> bool {
        let _ = (offset, len);
        false
    }

    /// Evicts a byte range from the page cache, like [`File::forget_cached`]. A no-op if reads are never cached.
    fn forget_cached(&self, offset: u64, len: u64) -> io::Result<()> {
        let _ = (offset, len);
        Ok(())
    }

    /// Writes all of `bytes` at `offset`. The write is not durable until [`StateFile::sync_data`].
    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()>;
    /// Truncates the file, or extends it with zeros.
    fn set_len(&self, len: u64) -> io::Result<()>;
    /// Makes earlier writes and the file length durable (`fdatasync`).
    fn sync_data(&self) -> io::Result<()>;

    /// Deallocates a byte range, which then reads as zeros; the file length is unchanged. Returns false, without any
    /// effect, if the file system does not support hole punching.
    fn punch_hole(&self, offset: u64, len: u64) -> io::Result<bool> {
        let _ = (offset, len);
        Ok(false)
    }

    /// Returns whether the disk is full and writes are using the reserved space. Always false if there is no reserve.
    fn is_on_reserve(&self) -> bool {
        false
    }
}

/// A member's file system. Paths are relative to the data directory and separated by `/`.
pub trait Disk: Send + Sync + 'static {
    /// Returns the sorted names (not paths) of a directory's entries. Fails with `NotFound` if it is missing.
    fn list<'a>(&'a self, dir: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>>;
    /// Creates a directory and its parents. Succeeds if the directory already exists.
    fn create_dir<'a>(&'a self, dir: &'a str) -> BoxFuture<'a, io::Result<()>>;
    /// Opens a file for reading and writing.
    fn open<'a>(&'a self, path: &'a str, mode: Open) -> BoxFuture<'a, io::Result<Arc<dyn File>>>;
    /// Renames a file over another; durable only after [`Disk::sync_dir`].
    fn rename<'a>(&'a self, from: &'a str, to: &'a str) -> BoxFuture<'a, io::Result<()>>;
    /// Removes a file; durable only after [`Disk::sync_dir`].
    fn remove<'a>(&'a self, path: &'a str) -> BoxFuture<'a, io::Result<()>>;
    /// Makes creations, renames and removals in a directory durable.
    fn sync_dir<'a>(&'a self, dir: &'a str) -> BoxFuture<'a, io::Result<()>>;
    /// Locks the data directory until the process exits. Fails with `WouldBlock` if another process holds the lock.
    fn lock(&self) -> BoxFuture<'_, io::Result<()>>;
    /// Returns when a file was created, if the file system records that. A copy of the file has another time.
    fn birth<'a>(&'a self, _path: &'a str) -> BoxFuture<'a, Option<SystemTime>> {
        Box::pin(std::future::ready(None))
    }
    /// Returns the space of the data directory's file system, if it is known.
    fn space(&self) -> BoxFuture<'_, Option<Space>> {
        Box::pin(std::future::ready(None))
    }
    /// Opens or creates a file with the synchronous API.
    fn state_file(&self, path: &str) -> io::Result<Box<dyn StateFile>>;
    /// Runs synchronous storage work, and completes once the work's I/O time has elapsed.
    ///
    /// Jobs run one at a time, in submission order. Prefer [`blocking`], which returns a value.
    fn run(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()>;
    /// Like [`Disk::run`], for work that does no I/O and takes under a millisecond. The real disk runs it inline,
    /// because two thread switches would cost more; the simulated disk queues it like any other job.
    ///
    /// Prefer [`briefly`], which returns a value.
    fn run_briefly(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        self.run(work)
    }
    /// Like [`Disk::run`], for work that flushes applied changes to the state file. Runs concurrently with the jobs of
    /// [`Disk::run`].
    ///
    /// Prefer [`storing`], which returns a value.
    fn store(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        self.run(work)
    }
    /// Like [`Disk::run`], for work that only reads the state or writes a different file. Runs concurrently with the
    /// jobs of [`Disk::run`].
    ///
    /// Prefer [`reading`], which returns a value.
    fn read(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()>;
}

/// The size of a file system, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    /// All of it.
    pub total: u64,
    /// The part that this process can still use.
    pub free: u64,
}

/// How to open a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Open {
    /// Fail if the file does not exist.
    Existing,
    /// Create an empty file if none exists.
    Create,
    /// Create the file, or truncate an existing one to length 0.
    Truncate,
}

/// An open file with an asynchronous API.
#[allow(clippy::len_without_is_empty, reason = "`len` does I/O, and no caller needs `is_empty`")]
pub trait File: Send + Sync {
    /// Returns the file's length in bytes.
    fn len(&self) -> BoxFuture<'_, io::Result<u64>>;
    /// Reads up to `len` bytes at `offset`; shorter only at the end of the file.
    fn read_at(&self, offset: u64, len: usize) -> BoxFuture<'_, io::Result<Vec<u8>>>;
    /// Writes all bytes at `offset`, growing the file (with zeros) when needed.
    fn write_at(&self, offset: u64, bytes: Bytes) -> BoxFuture<'_, io::Result<()>>;
    /// Truncates the file, or extends it with zeros.
    fn set_len(&self, len: u64) -> BoxFuture<'_, io::Result<()>>;
    /// `fdatasync`: contents and length are durable when this returns `Ok`.
    fn sync_data(&self) -> BoxFuture<'_, io::Result<()>>;
    /// Calls [`File::write_at`], then `written`, then [`File::sync_data`]. The outer result is the write's and the
    /// inner result is the fsync's. The real disk does all three in a single job.
    fn write_and_sync(
        &self,
        offset: u64,
        bytes: Bytes,
        written: fn(),
    ) -> BoxFuture<'_, io::Result<io::Result<()>>> {
        Box::pin(async move {
            self.write_at(offset, bytes).await?;
            written();
            Ok(self.sync_data().await)
        })
    }
    /// Evicts the file from the page cache (`POSIX_FADV_DONTNEED`), so that later reads come from the disk. Dirty
    /// pages stay cached.
    fn forget_cached(&self) -> BoxFuture<'_, io::Result<()>>;
    /// Like [`File::read_at`], but from the disk instead of the page cache.
    fn read_from_disk(&self, offset: u64, len: usize) -> BoxFuture<'_, io::Result<Vec<u8>>> {
        Box::pin(async move {
            self.forget_cached().await?;
            self.read_at(offset, len).await
        })
    }
}

/// Runs `work` through [`Disk::run`] and returns its value.
pub async fn blocking<T: Send + 'static>(
    disk: &Arc<dyn Disk>,
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    run_for_value(work, |work| disk.run(work)).await
}

/// Runs `work` through [`Disk::run_briefly`] and returns its value.
pub async fn briefly<T: Send + 'static>(
    disk: &Arc<dyn Disk>,
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    run_for_value(work, |work| disk.run_briefly(work)).await
}

/// Runs `work` through [`Disk::store`] and returns its value.
pub async fn storing<T: Send + 'static>(
    disk: &Arc<dyn Disk>,
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    run_for_value(work, |work| disk.store(work)).await
}

/// Submits `work` through `run` and returns the work's result.
async fn run_for_value<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
    run: impl FnOnce(Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()>,
) -> T {
    let (tx, rx) = oneshot::channel();
    window("window before write job").await;
    run(Box::new(move || drop(tx.send(work())))).await;
    let value = value(rx).await;
    window("window after write job").await;
    value
}

/// Runs read-only `work` through [`Disk::read`] and returns its value. The work is skipped if the caller has dropped
/// the future before the job starts.
pub async fn reading<T: Send + 'static>(
    disk: &Arc<dyn Disk>,
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    let (tx, rx) = oneshot::channel();
    let work = move || {
        if !tx.is_closed() {
            drop(tx.send(work()));
        }
    };
    window("window before read job").await;
    disk.read(Box::new(work)).await;
    let value = value(rx).await;
    window("window after read job").await;
    value
}

/// Lets the simulator hold the task here. Whatever it planned or read may be out of date once a job has had its turn.
#[cfg_attr(
    not(madsim),
    allow(clippy::unused_async, unused_variables, reason = "only the simulator waits")
)]
async fn window(probe: &'static str) {
    #[cfg(madsim)]
    {
        hook::reached(probe);
        if let Some(released) = hook::held(probe) {
            released.await;
        }
    }
}

async fn value<T>(done: oneshot::Receiver<T>) -> T {
    match done.await {
        Ok(value) => value,
        // The storage thread is gone, so the process is exiting. Never complete.
        Err(_) => std::future::pending().await,
    }
}

/// A member's sockets.
pub trait Net: Send + Sync + 'static {
    /// Binds a listener. Port 0 selects a free port.
    fn listen(&self, addr: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listener>>>;
    /// Connects to `addr`. Can block for the full TCP connect timeout, so callers must apply their own deadline.
    fn connect(&self, addr: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>>;
    /// Requires TLS for later connections to `addr`, with a server certificate that is valid for `host`.
    /// Used for peers added at run time. A no-op on platforms without TLS.
    fn secure(&self, addr: SocketAddr, host: &str) {
        let _ = (addr, host);
    }
    /// Records that `addr` now has a plaintext URL. If a working TLS configuration exists for `addr`, it stays in use.
    fn plain(&self, _addr: SocketAddr) {}
    /// Returns whether connections to `addr` use TLS.
    fn is_secure(&self, addr: SocketAddr) -> bool {
        let _ = addr;
        false
    }
    /// Makes `addr` a placeholder for `place` (`HOST:PORT`). The host is resolved on every connect, because its DNS
    /// record may change. A no-op on platforms without DNS.
    fn named(&self, addr: SocketAddr, place: &str) {
        let _ = (addr, place);
    }
    /// Returns the display name of `addr`: the name registered with [`Net::named`], or else the address itself.
    fn place_of(&self, addr: SocketAddr) -> String {
        addr.to_string()
    }
    /// Intercepts a peer message just before it is written to `to`, and returns the messages to write, in order.
    /// The real network returns the message unchanged; the simulator may delay or duplicate it.
    fn peer_message(&self, to: SocketAddr, message: Bytes) -> Vec<Bytes> {
        let _ = to;
        vec![message]
    }
}

/// A bound listener.
pub trait Listener: Send {
    /// Waits for the next connection.
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(Box<dyn Stream>, SocketAddr)>>;
    /// Returns the session of the connection that was accepted last, if this listener offers TLS.
    fn take_session(&mut self) -> Option<TlsSession> {
        None
    }

    /// Returns the bound address, including the actual port.
    fn local_addr(&self) -> io::Result<SocketAddr>;
}

/// A bidirectional byte stream: one network connection.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// A member's clocks.
pub trait Clock: Send + Sync + 'static {
    /// Returns the current time on the member's monotonic clock.
    fn now(&self) -> Instant;
    /// Returns the current time on the member's wall clock.
    fn wall(&self) -> SystemTime;
    /// Returns a timer that fires at `deadline` on the member's monotonic clock.
    fn sleep_until(&self, deadline: Instant) -> Pin<Box<dyn Sleep>>;
    /// Returns a timer for the simulated CPU time needed to handle `events` events, or `None` on a real machine.
    fn work(&self, events: usize) -> Option<Pin<Box<dyn Sleep>>> {
        let _ = events;
        None
    }
    /// Returns the number of CPU cores available to the member. A simulated machine has one.
    fn cores(&self) -> usize {
        1
    }
    /// Returns a timer that fires after `duration`.
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Sleep>> {
        self.sleep_until(self.now() + duration)
    }
}

/// A timer whose deadline can be changed without reallocating it.
pub trait Sleep: Future<Output = ()> + Send + Sync {
    /// Sets a new deadline.
    fn reset(self: Pin<&mut Self>, deadline: Instant);
}

/// The error returned when a timeout expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("deadline passed")]
pub struct Elapsed;

/// Awaits `work` for at most `limit`, measured on `clock`.
pub async fn timeout<T>(
    clock: &dyn Clock,
    limit: Duration,
    work: impl Future<Output = T>,
) -> Result<T, Elapsed> {
    Timer::new(clock).limit(limit, work).await
}

/// A reusable timer for consecutive timeouts. Avoids registering a new timer for each, as [`timeout`] does.
pub struct Timer<'a> {
    clock: &'a dyn Clock,
    sleep: Pin<Box<dyn Sleep>>,
}

impl<'a> Timer<'a> {
    /// Creates an idle timer on `clock`.
    pub fn new(clock: &'a dyn Clock) -> Timer<'a> {
        Timer { clock, sleep: clock.sleep(Duration::ZERO) }
    }

    /// Awaits `work` for at most `limit`.
    pub async fn limit<T>(
        &mut self,
        limit: Duration,
        work: impl Future<Output = T>,
    ) -> Result<T, Elapsed> {
        self.sleep.as_mut().reset(self.clock.now() + limit);
        tokio::select! {
            biased;
            value = work => Ok(value),
            () = &mut self.sleep => Err(Elapsed),
        }
    }
}

/// A member's randomness.
pub trait Entropy: Send + Sync + 'static {
    /// Returns 64 random bits.
    fn next_u64(&self) -> u64;
}
