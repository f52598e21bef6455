//! Runs the comparison: measures one table row at a time on a `mettled` cluster and one cluster per etcd binary.

mod auth;
mod lease;
mod load;
mod restore;
mod rounds;
mod snapshot;
mod table;
mod targets;
mod watch;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use clap::{Parser, ValueEnum as _, value_parser};
use tokio::time::sleep;

use crate::members::cluster::{Cluster, Setup};
use load::{Load, Work};
use table::{Row, Table};

/// Time for a server to flush recent writes to its state file, so that they do not affect the measurement.
const SETTLE_TIME: Duration = Duration::from_secs(4);

#[derive(Parser)]
struct Arguments {
    /// Path of an etcd binary; may be repeated (default: the etcd on PATH)
    #[arg(long, value_name = "PATH")]
    peer: Vec<PathBuf>,
    /// Path of the `mettled` binary
    #[arg(long, value_name = "PATH", default_value = env!("CARGO_BIN_EXE_mettled"))]
    server: PathBuf,
    /// Seconds of load per server and table row, summed over all rounds
    #[arg(long, default_value_t = 4, value_parser = value_parser!(u64).range(1..))]
    seconds: u64,
    /// Workloads to run
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = Work::value_variants().to_vec())]
    work: Vec<Work>,
    /// Cluster sizes
    #[arg(long, value_delimiter = ',', default_value = "1,3")]
    members: Vec<usize>,
    /// Numbers of concurrent clients
    #[arg(long, value_delimiter = ',', default_value = "1,16,64,256")]
    clients: Vec<usize>,
    /// Measure the cost of authentication instead, against the first peer
    #[arg(long)]
    auth: bool,
    /// Write the Markdown page to this file instead of standard output
    #[arg(long)]
    write: Option<PathBuf>,
    /// Ignored; cargo passes it to every benchmark
    #[arg(long, hide = true)]
    bench: bool,
}

pub(crate) fn compare_all() {
    let mut arguments = Arguments::parse();
    if arguments.peer.is_empty() {
        arguments
            .peer
            .push(which::which("etcd").expect("etcd is not on PATH: pass it with --peer"));
    }
    let empty = |peer: &PathBuf| Table { version: version(peer), rows: Vec::new() };
    let mut tables: Vec<Table> = arguments.peer.iter().map(empty).collect();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap();
    if arguments.auth {
        let duration = Duration::from_secs(arguments.seconds);
        return print!(
            "{}",
            runtime.block_on(auth::table(&arguments.server, &arguments.peer[0], duration))
        );
    }
    let (snapshots, calls): (Vec<Work>, Vec<Work>) =
        arguments.work.iter().partition(|work| work.needs_full_store());
    for &members in arguments.members.iter().filter(|_| !calls.is_empty()) {
        runtime.block_on(compare(&arguments, members, &calls, &mut tables));
    }
    // Snapshot workloads get a fresh single-member cluster, so that the store holds no data from other workloads.
    if !snapshots.is_empty() {
        runtime.block_on(compare(&arguments, 1, &snapshots, &mut tables));
    }
    let page = table::page(&tables, arguments.seconds);
    if let Some(file) = &arguments.write {
        std::fs::write(file, page).unwrap();
        eprintln!("wrote {}", file.display());
    } else {
        print!("{page}");
    }
}

/// Returns the version that `etcd --version` prints.
fn version(peer: &Path) -> String {
    let output = Command::new(peer).env_clear().arg("--version").output();
    let printed = output.map_or_else(
        |error| error.to_string(),
        |output| String::from_utf8_lossy(&output.stdout).into_owned(),
    );
    let Some(version) = printed.lines().find_map(|line| line.strip_prefix("etcd Version: ")) else {
        panic!(
            "`{} --version` printed no etcd version ({printed}): --peer must be an etcd binary",
            peer.display()
        );
    };
    version.to_owned()
}

/// Starts one cluster per server binary and runs `works` on all of them.
async fn compare(arguments: &Arguments, members: usize, works: &[Work], tables: &mut [Table]) {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("compare");
    let mut clusters = Vec::new();
    for (n, server) in std::iter::once(&arguments.server).chain(&arguments.peer).enumerate() {
        let setup = Setup { server: server.clone(), flags: Vec::new(), dir: dir.clone() };
        let name = if n == 0 { "mettled".to_owned() } else { format!("etcd{n}") };
        clusters.push(Cluster::start(&setup, &name, members).await);
    }
    let duration = Duration::from_secs(arguments.seconds);
    if works.iter().any(|work| work.needs_full_store()) {
        for cluster in &clusters {
            snapshot::fill(cluster.channel(0)).await;
        }
        sleep(SETTLE_TIME).await;
    }
    for &work in works {
        let counts = if work.has_one_client() { &[1][..] } else { &arguments.clients[..] };
        for &clients in counts {
            let load = Load { members, work, clients };
            let figures = if work == Work::Restore {
                let mut tools = vec![Some(arguments.server.clone())];
                tools.extend(arguments.peer.iter().map(|peer| restore::sibling_etcdctl(peer)));
                Box::pin(restore::measure(&mut clusters, &tools)).await
            } else {
                rounds::measure(&clusters, load, duration).await.into_iter().map(Some).collect()
            };
            for (table, &etcd) in tables.iter_mut().zip(&figures[1..]) {
                let (Some(mettled), Some(etcd)) = (figures[0], etcd) else { continue };
                let row = Row { load, mettled, etcd };
                eprintln!("{row} etcd {}", table.version);
                table.rows.push(row);
            }
        }
    }
}
