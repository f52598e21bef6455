//! The journal of candidate results, which lets an interrupted shrink resume.
//!
//! The search is a pure function of the plan and the candidates' results. It resumes by restarting and taking known
//! results from the journal. The first line identifies the search; the journal of a different search is overwritten.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};

use mettle_reports::verdict::Bucket;
use serde::{Deserialize, Serialize};

use super::super::sweep::hash_of_build;
use crate::error::HarnessError;
use crate::parent::Program;
use mettle_plans::shrink::Found;

/// File name of the journal in the output directory.
const FILE: &str = "shrink.ndjson";

/// The journal's first line, which identifies the search.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Head {
    /// Hash of the simulator binary.
    build: String,
    /// Hash of the initial plan.
    plan: String,
    /// The failure to preserve.
    bucket: Bucket,
}

/// The result of one candidate.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Tried {
    /// Hash of the candidate's plan.
    plan: String,
    /// Details of the failure; `None` if the candidate did not reproduce it.
    found: Option<Found>,
}

/// Candidate results by plan hash, cached in memory and appended to a file.
#[derive(Debug)]
pub(super) struct Journal {
    tried: BTreeMap<String, Option<Found>>,
    file: File,
    path: PathBuf,
}

impl Journal {
    /// Opens or creates the journal. Existing results are loaded if they belong to the same search.
    pub(super) fn open(
        folder: &Path,
        plan: &str,
        bucket: &Bucket,
        program: Program,
    ) -> Result<Journal, HarnessError> {
        let path = folder.join(FILE);
        let build = hash_of_build(program)?;
        let head = Head { build, plan: plan.to_owned(), bucket: bucket.clone() };
        let text = std::fs::read_to_string(&path).unwrap_or_default();
        let tried = read(&text, &head);
        let failed = |cause| HarnessError::ReportUnwritten { path: path.clone(), cause };
        std::fs::create_dir_all(folder).map_err(failed)?;
        let file = File::create(&path).map_err(failed)?;
        let mut journal = Journal { tried: BTreeMap::new(), file, path };
        journal.line(&head)?;
        for Tried { plan, found } in tried {
            journal.keep(plan, found)?;
        }
        Ok(journal)
    }

    /// Returns the number of recorded candidates.
    pub(super) fn len(&self) -> usize {
        self.tried.len()
    }

    /// Returns the recorded result for a plan hash.
    pub(super) fn known(&self, plan: &str) -> Option<&Option<Found>> {
        self.tried.get(plan)
    }

    /// Records the result for a plan hash.
    pub(super) fn keep(&mut self, plan: String, found: Option<Found>) -> Result<(), HarnessError> {
        if self.tried.contains_key(&plan) {
            return Ok(());
        }
        let tried = Tried { plan, found };
        self.line(&tried)?;
        self.tried.insert(tried.plan, tried.found);
        Ok(())
    }

    fn line(&mut self, value: &impl Serialize) -> Result<(), HarnessError> {
        let mut line = serde_json::to_vec(value).expect("a journal line serializes to JSON");
        line.push(b'\n');
        let written = self.file.write_all(&line);
        written.map_err(|cause| HarnessError::ReportUnwritten { path: self.path.clone(), cause })
    }
}

/// Returns the failure that the run in `folder` was shrunk for, or `None` if `shrink` did not write that directory.
pub(super) fn shrunk_for(folder: &Path) -> Option<Bucket> {
    let mut first = String::new();
    BufReader::new(File::open(folder.join(FILE)).ok()?).read_line(&mut first).ok()?;
    serde_json::from_str(&first).ok().map(|head: Head| head.bucket)
}

/// Parses a journal's results, if it belongs to this search. Ignores a truncated last line.
fn read(text: &str, head: &Head) -> Vec<Tried> {
    let mut lines = text.split_inclusive('\n').filter(|line| line.ends_with('\n'));
    let first = lines.next().and_then(|line| serde_json::from_str::<Head>(line).ok());
    if first.as_ref() != Some(head) {
        return Vec::new();
    }
    lines.filter_map(|line| serde_json::from_str(line).ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_search_resumes_from_a_journal() {
        let scratch = tempfile::tempdir().unwrap();
        let folder = scratch.path().join("folder");
        let bucket = |checker: &str| Bucket { checker: checker.to_owned(), clause: String::new() };
        let open =
            |checker| Journal::open(&folder, "p", &bucket(checker), Program::SIMULATOR).unwrap();
        let mut journal = open("a");
        journal.keep("1".to_owned(), None).unwrap();
        journal.keep("2".to_owned(), Some(Found::default())).unwrap();
        drop(journal);
        let path = folder.join(FILE);
        let mut cut = std::fs::read_to_string(&path).unwrap();
        cut.push_str("{\"plan\":\"3\",");
        std::fs::write(&path, cut).unwrap();
        for _ in 0..2 {
            let again = open("a");
            assert_eq!((again.len(), again.known("1")), (2, Some(&None)));
            assert_eq!(again.known("2"), Some(&Some(Found::default())));
            assert_eq!(again.known("3"), None);
        }
        assert_eq!(shrunk_for(&folder), Some(bucket("a")));
        assert_eq!(open("b").len(), 0);
        assert_eq!((shrunk_for(&folder), shrunk_for(&path)), (Some(bucket("b")), None));
    }
}
