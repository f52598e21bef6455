//! Puts a service's volumes on its node's disk. Each node has its own disk, so only a job can hand a volume on.

use std::collections::BTreeSet;
use std::path::Path;

use mettle_scenarios::system::{Condition, Image, Program};

use crate::keys::unsupported;
use crate::mounts::{Mount, Source};
use crate::project::Project;
use crate::service::Service;

/// The most directories in memory that a container can have.
const IN_MEMORY_MAX: usize = 32;

/// Returns the path that a target leads to in an image.
pub(crate) fn resolve(image: &Image, target: &str) -> Result<String, String> {
    mettle_images::resolve(&image.root, target).map_err(|error| format!("{target}: {error}"))
}

/// Returns the paths at which a service has a volume, each with whether it may write there.
fn uses<'s>(service: &'s Service, name: &'s str) -> impl Iterator<Item = (&'s String, bool)> {
    service.mounts.iter().filter_map(move |(target, mount)| match mount {
        Mount::Volume { source, is_read_only } if source.shared_name()? == name => {
            Some((target, !is_read_only))
        }
        _ => None,
    })
}

/// Returns whether a volume is a directory of the project that has files.
fn has_files(source: &Source) -> bool {
    matches!(source, Source::Directory(path) if path.read_dir().is_ok_and(|mut entries| entries.next().is_some()))
}

impl Project {
    /// Returns the indexes of the jobs that have completed before a service starts, each after those that it awaits.
    fn earlier_jobs(&self, service: &Service) -> Vec<usize> {
        fn visit(
            project: &Project,
            service: &Service,
            seen: &mut BTreeSet<(usize, bool)>,
            jobs: &mut Vec<usize>,
        ) {
            for (name, dependency) in &service.dependencies {
                let Some(index) = project.services.iter().position(|other| other.name == *name)
                else {
                    continue;
                };
                let is_awaited = dependency.condition == Condition::Completed;
                if seen.insert((index, is_awaited)) {
                    visit(project, &project.services[index], seen, jobs);
                    jobs.extend(is_awaited.then_some(index));
                }
            }
        }
        let mut jobs = Vec::new();
        visit(self, service, &mut BTreeSet::new(), &mut jobs);
        jobs
    }

    /// Fails if a service would miss what another container writes to one of its volumes. Returns a note for each
    /// volume that several containers could write, but that has its contents before they start.
    pub fn check_sharing(&self) -> Result<BTreeSet<String>, String> {
        let mut notes = BTreeSet::new();
        for service in &self.services {
            let jobs: Vec<&Service> =
                self.earlier_jobs(service).into_iter().map(|it| &self.services[it]).collect();
            for mount in service.mounts.values() {
                let Mount::Volume { source, .. } = mount else { continue };
                let Some(name) = source.shared_name() else { continue };
                let writes =
                    |other: &&Service| uses(other, &name).any(|(_, is_writable)| is_writable);
                let is_later = |other: &Service| {
                    self.earlier_jobs(other)
                        .iter()
                        .any(|it| self.services[*it].name == service.name)
                };
                let is_beside = |other: &&Service| {
                    (other.name != service.name || service.replicas > 1)
                        && !jobs.contains(other)
                        && !is_later(other)
                };
                let Some(writer) = self.services.iter().filter(writes).find(is_beside) else {
                    continue;
                };
                let shown = Path::new(&name).file_name().unwrap_or_default().display();
                if !has_files(source) && !jobs.iter().any(writes) {
                    let (first, second) = (&service.name, &writer.name);
                    let what = format!(
                        "the volume {shown}, which containers of {first} and {second} share while they run,"
                    );
                    return Err(unsupported(&what));
                }
                notes.insert(format!("each container has its own copy of the volume {shown}, and sees no later change by another"));
            }
        }
        Ok(notes)
    }

    /// Adds a service's mounts to its program. `images` has the image of each service.
    pub(crate) fn mount(
        &self,
        service: &Service,
        images: &[Image],
        image: &Image,
        program: &mut Program,
    ) -> Result<(), String> {
        for (target, mount) in &service.mounts {
            let path = resolve(image, target)?;
            // Every container has this one in memory.
            if path == "/dev/shm" && *mount == Mount::Memory {
                continue;
            }
            if !mettle_images::can_be_volume(&path) {
                return Err(unsupported(&format!("a mount at {path}")));
            }
            program.disk.retain(|volume| *volume != path);
            match mount {
                Mount::Memory => program.container.in_memory.push(path),
                Mount::File(real) => _ = program.mounts.insert(path, real.clone()),
                Mount::Text(text) => {
                    program.verbatim.insert(text.clone());
                    program.files.insert(path, text.clone());
                }
                Mount::Volume { source, is_read_only } => {
                    let prepared = self.prepared(service, source, images, &path)?;
                    let is_on_disk = match source {
                        Source::Directory(real) if real.is_dir() => {
                            program.mounts.insert(path.clone(), real.clone());
                            !is_read_only || !prepared.is_empty()
                        }
                        Source::Docker { copies_image: true, .. } if prepared.is_empty() => true,
                        _ => {
                            program.container.empty.push(path.clone());
                            true
                        }
                    };
                    program.disk.extend(is_on_disk.then_some(path));
                    program.container.prepared.extend(prepared);
                }
            }
        }
        let in_memory = &program.container.in_memory;
        let is_nested = |one: &String, other: &String| {
            Path::new(one).starts_with(other) || Path::new(other).starts_with(one)
        };
        match in_memory.iter().find(|it| program.disk.iter().any(|volume| is_nested(it, volume))) {
            Some(path) => {
                Err(unsupported(&format!("the tmpfs at {path}, which overlaps a volume,")))
            }
            None if in_memory.len() > IN_MEMORY_MAX => {
                Err(format!("it exceeds the limit of {IN_MEMORY_MAX} tmpfs mounts"))
            }
            None => Ok(()),
        }
    }

    /// Returns the node and the path of each earlier job that writes a volume, which the service has at `path`.
    fn prepared(
        &self,
        service: &Service,
        source: &Source,
        images: &[Image],
        path: &str,
    ) -> Result<Vec<(u32, String, String)>, String> {
        let (Some(name), mut prepared) = (source.shared_name(), Vec::new()) else {
            return Ok(Vec::new());
        };
        for index in self.earlier_jobs(service) {
            let job = &self.services[index];
            for (target, _) in uses(job, &name).filter(|(_, is_writable)| *is_writable) {
                prepared.push((
                    self.first_node(job),
                    resolve(&images[index], target)?,
                    path.to_owned(),
                ));
            }
        }
        Ok(prepared)
    }
}
