//! `replay --gdb` and `--core`, for the executables of `--server`.

use std::ffi::OsString;

use mettle_debugger::{Output, Request, Socket, Target};
use mettle_reports::verdict::Verdict;

use super::recorded::{self, SAME};
use super::shrink::asked;
use crate::args::{DebugArgs, ReplayArgs};
use crate::console::warn;
use crate::error::HarnessError;
use crate::parent::{self, Program, RunJob};

fn words(request: &Request) -> [OsString; 2] {
    ["--request".into(), serde_json::to_string(request).expect("a request serializes").into()]
}

/// Fails unless the member to look inside exists, and is a process of its own.
pub(super) fn require_executable(
    args: &DebugArgs,
    program: Program,
    members: u32,
) -> Result<(), HarnessError> {
    let Some(target) = args.gdb.as_ref().or(args.core.as_ref()) else { return Ok(()) };
    if program.executables.is_none() {
        return Err(HarnessError::Endpoints {
            reason: "the built-in server is no process of its own".to_owned(),
            remedy: "run the simulator itself under gdb, as docs/debugging.md shows".to_owned(),
        });
    }
    let remedy = "name one of those".to_owned();
    target.require_node(members).map_err(|reason| HarnessError::Endpoints { reason, remedy })
}

pub(super) fn ask_for_core(args: &ReplayArgs, job: &mut RunJob) -> Result<(), HarnessError> {
    let Some(target) = args.debug.core.clone() else { return Ok(()) };
    let path = args.report_dir.join(target.core_name());
    let absolute =
        std::path::absolute(&path).map_err(|cause| HarnessError::Path { path, cause })?;
    job.words.extend(words(&Request { target, output: Output::Core(absolute) }));
    Ok(())
}

/// Runs the whole plan under gdb, and then compares the run with the recorded one.
pub(super) fn serve_gdb(
    args: &ReplayArgs,
    target: &Target,
    mut job: RunJob,
    recorded: &Verdict,
) -> Result<u8, HarnessError> {
    let at_ns = if let Some(at_ns) = args.stop.at {
        at_ns
    } else {
        let finding = asked(recorded, args.checker.as_deref(), &args.report_dir)?;
        finding.at_ns.ok_or(HarnessError::NoViolation)?.saturating_sub(1)
    };
    let socket =
        Socket::reserve(args.debug.stdio).map_err(|cause| HarnessError::NoChild { cause })?;
    job.words.extend(words(&socket.request(target.clone())));
    job.words.extend(["--gdb-from".into(), at_ns.to_string().into()]);
    let verdict = parent::run(&job).verdict?;
    if recorded::compare(recorded, &verdict, args.force)? {
        warn(SAME);
    }
    Ok(verdict.verdict.exit_code())
}
