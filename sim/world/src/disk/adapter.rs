//! Implements [`mettle_platform::Disk`] on a member's simulated disk.

use std::future::poll_fn;
use std::io;
use std::sync::{Arc, Mutex, OnceLock};
use std::task::Poll;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use madsim::time::TimeHandle;
use mettle_platform::{self as platform, BoxFuture, Open};
use tokio::sync::{mpsc, oneshot};

use super::handle::with;
use super::{Caller, Completion, DiskHandle, Due, FileId, IoMode, StateFile, Volume, Wait};
use crate::clock::{Alarm, Now, WALL_START_NS};
use crate::member::Member;

/// The disk of one incarnation of a member's process.
#[derive(Clone)]
pub struct SimDisk(Arc<DiskSession>);

/// State shared by all disk and file handles of one process.
struct DiskSession {
    volume: Arc<Mutex<Volume>>,
    now: Now,
    time: TimeHandle,
    incarnation: u64,
    /// Queue of general storage jobs, in submission order.
    jobs: Jobs,
    /// Queue of jobs that write applied entries to the state file.
    stores: Jobs,
    /// Queue of read-only jobs.
    reads: Jobs,
}

/// The job queue of a simulated storage thread. The thread starts with the first job.
type Jobs = OnceLock<mpsc::UnboundedSender<StorageJob>>;

struct StorageJob {
    work: Box<dyn FnOnce() + Send>,
    done: oneshot::Sender<()>,
}

impl DiskSession {
    fn with<T>(&self, work: impl FnOnce(&mut Volume, u64) -> T) -> T {
        with(&self.volume, &self.now, work)
    }

    /// Issues a disk operation at the current simulated time.
    fn call<T>(&self, operation: impl FnOnce(&mut Volume, Caller) -> T) -> T {
        let incarnation = self.incarnation;
        self.with(|volume, now_ns| {
            operation(volume, Caller { now_ns, incarnation, mode: IoMode::Waiting })
        })
    }

    /// Waits until `due_ns` has passed and the disk is not stalled.
    async fn wait(&self, due_ns: u64) {
        let (mut alarm, mut due) = (Alarm::default(), Due::from(due_ns));
        poll_fn(|cx| match self.with(|volume, now_ns| volume.wait(now_ns, &mut due, cx.waker())) {
            Wait::Over => Poll::Ready(()),
            Wait::Stalled => Poll::Pending,
            Wait::Until(at_ns) => alarm.poll(&self.time, at_ns, cx).0,
        })
        .await;
    }

    async fn finish<T>(&self, done: Completion<T>) -> io::Result<T> {
        self.wait(done.due_ns).await;
        done.result
    }
}

impl SimDisk {
    /// Creates the disk for the process incarnation returned by [`DiskHandle::boot`].
    pub fn new(disks: &DiskHandle, member: Member, incarnation: u64) -> SimDisk {
        SimDisk(Arc::new(DiskSession {
            volume: disks.volume(member),
            now: disks.now(),
            time: TimeHandle::current(),
            incarnation,
            jobs: Jobs::new(),
            stores: Jobs::new(),
            reads: Jobs::new(),
        }))
    }

    /// Appends `work` to the queue `jobs` and returns a future for its completion.
    fn submit(&self, jobs: &Jobs, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        let jobs = jobs.get_or_init(|| {
            let (jobs, queue) = mpsc::unbounded_channel();
            tokio::spawn(SimDisk::work(Arc::clone(&self.0), queue));
            jobs
        });
        let (done, finished) = oneshot::channel();
        let sent = jobs.send(StorageJob { work, done });
        Box::pin(async move {
            if sent.is_err() || finished.await.is_err() {
                // The storage thread was killed with its process, so the caller is dead too.
                std::future::pending::<()>().await;
            }
        })
    }

    /// Jobs that write the state file are not measured, because the simulated disk keeps their bytes in memory.
    fn measured(&self, work: Box<dyn FnOnce() + Send>) -> Box<dyn FnOnce() + Send> {
        let member = self.0.volume.lock().expect("no holder panics").member;
        Box::new(move || crate::memory::measure(member, work))
    }

    /// Runs a simulated storage thread: executes one job at a time, then waits for the job's I/O time.
    async fn work(session: Arc<DiskSession>, mut jobs: mpsc::UnboundedReceiver<StorageJob>) {
        while let Some(StorageJob { work, done }) = jobs.recv().await {
            if !session.with(|volume, _| volume.admits(session.incarnation)) {
                // The process is dead; its tasks will not be polled again.
                return std::future::pending().await;
            }
            session.with(|volume, _| volume.begin_job());
            work();
            let due_ns = session.with(|volume, now_ns| now_ns + volume.end_job());
            session.wait(due_ns).await;
            // The submitter may have stopped waiting.
            let _ = done.send(());
        }
    }
}

