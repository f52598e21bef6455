//! Finds the files of a project, and the services that `docker compose up` would start.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use mettle_scenarios::system::{Condition, Inputs};

use crate::documents::{Loader, usual_env_file, with_env_files};
use crate::interpolate::Scope;
use crate::keys;
use crate::long_syntax::absolute;
use crate::reader::{Reader, ServiceReader, Variables};
use crate::service::{Dependency, Service};
use crate::yaml::{self, entries, items, optional, text};

/// The names under which Compose looks for its file, and then for an override, in its order.
const FILES: [&str; 4] =
    ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
const OVERRIDES: [&str; 4] = [
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
];
const NAME: &str = "COMPOSE_PROJECT_NAME";
/// The most nodes of a simulation.
const NODES_MAX: u64 = 128;

/// A Compose project, without its images.
#[derive(Debug)]
pub struct Project {
    pub name: String,
    /// The services that start: first the servers by name, and then the jobs.
    pub services: Vec<Service>,
    /// What the user should know, because it has no effect or no value.
    pub notes: Vec<String>,
    pub(crate) inputs: Inputs,
}

fn first_of(names: &[&str], directory: &Path) -> Option<PathBuf> {
    names.iter().map(|name| directory.join(name)).find(|path| path.is_file())
}

/// Returns the Compose file that a directory has.
pub fn usual_file(directory: &Path) -> Option<PathBuf> {
    first_of(&FILES, directory)
}

/// Returns the files that Compose reads if it is started in a directory, and given none.
fn files_in(
    directory: &Path,
    reader: &mut Reader,
    shell: &Variables,
) -> Result<Vec<PathBuf>, String> {
    let variables = with_env_files(reader, shell, &usual_env_file(directory))?;
    if let Some(list) = variables.get("COMPOSE_FILE") {
        return Ok(list.split(':').map(|file| absolute(directory, file)).collect());
    }
    let file = usual_file(directory)
        .ok_or_else(|| format!("{} has no {}", directory.display(), FILES[0]))?;
    Ok([file].into_iter().chain(first_of(&OVERRIDES, directory)).collect())
}

/// Returns the project's name, which the files may then use as a variable.
fn name(
    files: &[PathBuf],
    directory: &Path,
    reader: &mut Reader,
    variables: &Variables,
) -> Result<String, String> {
    let mut written = None;
    for file in files {
        let documents = yaml::parse(&reader.text(file)?).unwrap_or_default();
        written = documents.iter().rev().find_map(|it| optional(&it.value["name"])).or(written);
    }
    let written = written.map(|text| Scope::of(reader, variables).expand(&text)).transpose()?;
    let of_directory = directory.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let mut choices = variables.get(NAME).cloned().into_iter().chain(written);
    let mut name = choices.find(|name| !name.is_empty()).unwrap_or(of_directory).to_lowercase();
    name.retain(|c| c.is_ascii_alphanumeric() || "_-".contains(c));
    Ok(name.trim_start_matches(['_', '-']).to_owned())
}

