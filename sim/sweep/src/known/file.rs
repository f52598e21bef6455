//! Reads and validates a list of known failures.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;

use mettle_excuses::Release;
use serde::Deserialize;

use super::signature::Signature;
use super::{Known, Server};

/// The copy of the list in a report.
pub const FILE: &str = "known.toml";

/// A list is passed to each run as one argument, which Linux limits to 128 KiB.
const BYTES_MAX: usize = 100 << 10;
const METTLED: &str = "mettled";
const OPEN: &str = "scenarios/open/";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct List {
    #[serde(default)]
    failure: Vec<Entry>,
}

/// One bug.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Entry {
    pub(super) name: String,
    #[serde(default)]
    link: String,
    #[serde(default)]
    diagnosis: String,
    /// The releases of etcd, or `mettled`. Another system needs none.
    #[serde(default)]
    releases: Vec<String>,
    pub(super) scenario: Option<String>,
    /// How often it may match in one run. The violations of one watcher count once.
    pub(super) max_per_run: Option<usize>,
    /// The percentage of a sweep's runs in which it may match.
    pub(super) max_percent_of_runs: Option<u64>,
    #[serde(rename = "signature")]
    pub(super) signatures: Vec<Signature>,
}

/// Returns the text of the list that `--known` names: `etcd` is the shipped one, and anything else is a file.
pub fn read(name: &Path) -> Result<String, String> {
    if name == Path::new("etcd") {
        return Ok(include_str!("etcd.toml").to_owned());
    }
    let unreadable =
        |cause| format!("cannot read the known failures in {}: {cause}", name.display());
    mettle_scenarios::file::read_text(name).map_err(unreadable)
}

impl Known {
    /// Parses a list. `is_check` says which names of checks exist.
    pub fn parse(text: &str, is_check: fn(&str) -> bool) -> Result<Known, String> {
        if text.len() > BYTES_MAX {
            return Err(format!("it exceeds the limit of {} KiB", BYTES_MAX >> 10));
        }
        let List { failure: entries } =
            toml::from_str(text.trim_start_matches('\u{feff}')).map_err(|it| it.to_string())?;
        let mut names = BTreeSet::new();
        for entry in &entries {
            let is_new = names.insert(&entry.name);
            let valid = if is_new {
                entry.validate(is_check)
            } else {
                Err("two entries have this name".into())
            };
            valid.map_err(|why| format!("entry {:?}: {why}", entry.name))?;
        }
        Ok(Known { entries, text: text.to_owned() })
    }

    /// Fails if an entry could match no run of etcd or `mettled`.
    pub fn require_releases(self) -> Result<Known, String> {
        match self.entries.iter().find(|entry| entry.releases.is_empty()) {
            Some(entry) => Err(format!("entry {:?}: `releases` is empty", entry.name)),
            None => Ok(self),
        }
    }
}

impl Entry {
    fn validate(&self, is_check: fn(&str) -> bool) -> Result<(), String> {
        let is_plain = |it: char| it.is_ascii_alphanumeric() || "-_.".contains(it);
        let is_open =
            self.scenario.as_ref().is_some_and(|it| it.starts_with(OPEN) && !it.contains(".."));
        let rules = [
            (
                !self.name.is_empty() && self.name.chars().all(is_plain),
                "`name` must consist of letters, digits, `-`, `_` and `.`",
            ),
            (
                !(self.link.trim().is_empty() && self.diagnosis.trim().is_empty()),
                "it needs a `link` or a `diagnosis`",
            ),
            (self.max_per_run != Some(0), "`max_per_run` must be at least 1"),
            (
                self.max_percent_of_runs.is_none_or(|percent| (1..=100).contains(&percent)),
                "`max_percent_of_runs` must be from 1 to 100",
            ),
            (!self.signatures.is_empty(), "it has no [[failure.signature]]"),
            (
                is_open || !self.affects(&Server::Mettled),
                "a failure of mettled needs a `scenario` that reproduces it, in scenarios/open/",
            ),
        ];
        if let Some((_, problem)) = rules.into_iter().find(|(holds, _)| !holds) {
            return Err(problem.to_owned());
        }
        if let Some(wrong) = self.releases.iter().find(|it| *it != METTLED && range(it).is_none()) {
            return Err(format!(
                "`releases` has {wrong:?}; write \"3.5.0..3.5.31\" (the end is excluded), \"3.5.0..\", \"3.5.30\" or \"{METTLED}\""
            ));
        }
        self.signatures.iter().try_for_each(|it| it.validate(is_check))
    }

    pub(super) fn affects(&self, server: &Server) -> bool {
        let mut ranges = self.releases.iter().filter_map(|it| range(it));
        match server {
            Server::Mettled => self.releases.iter().any(|it| it == METTLED),
            Server::Etcd(running) => {
                ranges.any(|all| running.is_empty() || running.iter().any(|it| all.contains(it)))
            }
            Server::Other => true,
        }
    }

    /// Returns whether `scenario` is the one that reproduces the bug.
    pub(super) fn is_aimed_at_by(&self, scenario: &str) -> bool {
        let own = self.scenario.as_deref().map(|path| path.trim_end_matches(".toml"));
        own.is_some_and(|own| own.trim_start_matches("scenarios/") == scenario)
    }

    /// Returns where to read about the bug, and how to reproduce it.
    pub(super) fn source(&self) -> String {
        let about = if self.link.is_empty() { &self.diagnosis } else { &self.link };
        let about = about.split_whitespace().collect::<Vec<_>>().join(" ");
        let scenario = self.scenario.as_ref().map(|it| format!("; scenario {it}"));
        format!("({about}{})", scenario.unwrap_or_default())
    }
}

fn range(text: &str) -> Option<Range<Release>> {
    let Some((first, end)) = text.split_once("..") else {
        let only @ Release(major, minor, patch) = Release::parse(text)?;
        // `3.5` could mean one release or all of them.
        return (text.matches('.').count() == 2)
            .then_some(only..Release(major, minor, patch.saturating_add(1)));
    };
    let end = if end.is_empty() { Release::UNFIXED } else { Release::parse(end)? };
    Some(Release::parse(first)?..end).filter(|it| !it.is_empty())
}
