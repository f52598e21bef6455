//! The one seam to the world: disk, network, clock and entropy, given to a server at start.
//!
//! A server never asks whether it is simulated. Whoever starts it builds a [`Platform`]: a program of
//! the real world from `real`, the simulator from its own rooms. Dynamic dispatch happens at these
//! edges only. Beside the seam stand [`transport`], which is gRPC over its streams, and [`hook`],
//! through which a server tells the simulator what it does.
//!
//! **Disk** has two faces. The *async face* ([`Disk`], [`File`]) serves the log, snapshots and
//! directories: every operation is a future. The *sync face* ([`StateFile`]) serves what keeps the
//! state: it never waits; all such work runs inside [`blocking`], which returns
//! only when the time the disk asks for it has passed. Work that only reads has a way of its own
//! ([`reading`]).
//!
//! **Time**: [`Clock::now`] is the member's own monotonic clock, [`Clock::wall`] its wall clock.

pub mod hook;
#[cfg(not(madsim))]
pub mod real;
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

/// A boxed future, as every method of the seam returns.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Everything that a server knows of the outside.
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

/// A file for work that runs inside [`blocking`] or [`reading`]: no operation is a future.
pub trait StateFile: fmt::Debug + Send + Sync + 'static {
    /// Its length in bytes.
    fn size(&self) -> io::Result<u64>;
    /// Fills `out` from `offset` on; `UnexpectedEof` when the file ends before.
    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()>;
    /// Whether the system has these bytes in memory, so that reading them now would wait for no disk. False where that
    /// cannot be known.
    fn is_cached(&self, offset: u64, len: usize) -> bool {
        let _ = (offset, len);
        false
    }

    /// As [`File::forget_cached`], for some bytes. Nothing happens where every read shows what the medium holds.
    fn forget_cached(&self, offset: u64, len: u64) -> io::Result<()> {
        let _ = (offset, len);
        Ok(())
    }

    /// Writes all of it. Nothing is durable before [`StateFile::sync_data`].
    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()>;
    /// Cuts the file, or lengthens it by zeros.
    fn set_len(&self, len: u64) -> io::Result<()>;
    /// Makes what was written durable, and the length with it.
    fn sync_data(&self) -> io::Result<()>;

    /// Gives the space of some bytes back to the file system; they read as zeros then, and the length stays. False,
    /// and nothing happens, where the file system cannot do that.
    fn punch_hole(&self, offset: u64, len: u64) -> io::Result<bool> {
        let _ = (offset, len);
        Ok(false)
    }

    /// Whether the disk was found full, so that writes live on a small reserve. False where none is kept.
    fn is_on_reserve(&self) -> bool {
        false
    }
}

