//! `--known` loads a list of known failures, and the command `known` drafts an entry for one.

use std::path::Path;

use mettle_plans::shrink::is_failure;
use mettle_reports::checks::meaning;
use mettle_scenarios::checks;
use mettle_sweep::known::{self, Known};

use super::recorded;
use super::shipped::catalog;
use crate::console::Console;
use crate::error::HarnessError;
use crate::parent::Program;
use mettle_sweep::flags::ReportFlags;

/// Returns `program` with the list that `--known` names, if it is given.
pub(crate) fn with_known(name: Option<&Path>, program: Program) -> Result<Program, HarnessError> {
    let Some(name) = name else { return Ok(program) };
    let program = recorded(name, program)?;
    let mut scenarios = program.known.iter().flat_map(|(_, list)| list.open_scenarios());
    match scenarios.find(|it| catalog().read(Path::new(it)).is_err()) {
        Some(missing) => Err(invalid(name, &format!("the scenario {missing} does not exist"))),
        None => Ok(program),
    }
}

/// Returns `program` with the list of a report, whose scenarios may be gone by now.
pub(super) fn recorded(name: &Path, program: Program) -> Result<Program, HarnessError> {
    let unreadable = |reason| HarnessError::Endpoints {
        reason,
        remedy: "pass a TOML file, or `etcd`".to_owned(),
    };
    let list = Known::parse(&known::read(name).map_err(unreadable)?, |it| meaning(it).is_some())
        .and_then(Known::require_releases);
    let list = list.map_err(|why| invalid(name, &why))?;
    // A command loads one list, so the leak is bounded.
    Ok(Program { known: Some(Box::leak(Box::new((name.to_owned(), list)))), ..program })
}

fn invalid(name: &Path, why: &str) -> HarnessError {
    HarnessError::Endpoints {
        reason: format!("{}: {}", name.display(), why.trim_end()),
        remedy: "docs/known-failures.md describes the list".to_owned(),
    }
}

/// Prints the draft of an entry for a report's failure.
pub(crate) fn draft(args: &ReportFlags, console: Console) -> Result<u8, HarnessError> {
    let verdict = recorded::verdict(&args.report)?;
    let failures = || verdict.findings.iter().filter(|it| is_failure(it));
    let finding = failures().find(|it| args.check.as_ref().is_none_or(|name| *name == it.checker));
    let finding = finding.ok_or_else(|| {
        let failed: Vec<&str> = failures().map(|it| checks::id(&it.checker)).collect();
        let (report, failed) = (args.report.display(), failed.join(", "));
        let (reason, remedy) = if failed.is_empty() {
            (
                format!("{report} has no violation"),
                "name the report of a run that failed".to_owned(),
            )
        } else {
            (format!("{report} has no violation of that check"), format!("pass one of {failed}"))
        };
        HarnessError::Endpoints { reason, remedy }
    })?;
    let draft = known::draft(&args.report, &verdict, finding, args.check.is_none());
    console.text(draft.trim_end());
    Ok(0)
}
