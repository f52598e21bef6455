//! Reads what a service mounts: `volumes`, `tmpfs`, `secrets` and `configs`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::keys::unsupported;
use crate::reader::ServiceReader;
use crate::yaml::{entries, flag, items, optional, text};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Mount {
    /// A directory that outlasts the container.
    Volume {
        source: Source,
        is_read_only: bool,
    },
    Memory,
    /// A real file. What a container writes to it stays on that container's disk.
    File(PathBuf),
    Text(String),
}

/// Where the first contents of a volume come from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// A volume of Docker, which has a name unless only this container has it.
    Docker { name: Option<String>, copies_image: bool },
    /// A real directory. Docker would create one that is missing.
    Directory(PathBuf),
}

impl Source {
    /// Returns the name under which containers can share it.
    pub(crate) fn shared_name(&self) -> Option<String> {
        match self {
            Source::Docker { name, .. } => name.clone(),
            Source::Directory(path) => Some(path.display().to_string()),
        }
    }
}

impl ServiceReader<'_> {
    pub(crate) fn mounts(&mut self, fields: &Value) -> Result<BTreeMap<String, Mount>, String> {
        let mut mounts = BTreeMap::new();
        for line in items(&fields["tmpfs"]).iter().map(text) {
            mounts.insert(line.split(':').next().unwrap_or_default().to_owned(), Mount::Memory);
        }
        for (target, volume) in entries(&fields["volumes"]) {
            mounts.insert(target.clone(), self.volume(volume, target)?);
        }
        for section in ["secrets", "configs"] {
            for (target, name) in entries(&fields[section]) {
                mounts.insert(target.clone(), self.secret(section, &text(name))?);
            }
        }
        Ok(mounts)
    }

    /// Returns the top-level definition of a volume, a secret or a configuration.
    fn definition(&self, section: &str, name: &str) -> Result<&Value, String> {
        let definition =
            self.document[section].get(name).ok_or_else(|| format!("`{section}` has no {name}"))?;
        let is_set =
            |key: &&str| flag(&definition[*key]) == Some(true) || definition[*key].is_object();
        match ["external", "driver_opts"].into_iter().find(is_set) {
            Some(key) => Err(unsupported(&format!("`{section}.{name}.{key}`"))),
            None => Ok(definition),
        }
    }

    fn volume(&self, volume: &Value, target: &str) -> Result<Mount, String> {
        let (source, is_read_only) =
            (optional(&volume["source"]), flag(&volume["read_only"]) == Some(true));
        let source = match (text(&volume["type"]).as_str(), source) {
            ("tmpfs", _) => return Ok(Mount::Memory),
            ("volume", source) if volume["volume"]["subpath"].is_null() => {
                let full_name = |name: String| {
                    let own = optional(&self.definition("volumes", &name)?["name"]);
                    Ok::<_, String>(own.unwrap_or_else(|| format!("{}_{name}", self.project)))
                };
                let copies_image = flag(&volume["volume"]["nocopy"]) != Some(true);
                Source::Docker { name: source.map(full_name).transpose()?, copies_image }
            }
            ("bind", Some(source)) => {
                let path = PathBuf::from(&source);
                let is_created = volume["bind"].is_object()
                    && flag(&volume["bind"]["create_host_path"]) != Some(false);
                if !mettle_images::can_be_volume(&source)
                    || path.extension().is_some_and(|it| it == "sock")
                    || path.exists() && !path.is_dir() && !path.is_file()
                {
                    return Err(unsupported(&format!("the mount of the real machine's {source}")));
                } else if path.is_file() {
                    return Ok(Mount::File(path));
                } else if !path.exists() && !is_created {
                    return Err(format!("{} does not exist", self.reader.shown(&path)));
                }
                Source::Directory(path)
            }
            _ => return Err(unsupported(&format!("the kind of volume at {target}"))),
        };
        Ok(Mount::Volume { source, is_read_only })
    }

    fn secret(&mut self, section: &str, name: &str) -> Result<Mount, String> {
        let definition = self.definition(section, name)?;
        match (optional(&definition["file"]), definition.get("content")) {
            (Some(file), _) => self.reader.secret(Path::new(&file)).map(Mount::File),
            (None, Some(content)) => Ok(Mount::Text(text(content))),
            (None, None) => Err(format!(
                "`{section}.{name}` needs the variable {}",
                text(&definition["environment"])
            )),
        }
    }
}
