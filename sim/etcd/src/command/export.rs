//! `export`: repeats the run of a report, and writes the members' data directories for the server's own tools.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use mettle_server::probe::NAMES;

use super::replay::stop;
use super::shrink::read;
use super::{quoted, recorded};
use crate::args::ExportArgs;
use crate::console::Console;
use crate::error::HarnessError;
use crate::parent::{self, Program, RunJob};
use mettle_world::member::Member;
use mettle_world::trace::InspectOptions;

pub(crate) fn export(args: &ExportArgs, program: Program) -> Result<u8, HarnessError> {
    let ExportArgs { report, directory, moment, force, .. } = args;
    let target =
        vacant(directory).map_err(|cause| HarnessError::Path { path: directory.clone(), cause })?;
    let program = recorded::select_system(report, *force, program)?;
    let plan = read(&report.join("plan.json"), NAMES)?;

    let stop = stop(moment, None, report, &recorded::verdict(report)?)?;
    recorded::reproduce(report, &plan, *force, program)?;
    let members = Member::all(plan.members);
    let mut job = RunJob::by(program, plan);
    job.look =
        stop.is_some().then(|| InspectOptions { stop, ..InspectOptions::default() }.argument());
    job.words.extend(["--export".into(), target.into()]);
    let when = match parent::run(&job).verdict {
        Ok(_) => "at the end of the run",
        Err(HarnessError::Stopped { .. }) => "at that moment",
        Err(error) => return Err(error),
    };
    let paths: Vec<_> = members.map(|it| quoted(&directory.join(it.to_string()))).collect();
    Console::new(false).text(&format!("the data directories {when}: {}", paths.join(" ")));
    Ok(0)
}

/// Returns the absolute path of a directory that is empty or does not exist.
fn vacant(directory: &Path) -> io::Result<PathBuf> {
    match std::fs::read_dir(directory).map(|mut entries| entries.next()) {
        Ok(Some(_)) => Err(io::Error::other("it is not empty; name a new directory")),
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        _ => std::path::absolute(directory),
    }
}
