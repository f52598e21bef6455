//! Reads and checks one history, and maps the result to an exit code.

use mettle_check::log::Settings;
use mettle_page::verdict::VerdictView;
use std::path::Path;
use std::process::ExitCode;

use mettle_check::import::{self, Recording};
use mettle_checker::history::ReadError;
use mettle_checker::{Examination, Verdict};

use super::args::Args;
use super::progress::Progress;

/// The result for one file.
pub(crate) struct Checked {
    /// The file as named on the command line.
    pub(crate) file: String,
    /// The history and its report, or the reason why the file cannot be read.
    pub(crate) outcome: Result<(Recording, Examination), ReadError>,
}

/// Exit statuses, in order of increasing severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Exit {
    Legal,
    Unknown,
    BadInput,
    Broken,
}

impl Exit {
    /// Returns the process exit code.
    pub(crate) fn code(self) -> ExitCode {
        ExitCode::from(match self {
            Exit::Legal => 0,
            Exit::Broken => 1,
            Exit::Unknown => 3,
            Exit::BadInput => 4,
        })
    }
}

impl Checked {
    /// Reads and checks the history at `path`.
    ///
    /// `set` and `queue` are also the usual names of two linearizable objects. A history that passes only as the weaker
    /// model gets no verdict until the user says which is meant.
    pub(crate) fn of(path: &Path, args: &Args, progress: &Progress) -> Self {
        let checked = Checked::with(path, args, &args.settings(), progress);
        let Some((stricter, own_name)) =
            args.stricter_model().filter(|_| checked.exit() == Exit::Legal)
        else {
            return checked;
        };
        let Checked { file, outcome } = checked;
        // One history at a time must fit into the memory limit.
        drop(outcome);
        let settings = Settings { model: Some(stricter), ..args.settings() };
        let cause = if file == "-" {
            "the name of the model has two meanings, and a stream can be checked for only one"
                .to_owned()
        } else if Checked::with(path, args, &settings, progress).exit() == Exit::Broken {
            format!(
                "the history passes if the order of elements does not matter, and fails as `{}`",
                stricter.name()
            )
        } else {
            return Checked::with(path, args, &args.settings(), progress);
        };
        let remedy =
            format!("say which you mean: --model {own_name}, or --model {}", stricter.name());
        Checked { outcome: Err(ReadError { file: file.clone(), line: None, cause, remedy }), file }
    }

    fn with(path: &Path, args: &Args, settings: &Settings, progress: &Progress) -> Self {
        progress.show("reading");
        let input = import::open_with_context(path, args.format(), args.limits(), settings);
        let input = input.and_then(|(mut input, context)| {
            if let Recording::Log(log) = &mut input {
                log.promise(&args.promises()).map_err(|cause| ReadError {
                    file: path.display().to_string(),
                    line: None,
                    cause: cause.to_owned(),
                    remedy: "pass history.edn, or promise no delay".to_owned(),
                })?;
            }
            Ok((input, context))
        });
        let outcome = input.map(|(input, context)| {
            progress.show(&format!("checking {} records", input.len()));
            let report = match (&input, context) {
                (Recording::Etcd { history, .. }, Some(mut context)) => {
                    context.releases = args.server_release.clone().unwrap_or(context.releases);
                    context.check(history, &args.options()).0
                }
                (Recording::Etcd { history, .. }, None) => {
                    args.releases().examine(history, &args.options())
                }
                (Recording::Log(log), _) => {
                    Examination::new(log.check(&args.options()), log.not_checked.clone())
                }
            };
            (input, report)
        });
        Checked { file: path.display().to_string(), outcome }
    }

    /// Returns the verdict as a reader sees it, unless the file could not be read.
    pub(crate) fn view(&self, args: &Args) -> Option<VerdictView> {
        let (recording, examination) = self.outcome.as_ref().ok()?;
        Some(mettle_check::view::of(&self.file, recording, examination, &args.promises()))
    }

    /// Returns the details of a workload's verdict.
    pub(crate) fn workload(&self) -> Option<&mettle_workloads::Verdict> {
        let Ok((Recording::Log(log), _)) = &self.outcome else { return None };
        log.workload_verdict()
    }

    /// Returns what was not checked.
    pub(crate) fn not_checked(&self) -> Vec<String> {
        let skipped = self.outcome.iter().flat_map(|(_, examination)| examination.skipped.lines());
        skipped
            .chain(
                self.workload().into_iter().flat_map(mettle_workloads::Verdict::not_checked_lines),
            )
            .collect()
    }

    /// Returns the names of the checks that had no case. They have not passed.
    pub(crate) fn not_tested(&self) -> Vec<&'static str> {
        let checks = self.outcome.iter().flat_map(|(_, examination)| &examination.report.checks);
        checks
            .filter(|it| it.examined == 0 && it.verdict == Verdict::Legal)
            .map(|it| it.name)
            .collect()
    }

    /// Returns the exit status for this result.
    pub(crate) fn exit(&self) -> Exit {
        match self.outcome.as_ref().map(|(_, it)| &it.report.verdict) {
            Err(_) => Exit::BadInput,
            Ok(Verdict::Legal) => Exit::Legal,
            Ok(Verdict::Broken(_)) => Exit::Broken,
            Ok(Verdict::Unknown(_)) => Exit::Unknown,
        }
    }
}
