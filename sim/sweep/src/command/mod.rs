//! The commands, and the parts of commands, that are the same for every system under test.

pub mod faults;
pub mod plan;
pub mod verify;
pub mod why;

use clap::ValueEnum;

/// A kind of file that `schema` describes.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum FileKind {
    /// A system file, which describes any programs
    System,
    /// A scenario for mettled or etcd
    Scenario,
}

impl FileKind {
    /// Returns the JSON Schema of such files.
    pub fn schema(self) -> String {
        match self {
            FileKind::System => mettle_scenarios::system::schema(),
            FileKind::Scenario => mettle_scenarios::schema(),
        }
    }
}
