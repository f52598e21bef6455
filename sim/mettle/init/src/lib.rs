//! `mettle init`: writes a first system file.
//!
//! | module | purpose |
//! |---|---|
//! | `template` | a toy server, and a client for a model and a language |
//! | `compose`, `project`, `service`, `volumes` | translate a Compose file |
//! | `variables` | fills in its variables |
//! | `composer` | turns the commands of Antithesis's test composer into scripts |
//! | `draft` | the result |
//!
//! This crate exists only for `mettle`.
#![doc(hidden)]

mod compose;
mod composer;
mod draft;
mod project;
mod service;
mod template;
#[cfg(test)]
mod tests;
mod variables;
mod volumes;

use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use draft::{Draft, SYSTEM_FILE};
use template::Client;

/// The names under which Compose looks for its file, in its order.
const COMPOSE_FILES: [&str; 4] =
    ["compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml"];

/// What the user has asked for.
#[derive(Debug, Default)]
pub struct Request {
    pub compose: Option<PathBuf>,
    pub model: Option<String>,
    pub language: Option<String>,
}

/// Writes the files beside the Compose file, or else into the working directory. Returns the text for the user.
pub fn init(request: &Request) -> Result<String, String> {
    let usual = || COMPOSE_FILES.iter().map(PathBuf::from).find(|path| path.is_file());
    let compose = request.compose.clone().or_else(usual);
    let client = Client::choose(request.model.as_deref(), request.language.as_deref())?;
    let wants_client = request.model.is_some() || request.language.is_some();
    let draft = match &compose {
        Some(path) => compose::translate(path, wants_client.then_some(&client))
            .map_err(|error| format!("{}: {error}", path.display()))?,
        None => template::draft(&client),
    };
    write(draft, compose.as_deref().and_then(Path::parent).unwrap_or(Path::new("")))
}

fn write(Draft { files, ignored, mut steps }: Draft, directory: &Path) -> Result<String, String> {
    let paths: Vec<PathBuf> = files.iter().map(|(name, _)| directory.join(name)).collect();
    if let Some(path) = paths.iter().find(|path| path.symlink_metadata().is_ok()) {
        return Err(format!("{} exists already: move it away", path.display()));
    }
    for (path, (_, text)) in paths.iter().zip(&files) {
        let written = File::create_new(path).and_then(|mut file| file.write_all(text.as_bytes()));
        written.map_err(|error| format!("cannot write {}: {error}", path.display()))?;
    }
    let names: Vec<String> = paths.iter().map(|path| path.display().to_string()).collect();
    let mut lines = vec![format!("wrote {}", names.join(", "))];
    lines.extend(ignored.iter().map(|what| format!("  ignored: {what}")));
    lines.push(if directory == Path::new("") {
        "next:".to_owned()
    } else {
        format!("next, in {}:", directory.display())
    });
    steps.push(format!("mettle sweep {SYSTEM_FILE}"));
    lines.extend(steps.iter().map(|step| format!("  {step}")));
    Ok(lines.join("\n"))
}
