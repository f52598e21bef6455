//! Translates the volumes of a service. What exists beside the Compose file is mounted, and what the service may write to
//! is on its node's disk.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::{Component, Path, PathBuf};

use mettle_scenarios::system::{Image, overlap_with_memory};
use serde_json::Value;

use crate::draft::{list, string};
use crate::project::{Project, text};

#[derive(Default)]
pub(crate) struct Volumes {
    /// The real path of each mount, as the Compose file has it.
    pub(crate) mounts: BTreeMap<String, String>,
    disk: BTreeSet<String>,
}

struct Volume {
    /// A path, the name of a volume, or nothing.
    source: String,
    target: String,
    is_read_only: bool,
    is_in_memory: bool,
}

impl Volume {
    fn parse(value: &Value) -> Volume {
        if value.is_object() {
            return Volume {
                source: text(&value["source"]),
                target: text(&value["target"]),
                is_read_only: value["read_only"] == true,
                is_in_memory: value["type"] == "tmpfs",
            };
        }
        let line = text(value);
        let (source, rest) = line.split_once(':').unwrap_or(("", &line));
        let (target, options) = rest.split_once(':').unwrap_or((rest, ""));
        let is_read_only = options.split(',').any(|option| option == "ro");
        Volume {
            source: source.to_owned(),
            target: target.to_owned(),
            is_read_only,
            is_in_memory: false,
        }
    }
}

/// Returns the path that a target names, without links if the image is known.
fn resolve(target: &str, image: Option<&Image>) -> Result<String, String> {
    if let Some(image) = image {
        return mettle_images::resolve(&image.root, target)
            .map_err(|error| format!("{target}: {error}"));
    }
    let names = Path::new(target).components().filter(|part| matches!(part, Component::Normal(_)));
    Ok(format!("/{}", names.collect::<PathBuf>().display()))
}

impl Volumes {
    pub(crate) fn read(
        values: Vec<Value>,
        service: &str,
        image: Option<&Image>,
        project: &mut Project,
    ) -> Result<Volumes, String> {
        let mut volumes = Volumes::default();
        for Volume { source, target, is_read_only, is_in_memory } in
            values.iter().map(Volume::parse)
        {
            if is_in_memory {
                continue;
            }
            let target = resolve(&target, image)?;
            let real = source.starts_with(['.', '/']).then(|| project.directory.join(&source));
            let can_persist = overlap_with_memory(&target).is_none();
            let is_file = real.as_ref().is_some_and(|real| real.is_file());
            let exists = is_file || real.as_ref().is_some_and(|real| real.is_dir());
            // A path of the real machine is rarely part of the system, and may be a device or Docker's own socket.
            let problem =
                if source.starts_with(['/', '~']) && (is_read_only || is_file || !can_persist) {
                    Some("it belongs to the real machine")
                } else if !exists
                    && real.is_some()
                    && (is_read_only || Path::new(&source).extension().is_some())
                {
                    Some("it does not exist")
                } else if !exists && !can_persist {
                    Some("that directory is in memory")
                } else {
                    None
                };
            if let Some(problem) = problem {
                project
                    .draft
                    .ignored
                    .push(format!("the volume {source}:{target} of {service}, because {problem}"));
                continue;
            }
            if exists && source.starts_with('.') {
                volumes.mounts.insert(target.clone(), source.clone());
            }
            if !is_file && !is_read_only && can_persist {
                volumes.disk.insert(target);
                if !source.is_empty() {
                    project.volume_users.entry(source).or_default().insert(service.to_owned());
                }
            }
        }
        Ok(volumes)
    }

    pub(crate) fn keys(&self) -> String {
        let mut keys = String::new();
        for (target, source) in &self.mounts {
            let _ = writeln!(keys, "mount.{} = {}", string(target), string(source));
        }
        if !self.disk.is_empty() {
            let _ = writeln!(keys, "disk = {}", list(&self.disk));
        }
        keys
    }
}
