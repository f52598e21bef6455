//! Tests cluster bootstrap by discovery instead of `--initial-cluster`, with real processes.

mod srv;
mod v2;
mod v3;

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

use super::cluster::{wait_until, which};
use crate::ports::free_addr;

/// A server process that is started without a list of its peers. It is killed on drop.
struct Member {
    name: String,
    dir: PathBuf,
    client: SocketAddr,
    peer: SocketAddr,
    process: Option<Child>,
}

impl Member {
    fn new(name: &str) -> Member {
        let dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap().keep();
        Member { name: name.to_owned(), dir, client: free_addr(), peer: free_addr(), process: None }
    }

    fn started(name: &str, flags: &[String]) -> Member {
        let mut node = Member::new(name);
        node.start(flags);
        node
    }

    fn start(&mut self, flags: &[String]) {
        self.start_as(Path::new(env!("CARGO_BIN_EXE_mettled")), flags);
    }

    /// Starts the member with the binary `binary`, truncating its log output file.
    fn start_as(&mut self, binary: &Path, flags: &[String]) {
        assert!(self.process.is_none(), "{} is already running", self.name);
        let (client, peer) = (format!("http://{}", self.client), format!("http://{}", self.peer));
        let mut command = Command::new(binary);
        command.env_clear().args(["--name", &self.name, "--data-dir"]).arg(self.dir.join("data"));
        command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
        command.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
        command.args(flags).stdin(Stdio::null()).stdout(Stdio::null());
        command.stderr(File::create(self.dir.join("log")).unwrap());
        self.process = Some(command.spawn().unwrap());
    }

    fn log(&self) -> String {
        fs::read_to_string(self.dir.join("log")).unwrap()
    }

    #[track_caller]
    fn wait_for_log(&self, text: &str) {
        let logged = wait_until(|| self.log().contains(text));
        assert_eq!(logged, Ok(()), "{text:?} is not in the log: {}", self.log());
    }

    fn end(&mut self) -> ExitStatus {
        let process = self.process.as_mut().expect("the member is not running");
        wait_until(|| process.try_wait().unwrap().is_some()).expect("the member did not exit");
        self.process.take().expect("the member was started").wait().unwrap()
    }

    /// Asserts that the member logs `why` and exits with status 4.
    #[track_caller]
    fn fails(&mut self, why: &str) {
        self.wait_for_log(why);
        assert_eq!(self.end().code(), Some(4));
    }

    /// Sends SIGTERM and asserts that the member exits successfully.
    fn stop(&mut self) {
        let pid = self.process.as_ref().expect("the member is not running").id().to_string();
        assert!(Command::new("kill").args(["-TERM", &pid]).status().unwrap().success());
        assert!(self.end().success(), "{}", self.log());
    }

    /// Retries an etcdctl command until it succeeds, and returns its stdout.
    #[track_caller]
    fn etcdctl(&self, arguments: &[&str]) -> String {
        let mut command = Command::new(which("etcdctl").expect("the test declares this need"));
        command.env_clear().env("ETCDCTL_API", "3").arg(format!("--endpoints={}", self.client));
        command.arg("--command-timeout=2s").args(arguments);
        let mut printed = Vec::new();
        let succeeded = wait_until(|| {
            let output = command.output().unwrap();
            printed = output.stdout;
            output.status.success()
        });
        assert_eq!(succeeded, Ok(()), "{arguments:?}: {}", self.log());
        String::from_utf8(printed).unwrap()
    }

    /// Waits until all `expected` have published their names and client URLs, and returns the `member list` output.
    #[track_caller]
    fn lists(&self, expected: &[&Member]) -> String {
        let mut list = String::new();
        let is_complete = wait_until(|| {
            list = self.etcdctl(&["member", "list"]);
            expected.iter().all(|node| {
                let (name, client) = (format!(", {}, ", node.name), node.client.to_string());
                list.lines().any(|line| line.contains(&name) && line.contains(&client))
            })
        });
        assert!(is_complete.is_ok() && list.lines().count() == expected.len(), "{list}");
        list
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        if let Some(process) = &mut self.process {
            let _ = process.kill();
            let _ = process.wait();
        }
        // Keep the files of a failed test for debugging.
        if !std::thread::panicking() {
            let _ = fs::remove_dir_all(&self.dir);
        }
    }
}

/// The message that a member logs while other initial members have not registered.
const WAITING: &str = "waiting for the other initial members";
