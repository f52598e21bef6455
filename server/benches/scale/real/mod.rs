//! Runs the parts of the scale test one at a time, each on a new cluster.
//!
//! The timed puts have their own client thread, so that decoding a large list response cannot delay them.

mod caches;
mod connections;
mod follower_outage;
mod keys;
mod large;
mod leases;
mod load;
mod page;
mod roles;
mod rows;
mod streams;
mod unread_lists;
mod values;
mod watchers;

use std::path::{Path, PathBuf};

use clap::{Parser, ValueEnum, value_parser};
use real_tokio::signal::unix::{SignalKind, signal};
use tokio::runtime::Builder;

use crate::members::cluster::Setup;
use crate::members::data;
use page::Page;
use rows::Rows;

/// A backend quota that no part reaches.
const QUOTA_BYTES: u64 = 1 << 40;

/// A group of measurements that can run independently.
#[derive(Clone, Copy, ValueEnum)]
enum Part {
    /// Many small keys, written in key order: memory, pagination, lists, restart
    Keys,
    /// Like `keys`, but written in scrambled order, so adjacent keys are far apart on disk
    Scrambled,
    /// A large store: puts, compaction, disk usage, restart, learner catch-up
    Large,
    /// Many watchers, including clients that never read
    Watchers,
    /// Values of the maximum size, while a follower is paused
    Values,
    /// A follower that is down for a minute
    Absence,
    /// Many leases
    Leases,
    /// Many client connections
    Connections,
    /// The client's watch cache and the proxy; needs `etcd`
    Caches,
    /// Clients of the proxy that do not read their lists
    Unread,
    /// An arbiter, and the cost of follower commit
    Roles,
}

impl Part {
    fn name(self) -> &'static str {
        match self {
            Part::Keys => "keys",
            Part::Scrambled => "scrambled",
            Part::Large => "large",
            Part::Watchers => "watchers",
            Part::Values => "values",
            Part::Absence => "absence",
            Part::Leases => "leases",
            Part::Connections => "connections",
            Part::Caches => "caches",
            Part::Unread => "unread",
            Part::Roles => "roles",
        }
    }

    fn limits(self) -> &'static str {
        match self {
            Part::Keys | Part::Scrambled => keys::LIMITS,
            Part::Large => large::LIMITS,
            Part::Watchers => watchers::LIMITS,
            Part::Values => values::LIMITS,
            Part::Absence => follower_outage::LIMITS,
            Part::Leases => leases::LIMITS,
            Part::Connections => connections::LIMITS,
            Part::Caches => caches::LIMITS,
            Part::Unread => unread_lists::LIMITS,
            Part::Roles => roles::LIMITS,
        }
    }

    async fn measure(self, arguments: &Arguments, setup: &Setup, rows: &Rows) {
        let rest = "remaining steps";
        let filled_by = |stride| keys::measure(setup, arguments.keys, stride, rows);
        let measuring = match self {
            Part::Keys => rows.attempt(rest, filled_by(1)),
            Part::Scrambled => rows.attempt(rest, filled_by(data::STRIDE)),
            Part::Large => rows.attempt(rest, large::measure(setup, arguments.large_keys, rows)),
            Part::Watchers => rows.attempt(rest, watchers::measure(setup, rows)),
            Part::Values => rows.attempt(rest, values::measure(setup, rows)),
            Part::Absence => rows.attempt(rest, follower_outage::measure(setup, rows)),
            Part::Leases => rows.attempt(rest, leases::measure(setup, rows)),
            Part::Connections => rows.attempt(rest, connections::measure(setup, rows)),
            Part::Caches => rows.attempt(rest, caches::measure(setup, rows)),
            Part::Unread => rows.attempt(rest, unread_lists::measure(setup, rows)),
            Part::Roles => rows.attempt(rest, roles::measure(setup, rows)),
        };
        measuring.await;
    }
}

#[derive(Parser)]
struct Arguments {
    /// Parts to run
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = Part::value_variants().to_vec())]
    parts: Vec<Part>,
    /// Path of the `mettled` binary
    #[arg(long, value_name = "PATH", default_value = env!("CARGO_BIN_EXE_mettled"))]
    server: PathBuf,
    /// Extra command-line argument for every member; may be repeated
    #[arg(long, allow_hyphen_values = true)]
    flag: Vec<String>,
    /// Directory for the members' data (deleted afterwards) and logs (kept)
    #[arg(long, value_name = "PATH")]
    dir: Option<PathBuf>,
    /// Number of keys in the parts `keys` and `scrambled`
    #[arg(long, default_value_t = 1_000_000, value_parser = value_parser!(u64).range(1_000..=data::KEYS_MAX))]
    keys: u64,
    /// Number of keys in the part `large`
    #[arg(long, default_value_t = 10_000_000, value_parser = value_parser!(u64).range(1_000..=data::KEYS_MAX))]
    large_keys: u64,
    /// Update this Markdown file, replacing only the sections of the parts that run
    #[arg(long, value_name = "FILE")]
    write: Option<PathBuf>,
    /// Ignored; cargo passes it to every benchmark
    #[arg(long, hide = true)]
    bench: bool,
}

/// Runs the selected parts. Exits with status 1 on a failed step or a signal. A missed target is not a failure.
pub(crate) fn measure_all() {
    let arguments = Arguments::parse();
    let mut flags = vec![format!("--quota-backend-bytes={QUOTA_BYTES}")];
    flags.extend_from_slice(&arguments.flag);
    let own_dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("scale");
    let setup = Setup {
        server: arguments.server.clone(),
        flags,
        dir: arguments.dir.clone().unwrap_or(own_dir),
    };
    eprintln!("member logs are in {}", setup.dir.display());
    let runtime = Builder::new_current_thread().enable_all().build().unwrap();
    let all_ok = runtime.block_on(async {
        // A signal drops the running part, which kills its members and deletes their data.
        let mut interrupt = signal(SignalKind::interrupt()).unwrap();
        let mut terminate = signal(SignalKind::terminate()).unwrap();
        tokio::select! {
            biased;
            _ = interrupt.recv() => false,
            _ = terminate.recv() => false,
            all_ok = measure_parts(&arguments, &setup) => all_ok,
        }
    });
    if !all_ok {
        std::process::exit(1);
    }
}

/// Runs the parts, updating the page after each. Returns whether every step succeeded.
async fn measure_parts(arguments: &Arguments, setup: &Setup) -> bool {
    let order: Vec<&str> = Part::value_variants().iter().copied().map(Part::name).collect();
    let mut all_ok = true;
    for &part in &arguments.parts {
        eprintln!("running part {}", part.name());
        let rows = Rows::default();
        part.measure(arguments, setup, &rows).await;
        all_ok &= !rows.has_failure();
        let section = page::section(part.name(), &arguments.flag, &rows.table(), part.limits());
        if let Some(file) = &arguments.write {
            let mut page = Page::read(file);
            page.replace(&section);
            std::fs::write(file, page.into_text(&order)).unwrap();
            eprintln!("wrote {}", file.display());
        } else {
            println!("## {section}\n");
        }
    }
    all_ok
}
