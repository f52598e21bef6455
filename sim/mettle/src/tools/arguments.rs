//! The command lines of `cargo mettle` and `mettle`. They do without clap's macros, which every user would have to compile.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Arg, ArgAction, ArgGroup, ArgMatches, Args as _, Command, value_parser};
use mettle_sweep::flags::{MergeFlags, SweepFlags};

use crate::FileSystem;

const REPORT_DIR: &str = "Write the reports here [default: target/simulations/NAME]";

/// A command, with the values of its options.
pub(super) struct Arguments {
    pub(super) verb: String,
    pub(super) values: ArgMatches,
}

impl Arguments {
    pub(super) fn parse(
        grammar: Command,
        arguments: Vec<OsString>,
    ) -> clap::error::Result<Arguments> {
        let mut all = grammar.try_get_matches_from(arguments)?;
        let (verb, values) = all.remove_subcommand().expect("a command is required");
        Ok(Arguments { verb, values })
    }

    pub(super) fn get<T: Clone + Send + Sync + 'static>(&self, name: &str) -> Option<T> {
        self.values.get_one(name).cloned()
    }

    /// Returns the values that `--set` gives to variables.
    pub(super) fn settings(&self) -> BTreeMap<String, String> {
        self.values.get_many("set").into_iter().flatten().cloned().collect()
    }

    pub(super) fn has(&self, flag: &str) -> bool {
        self.values.get_flag(flag)
    }

    pub(super) fn report(&self) -> PathBuf {
        self.get("REPORT").expect("every command has a report")
    }

    pub(super) fn time_limit(&self) -> Option<Duration> {
        self.get("max-seconds").map(Duration::from_secs)
    }
}

fn path(name: &'static str, help: &'static str) -> Arg {
    Arg::new(name).help(help).value_parser(value_parser!(PathBuf))
}

fn flag(name: &'static str, help: &'static str) -> Arg {
    Arg::new(name).long(name).help(help).action(ArgAction::SetTrue)
}

fn option(name: &'static str, value: &'static str, help: &'static str) -> Arg {
    Arg::new(name).long(name).value_name(value).help(help)
}

fn command(verb: &'static str, about: &'static str) -> Command {
    Command::new(verb).about(about).arg(path("REPORT", "The report directory").required(true))
}

pub(super) fn grammar() -> Command {
    let check = option("check", "CHECK", "Take the failure of this check instead of the first");
    let limit = option(
        "max-seconds",
        "S",
        "End the search after this many seconds, and report the result so far",
    );
    let jobs = option("jobs", "N", "The number of parallel runs [default: one for each core]")
        .value_parser(value_parser!(NonZeroUsize));
    let limited =
        [check.clone(), limit.value_parser(value_parser!(u64)).default_value("600"), jobs];
    let commands = [
        replay().arg(check.clone()),
        command("shrink", "Find the smallest run that fails in the same way").args(&limited),
        command("why", "Find when the failure became inevitable, and which faults caused it")
            .args(&limited),
        export(),
        command(
            "save",
            "Save a report's plan to a small file, which a test can run with `.plan(FILE)`",
        )
        .arg(path("FILE", "A new file, such as tests/plans/lost-write.json").required(true)),
        command(
            "known",
            "Print a draft of the entry that makes the failure a known one, for `.known(FILE)`",
        )
        .arg(check),
        sweep(),
        MergeFlags::augment_args(Command::new("merge"))
            .about("Combine the checkpoint files of a sweep's shards"),
    ];
    let about =
        "Investigates the report of a simulation test, by starting the test program that it names";
    Command::new("cargo mettle")
        .bin_name("cargo mettle")
        .no_binary_name(true)
        .about(about)
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommands(commands)
}

/// Returns the grammar of `mettle`. Its `run` and `sweep` take a system file in place of a report.
pub(super) fn standalone_grammar() -> Command {
    let of_system = [
        option("set", "NAME=VALUE", "Give a variable of the file another value; can be repeated")
            .value_parser(setting)
            .action(ArgAction::Append),
        option("plan", "FILE", "Take the faults and operations from a saved plan")
            .value_parser(value_parser!(PathBuf)),
    ];
    let file = |arg: Arg| arg.value_name("FILE").help("The system file, such as redis.toml");
    let run = Command::new("run")
        .about("Run a system file with one seed, and write a report")
        .args([
            file(path("REPORT", "").required(true)),
            option("seed", "N", "The seed [default: 0, or that of the plan]")
                .value_parser(value_parser!(u64)),
            option("known", "FILE", "Count the failures that this file lists, instead of failing")
                .value_parser(value_parser!(PathBuf)),
            option("report-dir", "DIR", REPORT_DIR).value_parser(value_parser!(PathBuf)),
        ])
        .args(run_options());
    let sweep = sweep()
        .about("Run a system file with many seeds, and shrink the first failure")
        .mut_arg("REPORT", file)
        .mut_arg("report-dir", |arg| arg.help(REPORT_DIR))
        .mut_arg("seeds", |arg| {
            arg.required_unless_present(clap::builder::Resettable::Reset)
                .help("Seeds and ranges, such as 0..100 (100 excluded) or 3,9 [default: from 0 for a minute, at least ten]")
        });
    let of_reports = grammar()
        .get_subcommands()
        .filter(|it| it.get_name() != "sweep")
        .zip(1..)
        .map(|(command, place)| command.clone().display_order(place))
        .collect::<Vec<_>>();
    Command::new("mettle")
        .bin_name("mettle")
        .version(env!("CARGO_PKG_VERSION"))
        .no_binary_name(true)
        .about(
            "Tests Linux programs in a deterministic simulation of their network, disks and clocks",
        )
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommand(init().display_order(0))
        .subcommands([run, sweep].map(|it| it.args(&of_system).display_order(0)))
        .subcommands(of_reports)
        .mut_subcommand("save", |it| it.about("Save a report's plan to a small file, for `--plan`"))
        .mut_subcommand("known", |it| {
            it.about("Print a draft of the entry that makes the failure a known one, for `--known`")
        })
}

