//! Loads scenarios and plans for a system whose limits differ from those of Mettle's server.

use std::path::Path;

use crate::error::LoadError;
use crate::names::{Names, RoleTarget};
use crate::plan::Plan;
use crate::reader::Layers;
use crate::scenario::{Scenario, name_of, read, text_of};

/// The options for loading a scenario or a plan.
#[derive(Clone, Copy, Debug)]
pub struct Loader<'a> {
    probes: &'a [&'a str],
    members_max: u32,
    overrides: Option<(&'a str, &'a str)>,
    system_defaults: Option<&'a str>,
}

impl<'a> Loader<'a> {
    /// Creates a loader for a system with these probes, and up to this many members.
    pub fn new(probes: &'a [&'a str], members_max: u32) -> Loader<'a> {
        Loader { probes, members_max, overrides: None, system_defaults: None }
    }

    /// Lets the keys in the TOML `text` replace those of a scenario. `file` is the name to show in errors.
    #[must_use]
    pub fn with_overrides(self, file: &'a str, text: &'a str) -> Loader<'a> {
        Loader { overrides: Some((file, text)), ..self }
    }

    /// Accepts the keys of a [system file](crate::system), and lets those in the TOML `defaults` stand in for missing ones.
    #[must_use]
    pub fn for_system_file(self, defaults: &'a str) -> Loader<'a> {
        Loader { system_defaults: Some(defaults), ..self }
    }

    /// Loads a scenario file.
    pub fn load(&self, path: &Path) -> Result<Scenario, LoadError> {
        self.parse(&path.display().to_string(), &name_of(path), &text_of(path)?)
    }

    /// Parses a scenario from its text. `file` is the name to show in errors.
    pub fn parse(&self, file: &str, name: &str, text: &str) -> Result<Scenario, LoadError> {
        self.parse_with_names(file, name, text, Names::default()).map(|(scenario, _)| scenario)
    }

    /// Like [`Loader::load`], for a scenario that may use a test's own names.
    pub fn load_with_names(
        &self,
        path: &Path,
        names: Names,
    ) -> Result<(Scenario, Vec<RoleTarget>), LoadError> {
        self.parse_with_names(&path.display().to_string(), &name_of(path), &text_of(path)?, names)
    }

    /// Like [`Loader::parse`], for a scenario that may use a test's own names.
    pub fn parse_with_names(
        &self,
        file: &str,
        name: &str,
        text: &str,
        names: Names,
    ) -> Result<(Scenario, Vec<RoleTarget>), LoadError> {
        let mut layers = Layers::load(file, text, &crate::file::read_text)?;
        layers.names = names;
        if let Some((file, text)) = self.overrides {
            layers.add_overrides(file, text);
        }
        let mut further_keys = Vec::new();
        if let Some(text) = self.system_defaults {
            layers.add_defaults("the defaults of a system file", text);
            further_keys = crate::system::keys();
        }
        let scenario =
            read((&layers, &further_keys), self.probes, self.members_max, name, None, |_| Ok(()))?;
        Ok((scenario, layers.merged_with_targets()?.1))
    }

    /// Parses a plan, as [`Plan::parse`] does. Its `test_options` are left to the caller.
    pub fn parse_plan(&self, file: &str, text: &str) -> Result<Plan, LoadError> {
        Plan::read(file, text, self.probes, self.members_max, true).map(|(plan, _)| plan)
    }
}
