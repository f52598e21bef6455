//! The flags that name a moment in a run.

use std::path::Path;

use clap::{ArgGroup, Args};
use mettle_scenarios::file::read_text;
use mettle_scenarios::time::parse_moment_ns;
use serde_json::Value;

/// A moment in a run.
#[derive(Args, Debug, Default)]
#[command(group = ArgGroup::new("moment").args(["at", "before_violation"]))]
pub struct Moment {
    /// At this simulated time, such as 12.345s, or at the call of an operation, such as '#26'
    #[arg(long, value_name = "TIME", value_parser = parse)]
    at: Option<At>,
    /// Just before the violation
    #[arg(long)]
    pub before_violation: bool,
}

#[derive(Clone, Copy, Debug)]
enum At {
    Time(u64),
    Operation(u64),
}

/// Where `--at` is in a recorded run.
#[derive(Debug, PartialEq, Eq)]
pub struct Located {
    /// The simulated time (ns).
    pub at_ns: u64,
    /// The node that has served the operation, such as `m2`, if one was named and the history tells.
    pub node: Option<String>,
}

fn parse(text: &str) -> Result<At, String> {
    match text.strip_prefix('#') {
        Some(id) => id
            .parse()
            .map(At::Operation)
            .map_err(|_| "write an operation's id, such as '#26'".to_owned()),
        None => parse_moment_ns(text).map(At::Time),
    }
}

impl Moment {
    /// Looks `--at` up in a report.
    pub fn locate(&self, report: &Path) -> Result<Option<Located>, String> {
        match self.at {
            None => Ok(None),
            Some(At::Time(at_ns)) => Ok(Some(Located { at_ns, node: None })),
            Some(At::Operation(id)) => operation(report, id).map(Some).ok_or_else(|| {
                format!("the history in {} has no operation #{id}", report.display())
            }),
        }
    }
}

/// A scenario's report has a history of etcd's API, and any other has one in Jepsen's form.
fn operation(report: &Path, id: u64) -> Option<Located> {
    if let Ok(text) = read_text(&report.join("history.ndjson")) {
        let mut records = text.lines().filter_map(|line| line.parse::<Value>().ok());
        let record = records.find(|record| record["id"] == id)?;
        let node = record["member"]
            .as_u64()
            .filter(|number| *number > 0)
            .map(|number| format!("m{number}"));
        return Some(Located { at_ns: record["call_ns"].as_u64()?, node });
    }
    let entries: Vec<Value> =
        serde_json::from_str(&read_text(&report.join("history.json")).ok()?).ok()?;
    let call = entries.iter().find(|entry| entry["id"] == id)?;
    let node = call["server"].as_str().or(call["node"].as_str()).map(str::to_owned);
    Some(Located { at_ns: call["time"].as_u64()?, node })
}
