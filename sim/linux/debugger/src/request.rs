//! Which process the user wants to look at, and how.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use mettle_world::host::Host;
use mettle_world::member::Member;
use serde::{Deserialize, Serialize};

/// The longest name of a process in a target, in bytes.
const NAME_BYTES_MAX: usize = 64;

/// A process of a node: `m2`, `m2:postgres` or `m2:17`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    pub node: u8,
    /// The name of its executable, or its id. Without one, it is the node's busiest process.
    pub process: Option<String>,
}

impl Target {
    pub fn host(&self) -> Host {
        Host::Member(Member::new(self.node))
    }

    /// Returns the name of its core file in a report.
    pub fn core_name(&self) -> String {
        format!("core-{self}").replace([':', '/'], "-")
    }

    /// Returns the error for a node that is down, or whose code runs within the simulator.
    pub fn absence(&self) -> String {
        format!("m{} runs no traced program at that time", self.node)
    }

    /// Fails unless a run with this many nodes has the target's.
    pub fn require_node(&self, nodes: u32) -> Result<(), String> {
        match nodes {
            _ if u32::from(self.node) <= nodes => Ok(()),
            1 => Err(format!("the run has no node m{}, only m1", self.node)),
            _ => Err(format!("the run has no node m{}, only m1 to m{nodes}", self.node)),
        }
    }
}

impl FromStr for Target {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Target, Self::Err> {
        let (node, process) = match text.split_once(':') {
            Some((node, process)) => (node, Some(process.to_owned())),
            None => (text, None),
        };
        let node = node.strip_prefix('m').and_then(|number| number.parse().ok());
        let has_valid_process =
            process.as_ref().is_none_or(|name| (1..=NAME_BYTES_MAX).contains(&name.len()));
        match node {
            Some(node @ 1..) if has_valid_process => Ok(Target { node, process }),
            _ => Err(
                "write a node, such as m2, or one of its processes, such as m2:postgres or m2:17",
            ),
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "m{}", self.node)?;
        self.process.iter().try_for_each(|process| write!(f, ":{process}"))
    }
}

/// What a replay does with a process, once it has reached the chosen time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    pub target: Target,
    pub output: Output,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Output {
    /// Serves gdb on this Unix socket. `is_relayed` if gdb itself has started the replay.
    Gdb { socket: PathBuf, is_relayed: bool },
    /// Writes a core file at this path.
    Core(PathBuf),
}

impl Request {
    pub fn is_for_gdb(&self) -> bool {
        matches!(self.output, Output::Gdb { .. })
    }
}

#[cfg(test)]
mod tests {
    use super::Target;

    #[test]
    fn a_target_is_a_node_or_one_of_its_processes() {
        for text in ["m2", "m12:redis-server", "m1:17"] {
            assert_eq!(text.parse::<Target>().unwrap().to_string(), text);
        }
        for text in ["", "2", "m0", "m", "m2:", "c1", ":17"] {
            assert!(text.parse::<Target>().is_err(), "{text}");
        }
    }
}
