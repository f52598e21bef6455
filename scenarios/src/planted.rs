//! The catalog of planted bugs, loaded from `planted.toml`.

use std::fmt;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::LazyLock;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::catalog::FOLDER;
use crate::checks;

/// A planted bug that is enabled on one member or on all.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Plant {
    /// The enabled bug.
    pub bug: Bug,
    /// The only member that has the bug, numbered from 1. If `None`, all members have it.
    pub member: Option<u32>,
}

/// One `[[bug]]` entry. The header of `planted.toml` documents the keys.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Row {
    name: String,
    label: String,
    wrong: String,
    #[serde(default)]
    scenario: String,
    test: Option<String>,
    checkers: Vec<String>,
    seeds: NonZeroU64,
    search: Option<String>,
    regression: Option<String>,
    #[serde(default)]
    redb: bool,
    #[serde(default)]
    retired: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Table {
    bug: Vec<Row>,
}

static ROWS: LazyLock<Vec<Row>> =
    LazyLock::new(|| match toml::from_str::<Table>(include_str!("planted.toml")) {
        Ok(table) => table.bug,
        Err(error) => panic!("scenarios/src/planted.toml: {error}"),
    });

/// The short ids of all bugs, in file order.
static NAMES: LazyLock<Vec<&str>> = LazyLock::new(|| Bug::with_retired().map(Bug::name).collect());

/// The long names of each bug's checks, in file order.
static CHECKERS: LazyLock<Vec<Vec<&str>>> = LazyLock::new(|| {
    let name = |id: &String| &*checks::in_verdict(id).leak();
    ROWS.iter().map(|row| row.checkers.iter().map(name).collect()).collect()
});

/// A deliberate bug in the server, which a shipped scenario, saved plan or unit test must catch.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Bug(usize);

impl Bug {
    /// Returns all planted bugs, except the retired ones.
    pub fn all() -> impl Iterator<Item = Bug> {
        Bug::with_retired().filter(|bug| !bug.is_retired())
    }

    /// Returns all planted bugs, including the retired ones.
    pub fn with_retired() -> impl Iterator<Item = Bug> {
        (0..ROWS.len()).map(Bug)
    }

    /// Returns whether the bug's code was replaced. Planting it then has no effect, and its saved plans must pass.
    pub fn is_retired(self) -> bool {
        ROWS[self.0].retired
    }

    /// Returns the short id, such as `R2`, which plans, verdicts and report names use.
    pub fn name(self) -> &'static str {
        &ROWS[self.0].name
    }

    /// Returns the descriptive name, as in `planted!("ack_before_durable")`. Commands accept it in place of the id.
    pub fn label(self) -> &'static str {
        &ROWS[self.0].label
    }

    /// Returns a description of what the server does wrong when the bug is enabled.
    pub fn wrong(self) -> &'static str {
        &ROWS[self.0].wrong
    }

    /// Returns the name of the scenario or regression plan that catches the bug.
    pub fn scenario(self) -> &'static str {
        &ROWS[self.0].scenario
    }

    /// Returns whether the bug's scenario exists only to catch this bug.
    pub fn has_own_scenario(self) -> bool {
        self.scenario().starts_with("planted/")
    }

    /// Returns the unit test that covers the bug, if it has no scenario and no saved plan.
    pub fn test(self) -> Option<&'static str> {
        ROWS[self.0].test.as_deref()
    }

    /// Returns whether the bug reverts the fix of a real bug. If so, a regression plan or a test catches it.
    pub fn is_regression(self) -> bool {
        self.scenario().starts_with("regressions/") || self.test().is_some()
    }

    /// Returns the checks that may be the first to report the bug.
    pub fn checkers(self) -> &'static [&'static str] {
        &CHECKERS[self.0]
    }

    /// Returns the number of seeds, starting at 1, within which the bug must be caught.
    pub fn seeds(self) -> u64 {
        ROWS[self.0].seeds.get()
    }

    /// Returns the scenario in which to search for a new saved plan.
    pub fn search_scenario(self) -> &'static str {
        let default = if self.is_regression() { "swarm/everything" } else { self.scenario() };
        ROWS[self.0].search.as_deref().unwrap_or(default)
    }

    /// Returns whether the bug exists only with the redb backend.
    pub fn needs_redb(self) -> bool {
        ROWS[self.0].redb
    }

    /// Returns the saved plans that must catch the bug, relative to the repository root. The primary plan is first.
    pub fn saved_plans(self) -> Vec<PathBuf> {
        if self.test().is_some() {
            return Vec::new();
        }
        let own = if self.is_regression() {
            self.scenario().to_owned()
        } else {
            format!("planted/plans/{self}")
        };
        let names = std::iter::once(&own).chain(&ROWS[self.0].regression);
        names.map(|name| Path::new(FOLDER).join(format!("{name}.json"))).collect()
    }
}

impl Serialize for Bug {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl<'de> Deserialize<'de> for Bug {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Bug, D::Error> {
        let word = String::deserialize(deserializer)?;
        word.parse().map_err(|UnknownBug(word)| D::Error::unknown_variant(&word, &NAMES))
    }
}

impl fmt::Debug for Bug {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl fmt::Display for Bug {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl fmt::Display for Plant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.member {
            Some(member) => write!(f, "{}@m{member}", self.bug),
            None => self.bug.fmt(f),
        }
    }
}

/// The error for a string that is neither the id nor the label of a planted bug.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "unknown bug `{0}`; docs/reference/planted-bugs.md lists them; only `--plant` accepts a member, as in R2@m1"
)]
pub struct UnknownBug(pub String);

impl FromStr for Bug {
    type Err = UnknownBug;

    fn from_str(word: &str) -> Result<Bug, UnknownBug> {
        Bug::with_retired()
            .find(|bug| bug.name() == word || bug.label() == word)
            .ok_or_else(|| UnknownBug(word.to_owned()))
    }
}

impl FromStr for Plant {
    type Err = UnknownBug;

    fn from_str(word: &str) -> Result<Plant, UnknownBug> {
        let Some((bug, member)) = word.split_once('@') else {
            return Ok(Plant { bug: word.parse()?, member: None });
        };
        let digits = member.strip_prefix('m').unwrap_or(member);
        match digits.parse() {
            Ok(number) if number > 0 => Ok(Plant { bug: bug.parse()?, member: Some(number) }),
            _ => Err(UnknownBug(word.to_owned())),
        }
    }
}