fn init() -> Command {
    Command::new("init")
        .about("Write a system file, from a Compose file or with a toy server")
        .args([
            path(
                "COMPOSE",
                "The Compose file [default: the one in this directory, if there is one]",
            ),
            option(
                "model",
                "MODEL",
                "Write a client for this model, such as list-append [default: map]",
            ),
            option(
                "language",
                "LANGUAGE",
                "Write it in python, go, java, node or rust [default: python]",
            ),
        ])
}

/// Returns the options that change each run.
fn run_options() -> [Arg; 3] {
    [
        flag("no-holds", "Hold no thread back while the others of its node run"),
        option(
            "faults",
            "KINDS",
            "Draw these kinds of fault instead, such as kill,sync_error; `all` has every kind that damages no data",
        ),
        option(
            "max-run-seconds",
            "S",
            "End a run without a verdict after this much real time [default: 600]",
        )
        .value_parser(value_parser!(u64).range(1..=1_000_000)),
    ]
}

fn setting(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("write NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

/// Adds the options that name a time in a run, as the group `moment`.
fn with_moment(command: Command, at: &'static str, before_violation: &'static str) -> Command {
    let time = option("at", "TIME", at).value_parser(mettle_scenarios::time::parse_moment_ns);
    command
        .args([time, flag("before-violation", before_violation)])
        .group(ArgGroup::new("moment").args(["at", "before-violation"]))
}

fn replay() -> Command {
    let process = |name, help| option(name, "NODE", help).requires("moment");
    let about =
        "Run a report's plan again: to compare the result with the recorded one, or to look inside";
    with_moment(
        command("replay", about),
        "Stop at this simulated time, such as 12.345s, and describe each node",
        "Stop just before the violation, and print the last events and each node",
    )
    .args([
        process(
            "gdb",
            "Instead of stopping, let gdb attach to this node, or to a process such as m2:postgres",
        ),
        flag("stdio", "Serve gdb on the standard streams, for `target remote | COMMAND`")
            .requires("gdb"),
        process("core", "Also write a core file of this node or process into the report")
            .conflicts_with("gdb"),
    ])
}

fn export() -> Command {
    with_moment(
        command("export", "Write a node's disk as it was after the last crash before the failure, or all disks at one time"),
        "Write all disks as they are at this simulated time, such as 12.345s",
        "Write all disks as they are just before the violation",
    )
    .args(
        [
            path(
                "DIR",
                "A new or empty directory, which gets the contents of the node's data directory",
            )
            .required_unless_present("list"),
            option("node", "NODE", "Take this node's last crash before the failure, such as m2")
                .value_parser(node)
                .conflicts_with_all(["crash", "moment"]),
            option("crash", "N", "Take the crash with this number in the list")
                .value_parser(value_parser!(usize)).conflicts_with("moment"),
            flag("list", "Only list the crashes").conflicts_with_all(["DIR", "node", "crash", "moment"]),
        ],
    )
}

fn sweep() -> Command {
    let command = Command::new("sweep").about("Run the test with other seeds").arg(
        path("REPORT", "Any report directory of the test, or the directory that holds them")
            .required(true),
    );
    let shrinks =
        "Shrink each example for at most this many seconds; 0 for not at all [default: 60]";
    SweepFlags::augment_args(command)
        .mut_arg("shrink-seconds", |arg| arg.help(shrinks))
        .mut_arg("shrink", |arg| arg.help("Shrink an example of each failure, as is the default"))
        .mut_arg("keep-going", |arg| arg.help("Continue after a failure, and group the failures"))
        .args([
            option("crash-points", "N", "Also try up to this many crash points of each seed")
                .value_parser(value_parser!(usize)),
            option(
                "file-system",
                "PROFILE",
                "Replace the test's file-system profile: posix, journalled or unordered",
            )
            .value_parser(file_system),
        ])
        .args(run_options())
}

fn node(text: &str) -> Result<u32, &'static str> {
    text.strip_prefix('m').unwrap_or(text).parse().map_err(|_| "write a node's name, such as m2")
}

fn file_system(text: &str) -> serde_json::Result<FileSystem> {
    serde_json::from_value(text.into())
}
