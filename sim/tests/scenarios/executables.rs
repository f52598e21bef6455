//! Tests `--server` with the etcd on `PATH`. `cargo ci all executables` tests particular releases.

use mettle_testing::needs::ETCD;
use mettle_testing::{Failed, Need, Test};

use super::session::Expect::{File, Stderr, Stdout};
use super::session::{Line, Session};
use super::workspace::Workspace;

const PTRACE: Need = Need {
    what: "permission to use ptrace, on x86-64 Linux",
    #[cfg(all(target_os = "linux", target_env = "gnu", target_arch = "x86_64"))]
    is_met: || !matches!(mettle_ptrace::probe(), Err(mettle_ptrace::Error::NotPermitted(_))),
    #[cfg(not(all(target_os = "linux", target_env = "gnu", target_arch = "x86_64")))]
    is_met: || false,
    is_installed_by_ci: false,
};

pub(super) static SESSION: Session = Session {
    name: "etcd runs and replays",
    lines: &[
        Line {
            words: "run etcd/applied-twice --server etcd --seed 1 --report-dir report",
            code: 0,
            expected: &[
                Stdout("server     executable 3."),
                Stdout("crash at 1 of 1"),
                Stdout("not checked Raft"),
                File("report/server.json", "\"hashes\""),
                File("report/log.txt", "defragmenting"),
            ],
        },
        Line { words: "replay report", code: 0, expected: &[Stdout("same hash and same verdict")] },
        Line { words: "run report/plan.json", code: 4, expected: &[Stderr("pass `--server ")] },
        Line {
            words: "sweep report/plan.json --seeds 1..2",
            code: 4,
            expected: &[Stderr("pass `--server ")],
        },
        Line {
            words: "run etcd/applied-twice --seed 1",
            code: 3,
            expected: &[Stdout("it needs --server")],
        },
        Line {
            words: "run etcd/applied-twice --server no-such-etcd",
            code: 4,
            expected: &[Stderr("no-such-etcd: No such file")],
        },
        Line {
            words: "run etcd/applied-twice --server etcd --server-flag=--no-such-flag --seed 1",
            code: 4,
            expected: &[Stderr("not defined: -no-such-flag")],
        },
        Line {
            words: "run etcd/applied-twice --server etcd --plant R2",
            code: 4,
            expected: &[Stderr("planted bugs need the built-in server")],
        },
    ],
};

pub(super) fn tests() -> [Test; 3] {
    [
        Test::new(format!("executables::{}", SESSION.name), || SESSION.run()),
        Test::new("executables::a replay refuses a changed file", changed_file_is_refused),
        Test::new("executables::an unsynced WAL has data to lose", unsynced_wal_is_lost),
    ]
    .map(|test| test.needs(&[ETCD, PTRACE]))
}

fn changed_file_is_refused() -> Result<(), Failed> {
    let workspace = Workspace::new("changed file")?;
    let run = "run etcd/applied-twice --server etcd --server-file key --seed 1";
    let report = "target/reports/etcd-applied-twice-1-etcd";
    // Only a run with the same files replaces the report.
    for (key, suffix) in [("old", "/"), ("old", "/"), ("new", "-")] {
        workspace.write("key", key)?;
        let output = workspace.run(run, 0)?.out;
        if !output.contains(&format!("{report}{suffix}")) {
            return Err(output.into());
        }
    }
    let error = workspace.run(&format!("replay {report}"), 4)?.err;
    if !error.contains("key is missing, or is not the file that the report recorded") {
        return Err(error.into());
    }
    workspace.remove()
}

const UNSYNCED: &str = "
title = 't'
why = 'w'
cluster = { members = 1, heartbeat = '50ms', election = '250ms' }
traffic = { duration = '3s', clients = 2, pace = '40ms', watchers = 0, weights = { put = 1 } }
floor = { ok_operations = 10 }
fault = [
    { kind = 'power_loss', keep = 'none', at = '1s', for = '100ms', after = 'state:unsynced' },
    { kind = 'power_loss', keep = 'none', at = '2s', for = '100ms', after = 'probe:wal written, not yet synced' },
]";

fn unsynced_wal_is_lost() -> Result<(), Failed> {
    let workspace = Workspace::new("unsynced WAL")?;
    workspace.write("unsynced.toml", UNSYNCED)?;
    let output = workspace.run("run unsynced.toml --server etcd --seed 1", 0)?.out;
    if !output.contains("power loss 2 of 2 (2 with effect)") {
        return Err(output.into());
    }
    workspace.remove()
}
