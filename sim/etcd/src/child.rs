//! The child process of a run: reads one plan, runs it, checks it and reports the result.
//!
//! The plan arrives on standard input, and the [`ChildResult`] is written to standard output as one line.

use std::ffi::OsString;
use std::io::Write as _;

use clap::{Args, Parser};
use mettle_cluster::error::{EXIT_HARNESS, HarnessError};
use mettle_cluster::run::child::{self as inner, json};
pub(crate) use mettle_cluster::run::child::{ChildResult, FaultActivation, Judged};
use mettle_cluster::target::executable::Programs;
use mettle_cluster::target::real::Real;

use crate::custom::Custom;
use crate::targets;

/// Arguments of the internal `child` command
#[derive(Args, Debug)]
pub struct ChildArgs {
    #[command(flatten)]
    run: inner::RunArgs,
    /// Run against real servers, configured by this JSON; needs a build without the simulator
    #[arg(long, value_parser = json::<Real>)]
    real: Option<Real>,
    #[command(flatten)]
    programs: Programs,
}

impl ChildArgs {
    /// Returns whether the run uses real processes.
    pub fn is_real(&self) -> bool {
        self.real.is_some()
    }
}

/// Arguments of a child process started by a test. libtest owns the command line, so they are passed separately.
#[derive(Debug, Parser)]
struct TestChild {
    #[command(flatten)]
    args: ChildArgs,
}

/// Runs the plan on standard input inside a re-executed test binary, then exits the process.
pub(crate) fn child_of_test(arguments: Vec<OsString>, custom: &Custom) -> ! {
    // libtest may have printed a partial line, and the result must be on a line of its own.
    let _ = writeln!(std::io::stdout());
    let args = TestChild::parse_from(arguments).args;
    let code = child(&args, custom).unwrap_or_else(|error| {
        let _ = writeln!(std::io::stderr(), "error: {error}");
        EXIT_HARNESS
    });
    std::process::exit(code.into());
}

/// Runs the plan on standard input.
pub fn child(args: &ChildArgs, custom: &Custom) -> Result<u8, HarnessError> {
    inner::run(&args.run, custom.system.probes(), &|| {
        Ok(custom.subject(targets::choose(custom, args.programs.find()?, args.real.clone())))
    })
}