/// A member's file system. Paths are relative to the data directory and separated by `/`.
pub trait Disk: Send + Sync + 'static {
    /// Names (not paths) of the entries of a directory, sorted. A missing directory is `NotFound`.
    fn list<'a>(&'a self, dir: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>>;
    /// Creates a directory and its parents; present is fine.
    fn create_dir<'a>(&'a self, dir: &'a str) -> BoxFuture<'a, io::Result<()>>;
    /// Opens a file for reading and writing.
    fn open<'a>(&'a self, path: &'a str, mode: Open) -> BoxFuture<'a, io::Result<Arc<dyn File>>>;
    /// Renames a file over another; durable only after [`Disk::sync_dir`].
    fn rename<'a>(&'a self, from: &'a str, to: &'a str) -> BoxFuture<'a, io::Result<()>>;
    /// Removes a file; durable only after [`Disk::sync_dir`].
    fn remove<'a>(&'a self, path: &'a str) -> BoxFuture<'a, io::Result<()>>;
    /// Makes creations, renames and removals in a directory durable.
    fn sync_dir<'a>(&'a self, dir: &'a str) -> BoxFuture<'a, io::Result<()>>;
    /// Takes the data directory's lock for the life of the process; `WouldBlock` when it is taken.
    fn lock(&self) -> BoxFuture<'_, io::Result<()>>;
    /// Opens (or creates) a file of the sync face.
    fn state_file(&self, path: &str) -> io::Result<Box<dyn StateFile>>;
    /// Runs synchronous storage work and completes when its time on the disk has passed.
    ///
    /// One job at a time and in order of submission. Prefer [`blocking`], which returns a value.
    fn run(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()>;
    /// The same for work that touches no file and takes a moment: less than a millisecond. A real machine does it on
    /// the caller's thread, since two changes of threads would take longer; a simulated one gives it its turn.
    ///
    /// Prefer [`briefly`], which returns a value.
    fn run_briefly(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        self.run(work)
    }
    /// The same for work that gives the state's file what was applied: it waits for no job of [`Disk::run`], and none
    /// waits for it.
    ///
    /// Prefer [`storing`], which returns a value.
    fn store(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        self.run(work)
    }
    /// The same for work that only reads the state, or writes another file: it waits for no job of
    /// [`Disk::run`], and none waits for it.
    ///
    /// Prefer [`reading`], which returns a value.
    fn read(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()>;
}

/// How to open a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Open {
    /// It must be there.
    Existing,
    /// Created empty when absent.
    Create,
    /// Created, or cut to length 0.
    Truncate,
}

/// One open file.
#[allow(clippy::len_without_is_empty, reason = "it costs a call; nobody asks for emptiness alone")]
pub trait File: Send + Sync {
    /// Length in bytes.
    fn len(&self) -> BoxFuture<'_, io::Result<u64>>;
    /// Reads up to `len` bytes at `offset`; shorter only at the end of the file.
    fn read_at(&self, offset: u64, len: usize) -> BoxFuture<'_, io::Result<Vec<u8>>>;
    /// Writes all bytes at `offset`, growing the file (with zeros) when needed.
    fn write_at(&self, offset: u64, bytes: Bytes) -> BoxFuture<'_, io::Result<()>>;
    /// Cuts or grows (with zeros) the file.
    fn set_len(&self, len: u64) -> BoxFuture<'_, io::Result<()>>;
    /// `fdatasync`: contents and length are durable when this returns `Ok`.
    fn sync_data(&self) -> BoxFuture<'_, io::Result<()>>;
    /// [`File::write_at`] and, if that succeeds, [`File::sync_data`], whose outcome stands inside. `written`
    /// is called in between. The real world does both in one go.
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
    /// Gives up what the system keeps of the file in memory (`POSIX_FADV_DONTNEED`): what is read from now
    /// on comes from the medium. Bytes that wait for a sync stay.
    fn forget_cached(&self) -> BoxFuture<'_, io::Result<()>>;
}

/// Runs `work` through [`Disk::run`] and returns its value.
pub async fn blocking<T: Send + 'static>(
    disk: &Arc<dyn Disk>,
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    answered(work, |work| disk.run(work)).await
}

/// Runs `work` through [`Disk::run_briefly`] and returns its value.
pub async fn briefly<T: Send + 'static>(
    disk: &Arc<dyn Disk>,
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    answered(work, |work| disk.run_briefly(work)).await
}

/// Runs `work` through [`Disk::store`] and returns its value.
pub async fn storing<T: Send + 'static>(
    disk: &Arc<dyn Disk>,
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    answered(work, |work| disk.store(work)).await
}

/// Has `run` do the work, and returns its value.
async fn answered<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
    run: impl FnOnce(Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()>,
) -> T {
    let (tx, rx) = oneshot::channel();
    run(Box::new(move || drop(tx.send(work())))).await;
    value(rx).await
}

/// Runs `work`, which only reads, through [`Disk::read`] and returns its value. Work that nobody waits for
/// any more when its turn comes is left out.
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
    disk.read(Box::new(work)).await;
    value(rx).await
}

async fn value<T>(done: oneshot::Receiver<T>) -> T {
    match done.await {
        Ok(value) => value,
        // The storage thread is gone: the process is ending. Wait for that end.
        Err(_) => std::future::pending().await,
    }
}