impl Project {
    /// Reads a project. `paths` are its files, or the directory in which Compose would find them, relative to `base`.
    /// `shell` has the variables of the user's environment.
    pub fn load(
        base: &Path,
        paths: &[String],
        profiles: &[String],
        shell: &Variables,
    ) -> Result<Project, String> {
        let reader = &mut Reader::new(&absolute(base, "."));
        let mut files: Vec<PathBuf> = paths.iter().map(|path| absolute(base, path)).collect();
        let mut env_directory = None;
        if let [directory] = &files[..]
            && directory.is_dir()
        {
            env_directory = Some(directory.clone());
            files = files_in(directory, reader, shell)?;
        }
        let directory = files.first().and_then(|file| file.parent()).ok_or("it names no file")?;
        let mut shell = shell.clone();
        // A run must not depend on where `mettle` was started.
        shell.insert("PWD".to_owned(), directory.to_string_lossy().into_owned());
        let env_file = usual_env_file(env_directory.as_deref().unwrap_or(directory));
        let mut variables = with_env_files(reader, &shell, &env_file)?;
        let name = name(&files, directory, reader, &variables)?;
        variables.insert(NAME.to_owned(), name.clone());
        let document =
            &Loader { reader, variables: &variables, depth: 0 }.load(&files, directory)?;
        keys::check_top_level(document)?;

        let mut profiles: Vec<&str> = profiles.iter().map(String::as_str).collect();
        if profiles.is_empty() {
            profiles.extend(
                reader
                    .variable(&variables, "COMPOSE_PROFILES")
                    .into_iter()
                    .flat_map(|it| it.split(',')),
            );
        }
        let is_active =
            |profile| profiles.iter().any(|it| ["*", &text(profile)].contains(&it.trim()));
        let (mut services, mut ignored, mut notes) = (Vec::new(), BTreeSet::new(), Vec::new());
        for (service, fields) in entries(&document["services"]) {
            let own = items(&fields["profiles"]);
            if !own.is_empty() && !own.iter().any(is_active) {
                notes.push(format!(
                    "the service {service} does not start, because none of its profiles is active"
                ));
                continue;
            }
            let mut read = || {
                ignored.extend(keys::check_service(fields)?);
                ServiceReader { project: &name, document, variables: &variables, reader }
                    .read(service, fields)
            };
            services
                .push(read().map_err(|problem| format!("in the service {service}: {problem}"))?);
        }
        if !ignored.is_empty() {
            let keys: Vec<String> = ignored.iter().map(|key| format!("`{key}`")).collect();
            notes.push(format!("these keys have no effect in a simulation: {}", keys.join(", ")));
        }
        notes.extend(
            reader
                .unset
                .iter()
                .map(|name| format!("the variable {name} is not set, so it is empty")),
        );
        let inputs = std::mem::take(&mut reader.inputs);
        Ok(Project { name, services: started(services)?, notes, inputs })
    }
}

/// Checks the dependencies, marks the jobs, and leaves out the services without a container.
fn started(mut services: Vec<Service>) -> Result<Vec<Service>, String> {
    let nodes: u64 = services.iter().map(|service| u64::from(service.replicas)).sum();
    if !(1..=NODES_MAX).contains(&nodes) {
        return Err(format!(
            "the project has {nodes} containers, and the limits are 1 and {NODES_MAX}"
        ));
    }
    let replicas: BTreeMap<String, u32> =
        services.iter().map(|it| (it.name.clone(), it.replicas)).collect();
    services.retain(|service| service.replicas > 0);
    let mut jobs = BTreeSet::new();
    for Service { name, dependencies, .. } in &mut services {
        let is_missing =
            |(other, it): &(&String, &Dependency)| it.is_required && !replicas.contains_key(*other);
        if let Some((other, _)) = dependencies.iter().find(is_missing) {
            return Err(format!("the service {name} depends on {other}, which does not start"));
        }
        dependencies.retain(|other, _| replicas.get(other).is_some_and(|count| *count > 0));
        let awaited = dependencies.iter().filter(|(_, it)| it.condition == Condition::Completed);
        jobs.extend(awaited.map(|(other, _)| other.clone()));
    }
    let mut waiting: BTreeMap<&str, &Service> =
        services.iter().map(|it| (it.name.as_str(), it)).collect();
    while let Some(name) = waiting
        .values()
        .find(|it| it.dependencies.keys().all(|other| !waiting.contains_key(&**other)))
        .map(|it| &it.name)
    {
        waiting.remove(name.as_str());
    }
    if !waiting.is_empty() {
        return Err(format!(
            "these services depend on each other: {}",
            waiting.into_keys().collect::<Vec<_>>().join(", ")
        ));
    }
    for service in &mut services {
        service.is_job = jobs.contains(&service.name);
    }
    services.sort_by_key(|service| service.is_job);
    Ok(services)
}
