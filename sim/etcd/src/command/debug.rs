//! `replay --gdb` and `--core`, for the executables of `--server`.

use std::ffi::OsString;

use mettle_debugger::{Output, Request, Socket, Target};
use mettle_reports::verdict::Verdict;

use super::recorded::{self, SAME};
use super::shrink::asked;
use crate::console::warn;
use crate::error::HarnessError;
use crate::parent::{self, Program, RunJob};
use mettle_sweep::flags::{DebugFlags, Located, ReplayFlags};

fn words(request: &Request) -> [OsString; 2] {
    ["--request".into(), serde_json::to_string(request).expect("a request serializes").into()]
}

/// Returns the process to look inside. Fails unless its member exists, and is a process of its own.
pub(super) fn target(
    args: &DebugFlags,
    located: Option<&Located>,
    program: Program,
    members: u32,
) -> Result<Option<Target>, HarnessError> {
    if args.exec.is_some() {
        return Err(HarnessError::Usage(
            "`--exec` needs the report of a system file or of a Rust test".to_owned(),
        ));
    }
    let gdb = args.gdb_target(located).map_err(HarnessError::Usage)?;
    let Some(target) = gdb.as_ref().or(args.core.as_ref()) else { return Ok(None) };
    let target: Target = target.parse().map_err(|why: &str| HarnessError::Usage(why.to_owned()))?;
    if program.executables.is_none() {
        return Err(HarnessError::Endpoints {
            reason: "the built-in server is no process of its own".to_owned(),
            remedy: "run the simulator itself under gdb, as docs/contributing/simulating-mettled.md shows".to_owned(),
        });
    }
    let remedy = "name one of those".to_owned();
    target.require_node(members).map_err(|reason| HarnessError::Endpoints { reason, remedy })?;
    Ok(Some(target))
}

pub(super) fn ask_for_core(
    args: &ReplayFlags,
    target: Target,
    job: &mut RunJob,
) -> Result<(), HarnessError> {
    let path = args.rerun.of.report.join(target.core_name());
    let absolute =
        std::path::absolute(&path).map_err(|cause| HarnessError::Path { path, cause })?;
    job.words.extend(words(&Request { target, output: Output::Core(absolute) }));
    Ok(())
}

/// Runs the whole plan under gdb, and then compares the run with the recorded one.
pub(super) fn serve_gdb(
    args: &ReplayFlags,
    target: &Target,
    mut job: RunJob,
    recorded: &Verdict,
) -> Result<u8, HarnessError> {
    let at_ns = if let Some(Located { at_ns, .. }) =
        args.moment.locate(&args.rerun.of.report).map_err(HarnessError::Usage)?
    {
        at_ns
    } else {
        let finding = asked(recorded, args.rerun.of.check.as_deref(), &args.rerun.of.report)?;
        finding.at_ns.ok_or(HarnessError::NoViolation)?.saturating_sub(1)
    };
    let socket =
        Socket::reserve(args.debug.stdio).map_err(|cause| HarnessError::NoChild { cause })?;
    job.words.extend(words(&socket.request(target.clone())));
    job.words.extend(["--gdb-from".into(), at_ns.to_string().into()]);
    let verdict = socket.replay(|| parent::run(&job)).verdict?;
    if recorded::compare(&args.rerun.of.report, recorded, &verdict, args.rerun.force)? {
        warn(SAME);
    }
    Ok(verdict.verdict.exit_code())
}
