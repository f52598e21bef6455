//! The parts are measured one after another, each with members of its own.
//!
//! Two threads ask. One sends only the puts that are timed, so that no put waits for the client to read a list.

mod absence;
mod connections;
mod keys;
mod large;
mod leases;
mod load;
mod page;
mod rows;
mod streams;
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

/// No part comes near this quota.
const QUOTA_BYTES: u64 = 1 << 40;

/// What can be measured by itself.
#[derive(Clone, Copy, ValueEnum)]
enum Part {
    /// Many small keys, written in their order: memory, pages, lists, restart
    Keys,
    /// The same, written in no order: neighbours lie far apart in the file
    Scrambled,
    /// A large store: puts, compaction, space, restart, a laggard
    Large,
    /// Many watchers, and readers that do not read
    Watchers,
    /// The longest values, while a follower is paused
    Values,
    /// A follower that is away for a minute
    Absence,
    /// Many leases
    Leases,
    /// Many connections of clients
    Connections,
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
        }
    }

    fn beyond(self) -> &'static str {
        match self {
            Part::Keys | Part::Scrambled => keys::BEYOND,
            Part::Large => large::BEYOND,
            Part::Watchers => watchers::BEYOND,
            Part::Values => values::BEYOND,
            Part::Absence => absence::BEYOND,
            Part::Leases => leases::BEYOND,
            Part::Connections => connections::BEYOND,
        }
    }

    async fn measure(self, arguments: &Arguments, setup: &Setup, rows: &Rows) {
        let rest = "the rest of this part";
        let filled_by = |stride| keys::measure(setup, arguments.keys, stride, rows);
        let measuring = match self {
            Part::Keys => rows.attempt(rest, filled_by(1)),
            Part::Scrambled => rows.attempt(rest, filled_by(data::STRIDE)),
            Part::Large => rows.attempt(rest, large::measure(setup, arguments.large_keys, rows)),
            Part::Watchers => rows.attempt(rest, watchers::measure(setup, rows)),
            Part::Values => rows.attempt(rest, values::measure(setup, rows)),
            Part::Absence => rows.attempt(rest, absence::measure(setup, rows)),
            Part::Leases => rows.attempt(rest, leases::measure(setup, rows)),
            Part::Connections => rows.attempt(rest, connections::measure(setup, rows)),
        };
        measuring.await;
    }
}

#[derive(Parser)]
struct Arguments {
    /// What is measured
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = Part::value_variants().to_vec())]
    parts: Vec<Part>,
    /// The program `mettled`
    #[arg(long, value_name = "PATH", default_value = env!("CARGO_BIN_EXE_mettled"))]
    server: PathBuf,
    /// One more word for the command line of every member; may be repeated
    #[arg(long, allow_hyphen_values = true)]
    flag: Vec<String>,
    /// Where the members keep their data, which is removed, and their logs, which stay
    #[arg(long, value_name = "PATH")]
    dir: Option<PathBuf>,
    /// How many keys the parts `keys` and `scrambled` have
    #[arg(long, default_value_t = 1_000_000, value_parser = value_parser!(u64).range(1_000..=data::KEYS_MAX))]
    keys: u64,
    /// How many keys the part `large` has
    #[arg(long, default_value_t = 10_000_000, value_parser = value_parser!(u64).range(1_000..=data::KEYS_MAX))]
    large_keys: u64,
    /// Replace the sections of the measured parts in this file
    #[arg(long, value_name = "FILE")]
    write: Option<PathBuf>,
    /// What cargo gives to every benchmark
    #[arg(long, hide = true)]
    bench: bool,
}

/// Ends with 1 if a step has failed or a signal has come. A bar that is missed is a figure, and no failure.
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
    eprintln!("the logs of the members are in {}", setup.dir.display());
    let runtime = Builder::new_current_thread().enable_all().build().unwrap();
    let is_whole = runtime.block_on(async {
        // A signal drops the part that runs, and with it its members and their data.
        let mut interrupt = signal(SignalKind::interrupt()).unwrap();
        let mut terminate = signal(SignalKind::terminate()).unwrap();
        tokio::select! {
            biased;
            _ = interrupt.recv() => false,
            _ = terminate.recv() => false,
            is_whole = measure_parts(&arguments, &setup) => is_whole,
        }
    });
    if !is_whole {
        std::process::exit(1);
    }
}

/// Whether no step has failed. The file is written after each part.
async fn measure_parts(arguments: &Arguments, setup: &Setup) -> bool {
    let order: Vec<&str> = Part::value_variants().iter().copied().map(Part::name).collect();
    let mut is_whole = true;
    for &part in &arguments.parts {
        eprintln!("part {}", part.name());
        let rows = Rows::default();
        part.measure(arguments, setup, &rows).await;
        is_whole &= !rows.has_failure();
        let section = page::section(part.name(), &arguments.flag, &rows.table(), part.beyond());
        if let Some(file) = &arguments.write {
            let mut page = Page::read(file);
            page.replace(&section);
            std::fs::write(file, page.into_text(&order)).unwrap();
            eprintln!("written to {}", file.display());
        } else {
            println!("## {section}\n");
        }
    }
    is_whole
}
