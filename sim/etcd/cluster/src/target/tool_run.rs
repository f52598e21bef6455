//! Marks the code of an offline tool, so that its panic is a finding about the server.
//!
//! A tool runs in the operator's task and in disk jobs, so the current node does not tell it from the simulator.

use std::cell::Cell;
use std::future::poll_fn;
use std::io;
use std::sync::Arc;

use mettle_platform::{BoxFuture, Disk, File, Open, Platform, StateFile};
use mettle_world::member::Member;

thread_local! {
    static CURRENT: Cell<Option<ToolRun>> = const { Cell::new(None) };
}

/// One run of an offline tool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ToolRun {
    /// The subcommand of `mettled`, such as `snapshot restore`.
    pub command: &'static str,
    /// The member that a panic is reported for.
    pub member: Member,
}

impl ToolRun {
    /// Returns the tool whose code is executing on this thread.
    pub fn current() -> Option<ToolRun> {
        CURRENT.get()
    }

    /// Calls `work` as part of this tool.
    pub fn call<T>(self, work: impl FnOnce() -> T) -> T {
        struct Reset(Option<ToolRun>);
        impl Drop for Reset {
            fn drop(&mut self) {
                CURRENT.set(self.0);
            }
        }
        let _reset = Reset(CURRENT.replace(Some(self)));
        work()
    }

    /// Returns the future of `tool`. It and its disk jobs execute as part of this tool.
    pub fn start<F: Future + Send + 'static>(
        self,
        platform: &Platform,
        tool: impl FnOnce(Platform) -> F,
    ) -> BoxFuture<'static, F::Output> {
        let disk = Arc::new(ToolDisk { disk: platform.disk.clone(), tool: self });
        let mut running = Box::pin(tool(Platform { disk, ..platform.clone() }));
        Box::pin(poll_fn(move |cx| self.call(|| running.as_mut().poll(cx))))
    }
}

type Job = Box<dyn FnOnce() + Send>;

struct ToolDisk {
    disk: Arc<dyn Disk>,
    tool: ToolRun,
}

impl ToolDisk {
    fn marked(&self, work: Job) -> Job {
        let tool = self.tool;
        Box::new(move || tool.call(work))
    }
}

impl Disk for ToolDisk {
    fn list<'a>(&'a self, dir: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>> {
        self.disk.list(dir)
    }

    fn create_dir<'a>(&'a self, dir: &'a str) -> BoxFuture<'a, io::Result<()>> {
        self.disk.create_dir(dir)
    }

    fn open<'a>(&'a self, path: &'a str, mode: Open) -> BoxFuture<'a, io::Result<Arc<dyn File>>> {
        self.disk.open(path, mode)
    }

    fn rename<'a>(&'a self, from: &'a str, to: &'a str) -> BoxFuture<'a, io::Result<()>> {
        self.disk.rename(from, to)
    }

    fn remove<'a>(&'a self, path: &'a str) -> BoxFuture<'a, io::Result<()>> {
        self.disk.remove(path)
    }

    fn sync_dir<'a>(&'a self, dir: &'a str) -> BoxFuture<'a, io::Result<()>> {
        self.disk.sync_dir(dir)
    }

    fn lock(&self) -> BoxFuture<'_, io::Result<()>> {
        self.disk.lock()
    }

    fn state_file(&self, path: &str) -> io::Result<Box<dyn StateFile>> {
        self.disk.state_file(path)
    }

    fn run(&self, work: Job) -> BoxFuture<'static, ()> {
        self.disk.run(self.marked(work))
    }

    fn run_briefly(&self, work: Job) -> BoxFuture<'static, ()> {
        self.disk.run_briefly(self.marked(work))
    }

    fn store(&self, work: Job) -> BoxFuture<'static, ()> {
        self.disk.store(self.marked(work))
    }

    fn read(&self, work: Job) -> BoxFuture<'static, ()> {
        self.disk.read(self.marked(work))
    }
}

#[cfg(not(madsim))]
#[cfg(test)]
mod tests {
    use mettle_platform::{blocking, reading, real, storing};

    use super::*;

    #[tokio::test]
    async fn a_tool_is_current_only_in_its_future_and_its_disk_jobs() {
        let scratch = tempfile::tempdir().unwrap();
        let folder = scratch.path().join("folder");
        let platform = real::platform(&folder).unwrap();
        let tool = ToolRun { command: "snapshot save", member: Member::first() };
        let seen = tool.start(&platform, |Platform { disk, .. }| async move {
            [
                blocking(&disk, ToolRun::current).await,
                reading(&disk, ToolRun::current).await,
                storing(&disk, ToolRun::current).await,
                ToolRun::current(),
            ]
        });
        assert_eq!(seen.await, [Some(tool); 4]);
        assert_eq!(ToolRun::current(), None);
        assert_eq!(blocking(&platform.disk, ToolRun::current).await, None);
    }
}
