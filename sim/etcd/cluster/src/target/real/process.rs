//! Spawns and signals one member's process.

use std::fs::OpenOptions;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use mettle_scenarios::settings::ClusterSettings;
use mettle_world::member::Member;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::ports::MemberAddresses;

/// The server binary and its data location.
#[derive(Clone, Debug)]
pub struct Server {
    /// Path of the binary: `mettled` or `etcd`.
    pub program: PathBuf,
    /// The directory for the members' data and logs.
    pub data: PathBuf,
}

impl Server {
    fn log(&self, member: Member) -> PathBuf {
        self.data.join(format!("{member}.log"))
    }

    /// Returns the last line of a member's log, or the panic message if the log ends with a Go stack trace.
    pub(super) fn last_log_line(&self, member: Member) -> String {
        let log = std::fs::read(self.log(member)).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        // A Go program prints the panic message first, and then its stack.
        let mut newest_first = log.lines().rev().filter(|line| !line.trim().is_empty());
        let last = newest_first.next().unwrap_or("(the log is empty)");
        let panic = newest_first
            .find(|line| line.starts_with("panic: "))
            .filter(|_| last.starts_with('\t'));
        panic.unwrap_or(last).to_owned()
    }

    /// Starts a member's process, which the kernel kills when the harness exits.
    ///
    /// Uses only flags that etcd 3.4 and all later versions accept. The user's `flags` come last and take precedence.
    pub(super) fn start(
        &self,
        member: Member,
        doors: &MemberAddresses,
        cluster: &str,
        settings: &ClusterSettings,
        flags: &[String],
    ) -> io::Result<Child> {
        let log = OpenOptions::new().create(true).append(true).open(self.log(member))?;
        let (client, peer) = (format!("http://{}", doors.client), format!("http://{}", doors.peer));
        let mut command = Command::new(&self.program);
        command
            .env_clear()
            .args(["--name", &member.to_string()])
            .arg("--data-dir")
            .arg(self.data.join(member.to_string()))
            .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
            .args(["--listen-peer-urls", &peer])
            .args(["--initial-advertise-peer-urls", &format!("http://{}", doors.proxy)])
            .args(["--initial-cluster", cluster, "--initial-cluster-token", "mettle-real"])
            .args(["--heartbeat-interval", &settings.heartbeat_ms.to_string()])
            .args(["--election-timeout", &settings.election_ms.to_string()])
            .args(["--snapshot-count", &settings.snapshot_count.to_string()])
            // The clients ping every 2 s. By default etcd closes an idle connection after three such pings.
            .args(["--grpc-keepalive-min-time", "1s"])
            .args(flags)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .process_group(0);
        mettle_sweep::child::end_with_parent(&mut command, libc::SIGKILL);
        command.spawn()
    }
}

/// Sends a signal to a child process that has not been reaped.
pub(super) fn signal(child: &Child, signal: Signal) -> bool {
    kill(Pid::from_raw(child.id() as i32), signal).is_ok()
}
