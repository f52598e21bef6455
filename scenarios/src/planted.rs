//! The bugs planted in the server: their names, and in whom one is awake.

use std::fmt;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::LazyLock;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::catalog::FOLDER;
use crate::checks;

/// A planted bug, awake in one member or in all.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Plant {
    /// Which bug.
    pub bug: Bug,
    /// Only in this member (1-based).
    pub member: Option<u32>,
}

/// A `[[bug]]` of `planted.toml`, which describes the keys.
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

/// The names of all bugs, in the order of the table.
static NAMES: LazyLock<Vec<&str>> = LazyLock::new(|| Bug::all().map(Bug::name).collect());

/// The checkers of each bug, in the order of the table.
static CHECKERS: LazyLock<Vec<Vec<&str>>> = LazyLock::new(|| {
    let name = |id: &String| &*checks::in_verdict(id).leak();
    ROWS.iter().map(|row| row.checkers.iter().map(name).collect()).collect()
});

/// A bug planted in the server: one that a shipped scenario or plan catches.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Bug(usize);

impl Bug {
    /// All of them.
    pub fn all() -> impl Iterator<Item = Bug> {
        (0..ROWS.len()).map(Bug)
    }

    /// Its short id, such as `R2`. Plans, verdicts and the names of reports use this.
    pub fn name(self) -> &'static str {
        &ROWS[self.0].name
    }

    /// Its descriptive name, as in `planted!("ack_before_durable")`. Commands accept it in place of the id.
    pub fn label(self) -> &'static str {
        &ROWS[self.0].label
    }

    /// What is done wrong.
    pub fn wrong(self) -> &'static str {
        &ROWS[self.0].wrong
    }

    /// The scenario that catches it.
    pub fn scenario(self) -> &'static str {
        &ROWS[self.0].scenario
    }

    /// Whether that scenario is there for this bug alone.
    pub fn has_own_scenario(self) -> bool {
        self.scenario().starts_with("planted/")
    }

    /// The unit test that covers it, if it has no scenario and no saved plan.
    pub fn test(self) -> Option<&'static str> {
        ROWS[self.0].test.as_deref()
    }

    /// Whether the bug is the undone fix of a regression. The regression's plan or test stands for its scenario.
    pub fn is_regression(self) -> bool {
        self.scenario().starts_with("regressions/") || self.test().is_some()
    }

    /// The checkers that may be the first to catch it.
    pub fn checkers(self) -> &'static [&'static str] {
        &CHECKERS[self.0]
    }

    /// It is caught within so many seeds, from 1.
    pub fn seeds(self) -> u64 {
        ROWS[self.0].seeds.get()
    }

    /// The scenario in which to search for a new saved plan.
    pub fn search_scenario(self) -> &'static str {
        let default = if self.is_regression() { "swarm/everything" } else { self.scenario() };
        ROWS[self.0].search.as_deref().unwrap_or(default)
    }

    /// Whether the bug exists only with the redb backend.
    pub fn needs_redb(self) -> bool {
        ROWS[self.0].redb
    }

    /// The saved plans that must catch it, relative to the repository root. The first is its own.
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

/// A word that names no planted bug.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "unknown bug `{0}`; docs/reference/planted-bugs.md lists them; only `--plant` takes a member too, as in R2@m1"
)]
pub struct UnknownBug(pub String);

impl FromStr for Bug {
    type Err = UnknownBug;

    fn from_str(word: &str) -> Result<Bug, UnknownBug> {
        Bug::all()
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
