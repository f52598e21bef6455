//! Tests that a panic aborts the process, unless the store catches it. Each test reruns itself in a child process.

use std::future::poll_fn;
use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Command, ExitStatus};
use std::task::Poll;

use mettle_server::identity::Identity;
use mettle_server::limits::StoreLimits;
use mettle_server::mvcc::{Store, StoreError};
use mettle_server::platform::StateFile;
use mettle_server::process::panics::end_on_panic;
use rustix::process::{Resource, Rlimit, setrlimit};

/// The environment variable that marks the child process.
const CHILD: &str = "METTLE_TEST_PANICS";
const PLANTED: &str = "planted: a panic";
const ENDS: &str = "aborting after a panic";
const CAUGHT: &str = "redb cannot read a page";
const SIGABRT: i32 = 6;

/// Reruns `test` in a child process that calls `work`. Returns the child's status and stderr, or `None` in the child.
fn in_child(test: &str, work: impl FnOnce()) -> Option<(ExitStatus, String)> {
    if std::env::var_os(CHILD).is_some() {
        setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) }).unwrap();
        tracing_subscriber::fmt().with_writer(io::stderr).init();
        end_on_panic();
        work();
        return None;
    }
    let output = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "--nocapture", &format!("panics::{test}")])
        .env(CHILD, "1")
        .env("RUST_BACKTRACE", "0")
        .output()
        .unwrap();
    Some((output.status, String::from_utf8_lossy(&output.stderr).into_owned()))
}

fn aborts(test: &str, work: impl FnOnce()) {
    let Some((status, printed)) = in_child(test, work) else { return };
    assert_eq!(status.signal(), Some(SIGABRT), "{status}: {printed}");
    assert!(printed.contains(ENDS) && printed.contains(PLANTED), "{printed}");
}

fn plant<T>() -> T {
    panic!("{PLANTED}")
}

/// A state file on which every operation panics, to simulate a panic inside the storage backend.
#[derive(Debug)]
struct Damaged;

impl StateFile for Damaged {
    fn size(&self) -> io::Result<u64> {
        plant()
    }
    fn read(&self, _: u64, _: &mut [u8]) -> io::Result<()> {
        plant()
    }
    fn write(&self, _: u64, _: &[u8]) -> io::Result<()> {
        plant()
    }
    fn set_len(&self, _: u64) -> io::Result<()> {
        plant()
    }
    fn sync_data(&self) -> io::Result<()> {
        plant()
    }
}

fn open_damaged() {
    let identity = Identity { cluster_id: 1, member_id: 1 };
    let opened = Store::open(Box::new(Damaged), identity, StoreLimits::default());
    assert!(matches!(opened, Err(StoreError::Corrupt(_))));
}

#[test]
#[expect(clippy::disallowed_methods, reason = "a real thread of a real process")]
fn a_panic_in_a_thread_aborts_the_process() {
    aborts("a_panic_in_a_thread_aborts_the_process", || {
        let _ = std::thread::spawn(plant::<()>).join();
    });
}

#[test]
fn a_panic_in_a_task_aborts_the_process() {
    aborts("a_panic_in_a_task_aborts_the_process", || {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let _ = runtime.block_on(runtime.spawn(poll_fn(|_| plant::<Poll<()>>())));
    });
}

#[test]
fn a_panic_that_the_store_catches_does_not_abort() {
    let test = "a_panic_that_the_store_catches_does_not_abort";
    let Some((status, printed)) = in_child(test, open_damaged) else { return };
    assert!(status.success(), "{status}: {printed}");
    assert!(printed.contains(CAUGHT) && !printed.contains(ENDS), "{printed}");
}