/// A member's sockets.
pub trait Net: Send + Sync + 'static {
    /// Binds a listener. Port 0 asks for a free one.
    fn listen(&self, addr: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listener>>>;
    /// Connects; may hang as long as TCP does, so callers bring a deadline.
    fn connect(&self, addr: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>>;
    /// From now on a connection to `addr` is encrypted, and whoever answers there has to prove the name `host`.
    /// For peers that come while the member runs; nothing where nothing is encrypted.
    fn secure(&self, addr: SocketAddr, host: &str) {
        let _ = (addr, host);
    }
    /// The URL of this address asks for no TLS. That undoes [`Net::secure`] where this member has no means for TLS.
    fn plain(&self, _addr: SocketAddr) {}
    /// Whether a connection to `addr` is encrypted.
    fn is_secure(&self, addr: SocketAddr) -> bool {
        let _ = addr;
        false
    }
    /// From now on `addr` stands for the name in `HOST:PORT`, which is looked up at each connection: another
    /// machine may have it by then. Nothing where there are no names.
    fn named(&self, addr: SocketAddr, place: &str) {
        let _ = (addr, place);
    }
    /// What people call an address: the name that it stands for, or the address.
    fn place_of(&self, addr: SocketAddr) -> String {
        addr.to_string()
    }
    /// Passes one peer message just before it is written to `to`: the messages to write now, in
    /// order. The real world answers with the message itself; the simulator may hold or copy it.
    fn peer_message(&self, to: SocketAddr, message: Bytes) -> Vec<Bytes> {
        let _ = to;
        vec![message]
    }
}

/// A bound listener.
pub trait Listener: Send {
    /// Waits for the next connection.
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(Box<dyn Stream>, SocketAddr)>>;
    /// The address really bound.
    fn local_addr(&self) -> io::Result<SocketAddr>;
}

/// One connection.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// A member's clocks.
pub trait Clock: Send + Sync + 'static {
    /// The member's monotonic clock.
    fn now(&self) -> Instant;
    /// The member's wall clock.
    fn wall(&self) -> SystemTime;
    /// A timer on the member's monotonic clock.
    fn sleep_until(&self, deadline: Instant) -> Pin<Box<dyn Sleep>>;
    /// The processor's time that handling so many events takes, where that is simulated. A real
    /// machine takes it by itself.
    fn work(&self, events: usize) -> Option<Pin<Box<dyn Sleep>>> {
        let _ = events;
        None
    }
    /// How many processors share the member's work. A simulated machine has one.
    fn cores(&self) -> usize {
        1
    }
    /// A timer from now.
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Sleep>> {
        self.sleep_until(self.now() + duration)
    }
}

/// A timer that can be moved without being made anew.
pub trait Sleep: Future<Output = ()> + Send + Sync {
    /// Moves the deadline.
    fn reset(self: Pin<&mut Self>, deadline: Instant);
}

/// A deadline passed before the work was done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("deadline passed")]
pub struct Elapsed;

/// Waits for `work`, at most `limit` by the member's clock.
pub async fn timeout<T>(
    clock: &dyn Clock,
    limit: Duration,
    work: impl Future<Output = T>,
) -> Result<T, Elapsed> {
    Timer::new(clock).limit(limit, work).await
}

/// One timer for many waits, one after another: a [`timeout`] for each would register a new one.
pub struct Timer<'a> {
    clock: &'a dyn Clock,
    sleep: Pin<Box<dyn Sleep>>,
}

impl<'a> Timer<'a> {
    /// A timer of `clock` that limits nothing yet.
    pub fn new(clock: &'a dyn Clock) -> Timer<'a> {
        Timer { clock, sleep: clock.sleep(Duration::ZERO) }
    }

    /// Waits for `work`, at most `limit`.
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
    /// The next 64 random bits.
    fn next_u64(&self) -> u64;
}
