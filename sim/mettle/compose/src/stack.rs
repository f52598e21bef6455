//! Combines each service with its image, as Docker does when it creates a container.

use std::collections::BTreeMap;
use std::path::Path;

use mettle_scenarios::system::{self, HealthCheck, Image, Program, Role, Stack};

use crate::project::Project;
use crate::reader::Variables;
use crate::service::Service;
use crate::{names, test_commands, volumes};

/// The directory beside the system file that has the archives of the images.
pub const IMAGES: &str = "images";

/// Docker's time to stop, for a service that sets none (ns).
const STOP_NS: u64 = 10_000_000_000;

/// Reads the project of a system file in `directory`, with the variables of this process.
pub fn open(directory: &Path, paths: &[String], profiles: &[String]) -> Result<Stack, String> {
    let project = Project::load(directory, paths, profiles, &Project::shell())?;
    project.check_sharing()?;
    let mut opened = BTreeMap::new();
    for (file, name) in project.archives()? {
        if !directory.join(&file).exists() {
            let command = mettle_images::save_command(name, &file);
            return Err(format!(
                "there is no {file}, and Mettle downloads nothing; save the image with `{command}`"
            ));
        }
        opened.insert(
            file.clone(),
            mettle_images::open(directory, &file).map_err(|(problem, _)| problem)?,
        );
    }
    let images: Vec<Image> =
        project.services.iter().map(|it| opened[&archive(&it.image)].clone()).collect();
    let mut stack = Stack {
        node_names: project.node_names(None),
        stop_ns: project.services.iter().map(|service| service.stop_ns.unwrap_or(STOP_NS)).max(),
        inputs: project.inputs.clone(),
        ..Stack::default()
    };
    for (service, image) in project.services.iter().zip(&images) {
        let role = project.role(service, image, &images);
        let role = role.map_err(|problem| format!("in the service {}: {problem}", service.name))?;
        if !service.is_job {
            stack.scripts.extend(test_commands::scripts(&service.name, &role.program));
        }
        stack.roles.push(role);
    }
    Ok(stack)
}

fn archive(image: &str) -> String {
    format!("{IMAGES}/{}", mettle_images::archive_name(image))
}

/// Returns the entry point and its arguments. An entry point of the service's own discards the image's arguments.
fn command(service: &Service, image: &Image) -> Vec<String> {
    let has_own = service.entry_point.as_ref().is_some_and(|words| !words.is_empty());
    let arguments =
        if has_own || !service.command.is_empty() { &service.command } else { &image.arguments };
    let entry_point = service.entry_point.as_ref().unwrap_or(&image.entry_point);
    entry_point.iter().skip_while(|word| word.is_empty()).chain(arguments).cloned().collect()
}

impl Project {
    /// Returns the variables of this process.
    pub fn shell() -> Variables {
        let variables = std::env::vars_os();
        variables
            .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()))
            .collect()
    }

    /// Returns the name of each image, by the path of its archive.
    pub fn archives(&self) -> Result<BTreeMap<String, &str>, String> {
        let mut archives = BTreeMap::new();
        for Service { image, .. } in &self.services {
            let short = |name: &str| {
                name.trim_start_matches("docker.io/").trim_start_matches("library/").to_owned()
            };
            if let Some(other) = archives
                .insert(archive(image), image.as_str())
                .filter(|it| short(it) != short(image))
            {
                return Err(format!(
                    "the images {other} and {image} would have the same archive: rename one"
                ));
            }
        }
        Ok(archives)
    }

    fn program(
        &self,
        service: &Service,
        image: &Image,
        images: &[Image],
    ) -> Result<Program, String> {
        let mut program = Program::default().with_image(image.clone());
        program.command = command(service, image);
        if program.command.is_empty() || program.command.iter().any(|word| word.contains('\0')) {
            return Err("neither it nor its image has a valid command".to_owned());
        }
        for (name, value) in service.environment.clone() {
            match value {
                Some(value) => program.env.insert(name, value),
                None => program.env.remove(&name),
            };
        }
        program.verbatim.extend(program.command.iter().chain(program.env.values()).cloned());
        if let Some(user) = &service.user {
            (program.user, program.group) =
                mettle_images::ids(image, user).map_err(|error| error.to_string())?;
        }
        if let Some(directory) = &service.directory {
            program.directory = Some(volumes::resolve(image, directory)?);
        }
        let container = &mut program.container;
        (container.host_name, container.has_init) = (service.host_name.clone(), service.has_init);
        (container.node_names, container.extra_hosts) =
            (self.node_names(Some(service)), names::extra_hosts(service)?);
        self.mount(service, images, image, &mut program)?;
        Ok(program)
    }

    fn role(&self, service: &Service, image: &Image, images: &[Image]) -> Result<Role, String> {
        let program = self.program(service, image, images)?;
        let (own, inherited) = (&service.health_check, &image.health_check);
        let health_check = HealthCheck {
            test: if own.test.is_empty() { inherited } else { own }.test.clone(),
            timeout_ns: own.timeout_ns.or(inherited.timeout_ns),
            interval_ns: own.interval_ns.or(inherited.interval_ns),
        };
        let stop_signal = service.stop_signal.as_deref().map(mettle_images::signal).transpose();
        Ok(Role {
            name: self.group(service),
            nodes: service.replicas,
            joins_after_ns: 0,
            after: service
                .dependencies
                .iter()
                .map(|(name, it)| (name.clone(), it.condition))
                .collect(),
            ready: health_check.readiness(&program).filter(|_| !service.is_job),
            leader: None,
            stop_signal: stop_signal.map_err(|error| error.to_string())?.or(image.stop_signal),
            service: Some(system::Service {
                name: service.name.clone(),
                restart: service.restart,
                is_job: service.is_job,
            }),
            program,
        })
    }
}
