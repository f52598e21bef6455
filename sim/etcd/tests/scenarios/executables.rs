//! Tests `--server` with the etcd on `PATH`. `cargo ci all executables` tests particular releases, and the tests
//! of 3.6 and 3.7 take their paths from the environment.

use mettle_testing::needs::ETCD;
use mettle_testing::{Failed, Need, Test};
use serde_json::json;

use super::commands::SAME_RUN;
use super::session::Expect::{File, Stderr, Stdout};
use super::session::{Line, Session, value_at};
use super::why::copy_continues_as_from_the_start;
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
                Stdout("  seed 1  (executable 3."),
                Stdout("crash_at ×1"),
                File("report/verdict.json", "Raft's messages"),
                File("report/verdict.json", "observe.committed_on_a_durable_quorum"),
                File("report/server.json", "\"hashes\""),
                File("report/log.txt", "defragmenting"),
            ],
        },
        Line { words: "replay report", code: 0, expected: &[Stdout(SAME_RUN)] },
        Line { words: "export report disks", code: 0, expected: &[Stdout("disks/m1")] },
        Line { words: "export report disks", code: 4, expected: &[Stderr("not empty")] },
        Line {
            words: "run etcd/wal-hole --server etcd --server-env ETCD_MISSPELT=1 --seed 1 --report-dir crash",
            code: 1,
            expected: &[
                File("crash/verdict.json", "ETCD_MISSPELT, because etcd 3."),
                File("crash/index.html", "\"topic\":\"stack\""),
            ],
        },
        Line {
            words: "run traffic/any-rpc --server etcd --seed 1",
            code: 0,
            expected: &[Stdout("rpc")],
        },
        Line {
            words: "run etcd/frozen-goroutine --server etcd --server-flag=--wal-dir=/data/wal --server-flag=--auto-compaction-retention=1s --seed 1",
            code: 0,
            expected: &[Stdout("raft")],
        },
        Line { words: "run etcd/frozen-goroutine --server etcd --seed 1", code: 0, expected: &[] },
        Line {
            words: "run etcd/applied-twice --server etcd --server-env GOGC",
            code: 4,
            expected: &[Stderr("expected NAME=VALUE")],
        },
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

const ETCD_3_6: &str = "METTLE_ETCD_3_6";
const ETCD_3_7: &str = "METTLE_ETCD_3_7";

const NEWER_RELEASES: Need = Need {
    what: "the paths of etcd 3.6.14 and 3.7.1 in METTLE_ETCD_3_6 and METTLE_ETCD_3_7",
    is_met: || [ETCD_3_6, ETCD_3_7].iter().all(|it| std::env::var_os(it).is_some()),
    is_installed_by_ci: false,
};

/// The arguments of `run`, with `@6` and `@7` for those releases, its exit code, and a part of its output.
const ON_NEWER_RELEASES: [(&str, i32, &str); 6] = [
    ("etcd/sorted-stream --server @7", 1, "RangeStream"),
    ("etcd/sorted-stream --server @6", 0, "PASS"),
    ("etcd/two-snapshots --server @7", 1, "snapshot backend"),
    ("etcd/frozen-goroutine --server @7", 0, "PASS"),
    ("etcd/rolling-upgrade --server @6 --swap-server @7", 0, "swap_server ×2"),
    ("etcd/downgrade --server @7 --swap-server @6", 0, "downgrade ×1"),
];

pub(super) fn tests() -> [Test; 7] {
    let which = |test: Test| test.needs(&[ETCD, PTRACE]);
    [
        which(Test::new(format!("executables::{}", SESSION.name), || SESSION.run())),
        which(Test::new("executables::a replay refuses a changed file", changed_file_is_refused)),
        which(Test::new("executables::an unsynced WAL has data to lose", unsynced_wal_is_lost)),
        which(Test::new("executables::a copy of etcd continues its run", || {
            copy_continues_as_from_the_start("etcd/wal-hole", &["--server", "etcd"])
        })),
        Test::new("executables::a copy of the built-in server continues its run", || {
            copy_continues_as_from_the_start("smoke/kill-3", &[])
        })
        .needs(&[PTRACE]),
        Test::new("executables::an old report keeps its file system", strict_posix_is_unordered),
        Test::new("executables::etcd 3.6 and 3.7", newer_releases).needs(&[NEWER_RELEASES, PTRACE]),
    ]
}

fn newer_releases() -> Result<(), Failed> {
    let workspace = Workspace::new("newer releases")?;
    let (six, seven) = (std::env::var(ETCD_3_6)?, std::env::var(ETCD_3_7)?);
    for (words, code, part) in ON_NEWER_RELEASES {
        let words = format!("run {} --seed 1", words.replace("@6", &six).replace("@7", &seven));
        let output = workspace.run(&words, code)?.out;
        // A count is followed by parentheses only if some of its faults had no effect.
        if !output.contains(part) || part.contains('×') && output.contains(&format!("{part} (")) {
            return Err(output.into());
        }
    }
    workspace.remove()
}

fn changed_file_is_refused() -> Result<(), Failed> {
    let workspace = Workspace::new("changed file")?;
    let run = "run etcd/applied-twice --server etcd --server-file key --seed 1";
    let report = "target/simulations/etcd-applied-twice-etcd/seed-1";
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

/// Older reports record `--file-system unordered` as `strict_posix`. The refusal shows what the report selects.
fn strict_posix_is_unordered() -> Result<(), Failed> {
    let workspace = Workspace::new("strict posix")?;
    workspace.write("r/verdict.json", "{}")?;
    for (is_strict, flags) in [(true, " '--file-system=unordered'"), (false, "")] {
        let manifest = json!({ "server": ["/bin/etcd"], "strict_posix": is_strict, "hashes": {} });
        workspace.write("r/server.json", &manifest.to_string())?;
        let error = workspace.run("run r/plan.json", 4)?.err;
        if !error.contains(&format!("pass `--server /bin/etcd{flags}`")) {
            return Err(error.into());
        }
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
    let output = workspace.run("run unsynced.toml --server etcd --seed 1 --json", 0)?.out;
    let count = |key| value_at(&output, &format!("/faults/0/{key}"));
    if ["fired", "effect"].map(count) != [Some(2.into()), Some(2.into())] {
        return Err(output.into());
    }
    workspace.remove()
}
