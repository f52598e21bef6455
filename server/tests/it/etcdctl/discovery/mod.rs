//! Founders that find each other without `--initial-cluster`, as real processes.

mod srv;
mod v2;
mod v3;

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

use super::cluster::{on_path, wait_until};
use crate::ports::free_addr;

/// A member that is not told of other members. It dies with its value.
struct Founder {
    name: String,
    dir: PathBuf,
    client: SocketAddr,
    peer: SocketAddr,
    process: Option<Child>,
}

impl Founder {
    fn new(name: &str) -> Founder {
        static MADE: AtomicU32 = AtomicU32::new(0);
        let folder =
            format!("founder-{}-{}", std::process::id(), MADE.fetch_add(1, Ordering::Relaxed));
        let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(folder);
        fs::create_dir_all(&dir).unwrap();
        Founder {
            name: name.to_owned(),
            dir,
            client: free_addr(),
            peer: free_addr(),
            process: None,
        }
    }

    fn started(name: &str, flags: &[String]) -> Founder {
        let mut founder = Founder::new(name);
        founder.start(flags);
        founder
    }

    fn start(&mut self, flags: &[String]) {
        self.start_as(Path::new(env!("CARGO_BIN_EXE_mettled")), flags);
    }

    /// Starts the member with an empty log.
    fn start_as(&mut self, program: &Path, flags: &[String]) {
        assert!(self.process.is_none(), "{} runs", self.name);
        let (client, peer) = (format!("http://{}", self.client), format!("http://{}", self.peer));
        let mut command = Command::new(program);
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
    fn says(&self, words: &str) {
        let said = wait_until(|| self.log().contains(words));
        assert_eq!(said, Ok(()), "{words:?} is not in {}", self.log());
    }

    fn end(&mut self) -> ExitStatus {
        let process = self.process.as_mut().expect("it runs");
        wait_until(|| process.try_wait().unwrap().is_some()).expect("it ends");
        self.process.take().expect("it ran").wait().unwrap()
    }

    /// The member ends by itself, and says why.
    #[track_caller]
    fn fails(&mut self, why: &str) {
        self.says(why);
        assert_eq!(self.end().code(), Some(4));
    }

    /// The member ends in peace at SIGTERM.
    fn stop(&mut self) {
        let pid = self.process.as_ref().expect("it runs").id().to_string();
        assert!(Command::new("kill").args(["-TERM", &pid]).status().unwrap().success());
        assert!(self.end().success(), "{}", self.log());
    }

    /// What etcdctl prints, as soon as the member answers.
    #[track_caller]
    fn etcdctl(&self, words: &[&str]) -> String {
        let mut command = Command::new(on_path("etcdctl").expect("the test declares this need"));
        command.env_clear().env("ETCDCTL_API", "3").arg(format!("--endpoints={}", self.client));
        command.arg("--command-timeout=2s").args(words);
        let mut printed = Vec::new();
        let answered = wait_until(|| {
            let output = command.output().unwrap();
            printed = output.stdout;
            output.status.success()
        });
        assert_eq!(answered, Ok(()), "{words:?}: {}", self.log());
        String::from_utf8(printed).unwrap()
    }

    /// The lines of `member list`, once all these founders have said their names and client URLs.
    #[track_caller]
    fn lists(&self, founders: &[&Founder]) -> String {
        let mut list = String::new();
        let is_whole = wait_until(|| {
            list = self.etcdctl(&["member", "list"]);
            founders.iter().all(|founder| {
                let (name, client) = (format!(", {}, ", founder.name), founder.client.to_string());
                list.lines().any(|line| line.contains(&name) && line.contains(&client))
            })
        });
        assert!(is_whole.is_ok() && list.lines().count() == founders.len(), "{list}");
        list
    }
}

impl Drop for Founder {
    fn drop(&mut self) {
        if let Some(process) = &mut self.process {
            let _ = process.kill();
            let _ = process.wait();
        }
        // What a failed test leaves behind is worth a look.
        if !std::thread::panicking() {
            let _ = fs::remove_dir_all(&self.dir);
        }
    }
}

/// What a member logs while founders are missing.
const WAITS: &str = "waiting for the other founders";
