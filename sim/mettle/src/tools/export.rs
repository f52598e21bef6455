//! `cargo mettle export`: writes a node's disk as it was after a crash, or all disks at one time.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use mettle_checker::display::time;
use mettle_reports::program;
use mettle_reports::verdict::Verdict;
use mettle_scenarios::Plan;
use mettle_world::member::Member;

use super::Problem;
use super::arguments::Export;
use super::failure::wanted;
use super::replay::{member, moment_ns};
use super::runner::Runner;
use crate::crash::{Crash, last_before};
use crate::job::Judged;

/// Maximum number of crashes that are listed without `--list`.
const SHOWN_CRASHES: usize = 10;

impl Export {
    /// Returns the directory to write to, unless only the list is wanted.
    fn destination(&self) -> Result<Option<PathBuf>, Problem> {
        let Some(path) = self.dir.as_deref().map(program::resolve) else { return Ok(None) };
        match std::fs::read_dir(&path).map(|mut entries| entries.next()) {
            Ok(Some(_)) => Err(Problem::Error(format!("{} is not empty", path.display()))),
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(Problem::Error(format!("{}: {error}", path.display())))
            }
            _ => Ok(Some(path)),
        }
    }

    fn choose(
        &self,
        Judged { crashes, verdict, .. }: &Judged,
        node: Option<u32>,
    ) -> Result<usize, String> {
        if let Some(number) = self.crash {
            let index = number.checked_sub(1).filter(|index| *index < crashes.len());
            return index.ok_or_else(|| format!("there is no crash {number}"));
        }
        let finding = wanted(verdict, None).map_err(|_| "the run passes")?;
        last_before(crashes, finding, node).ok_or_else(|| match node {
            Some(node) => format!("m{node} did not crash before the failure"),
            None => "no node crashed before the failure".to_owned(),
        })
    }
}

/// Lists up to `most` crashes around the chosen one.
fn listing(crashes: &[Crash], chosen: Option<usize>, most: usize) -> String {
    if crashes.is_empty() {
        return "the run has no crash".to_owned();
    }
    let first =
        chosen.unwrap_or(0).saturating_sub(most / 2).min(crashes.len().saturating_sub(most));
    let mut lines = vec!["the crashes, for `--crash N`:".to_owned()];
    for (index, crash) in crashes.iter().enumerate().skip(first).take(most) {
        let mark = if chosen == Some(index) { '*' } else { ' ' };
        lines.push(format!("{mark} {:>3}  {crash}", index + 1));
    }
    lines.extend((most < crashes.len()).then(|| format!("`--list` shows all {}", crashes.len())));
    lines.join("\n")
}

impl Runner {
    fn export_all(
        &self,
        report: &Path,
        (plan, recorded): (Plan, Verdict),
        at_ns: u64,
        directory: PathBuf,
    ) -> Result<String, Problem> {
        let nodes = Member::all(plan.members)
            .map(|member| directory.join(member.to_string()).display().to_string());
        let text = format!(
            "wrote the disks at {} to {}",
            time(at_ns),
            nodes.collect::<Vec<_>>().join(", ")
        );
        let mut job = self.job(plan);
        job.observation.stop_ns = Some(at_ns);
        job.output.export_all = Some(directory);
        self.run_to_stop(&job, report, &recorded, false).map(|_| text)
    }

    pub(super) fn export(&mut self, request: &Export) -> Result<String, Problem> {
        let destination = request.destination()?;
        let (report, recorded) = (&*request.report, self.read(&request.report)?);
        if let Some((directory, at_ns)) =
            destination.clone().zip(moment_ns(&request.moment, report, &recorded.1, None)?)
        {
            self.pin_files(report);
            return self.export_all(report, recorded, at_ns, directory);
        }
        let (plan, judged) = self.reproduce(report, false)?;
        let node = request.node.as_deref().map(|name| member(name, &judged.verdict)).transpose()?;
        let (crashes, chosen) = (&judged.crashes, request.choose(&judged, node.map(u32::from)));
        let Some(directory) = destination else {
            return Ok(listing(crashes, chosen.ok(), usize::MAX));
        };
        let choices = listing(crashes, chosen.clone().ok(), SHOWN_CRASHES);
        let index = chosen.map_err(|error| Problem::Error(format!("{error}; {choices}")))?;
        let crash = &crashes[index];
        let mut lines =
            vec![format!("wrote the disk after the {crash} to {}", directory.display())];
        lines.extend(crash.lost.iter().flatten().map(|line| format!("  {line}")));
        let mut job = self.job(plan);
        job.observation.exported_crash = Some(index);
        job.output.export = Some((directory, crash.clone()));
        self.run(&job)?;
        Ok(format!("{}\n\n{choices}", lines.join("\n")))
    }
}