impl platform::Disk for SimDisk {
    fn list<'a>(&'a self, dir: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>> {
        let session = &self.0;
        Box::pin(async move {
            session.finish(session.call(|volume, caller| volume.list(caller, dir))).await
        })
    }

    fn create_dir<'a>(&'a self, dir: &'a str) -> BoxFuture<'a, io::Result<()>> {
        let session = &self.0;
        Box::pin(async move {
            session.finish(session.call(|volume, caller| volume.create_dir(caller, dir))).await
        })
    }

    fn open<'a>(
        &'a self,
        path: &'a str,
        mode: Open,
    ) -> BoxFuture<'a, io::Result<Arc<dyn platform::File>>> {
        let session = &self.0;
        Box::pin(async move {
            let opened = session.call(|volume, caller| {
                if volume.tells_births {
                    volume.set_wall_clock(WALL_START_NS + caller.now_ns);
                }
                volume.open(caller, path, mode)
            });
            let file = |file| SimFile { session: Arc::clone(session), file };
            let Completion { result, due_ns } = opened;
            let file = session.finish(Completion { result: result.map(file), due_ns }).await?;
            Ok(Arc::new(file) as Arc<dyn platform::File>)
        })
    }

    fn rename<'a>(&'a self, from: &'a str, to: &'a str) -> BoxFuture<'a, io::Result<()>> {
        let session = &self.0;
        Box::pin(async move {
            session.finish(session.call(|volume, caller| volume.rename(caller, from, to))).await
        })
    }

    fn remove<'a>(&'a self, path: &'a str) -> BoxFuture<'a, io::Result<()>> {
        let session = &self.0;
        Box::pin(async move {
            session.finish(session.call(|volume, caller| volume.remove(caller, path))).await
        })
    }

    fn sync_dir<'a>(&'a self, dir: &'a str) -> BoxFuture<'a, io::Result<()>> {
        let session = &self.0;
        Box::pin(async move {
            session.finish(session.call(|volume, caller| volume.sync_dir(caller, dir))).await
        })
    }

    fn lock(&self) -> BoxFuture<'_, io::Result<()>> {
        let session = &self.0;
        Box::pin(async move { session.finish(session.call(Volume::lock)).await })
    }

    fn birth<'a>(&'a self, path: &'a str) -> BoxFuture<'a, Option<SystemTime>> {
        let birth_ns = self.0.with(|volume, _| volume.birth_ns(path));
        Box::pin(std::future::ready(birth_ns.map(|ns| UNIX_EPOCH + Duration::from_nanos(ns))))
    }

    fn state_file(&self, path: &str) -> io::Result<Box<dyn platform::StateFile>> {
        let DiskSession { volume, now, incarnation, .. } = &*self.0;
        Ok(Box::new(StateFile::open(volume, now, *incarnation, path)?))
    }

    fn run(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        self.submit(&self.0.jobs, self.measured(work))
    }

    fn store(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        self.submit(&self.0.stores, work)
    }

    fn read(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, ()> {
        self.submit(&self.0.reads, self.measured(work))
    }
}

/// One open file.
struct SimFile {
    session: Arc<DiskSession>,
    file: FileId,
}

impl Drop for SimFile {
    fn drop(&mut self) {
        let SimFile { session, file } = self;
        // Ignore a poisoned mutex, so that the run reports the original panic.
        if let Ok(mut volume) = session.volume.lock() {
            volume.close(session.incarnation, *file);
        }
    }
}

impl platform::File for SimFile {
    fn len(&self) -> BoxFuture<'_, io::Result<u64>> {
        let len = self.session.call(|volume, caller| volume.len(caller, self.file));
        Box::pin(std::future::ready(len))
    }

    fn read_at(&self, offset: u64, len: usize) -> BoxFuture<'_, io::Result<Vec<u8>>> {
        let SimFile { session, file } = self;
        Box::pin(async move {
            let read = session.call(|volume, caller| volume.read(caller, *file, offset, len));
            session.finish(read).await.map(Vec::from)
        })
    }

    fn write_at(&self, offset: u64, bytes: Bytes) -> BoxFuture<'_, io::Result<()>> {
        let SimFile { session, file } = self;
        Box::pin(async move {
            session
                .finish(session.call(|volume, caller| volume.write(caller, *file, offset, bytes)))
                .await
        })
    }

    fn set_len(&self, len: u64) -> BoxFuture<'_, io::Result<()>> {
        let SimFile { session, file } = self;
        Box::pin(async move {
            session.finish(session.call(|volume, caller| volume.set_len(caller, *file, len))).await
        })
    }

    fn sync_data(&self) -> BoxFuture<'_, io::Result<()>> {
        let SimFile { session, file } = self;
        Box::pin(async move {
            session.finish(session.call(|volume, caller| volume.sync(caller, *file))).await
        })
    }

    fn forget_cached(&self) -> BoxFuture<'_, io::Result<()>> {
        let forgotten = self.session.call(|volume, caller| volume.forget_cached(caller, self.file));
        Box::pin(std::future::ready(forgotten))
    }
}
