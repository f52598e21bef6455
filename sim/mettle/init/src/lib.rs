//! `mettle init`: writes a first system file.
//!
//! | module | purpose |
//! |---|---|
//! | `template` | a toy server, and a client for a model and a language |
//! | `compose` | a system file for a Compose project |
//! | `draft` | the result |
//!
//! This crate exists only for `mettle`.
#![doc(hidden)]

mod compose;
mod draft;
mod template;

use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use draft::{Draft, SYSTEM_FILE};
use template::Client;

/// What the user has asked for.
#[derive(Debug, Default)]
pub struct Request {
    pub compose: Option<PathBuf>,
    pub model: Option<String>,
    pub language: Option<String>,
}

/// Writes the files beside the Compose file, or else into the working directory. Returns the text for the user.
pub fn init(request: &Request) -> Result<String, String> {
    let client = Client::choose(request.model.as_deref(), request.language.as_deref())?;
    let own_client = (request.model.is_some() || request.language.is_some()).then_some(&client);
    let (directory, path) = match &request.compose {
        Some(directory) if directory.is_dir() => (directory.as_path(), ".".into()),
        Some(file) => {
            (file.parent().unwrap_or(file), file.file_name().unwrap_or_default().to_string_lossy())
        }
        None if mettle_compose::usual_file(Path::new("")).is_some() => (Path::new(""), ".".into()),
        None => return write(template::draft(&client), Path::new("")),
    };
    write(compose::draft(directory, &path, own_client)?, directory)
}

fn write(Draft { files, notes, mut steps }: Draft, directory: &Path) -> Result<String, String> {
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
    lines.extend(
        notes.iter().map(|note| format!("  note: {}", note.replace(char::is_control, " "))),
    );
    lines.push(if directory == Path::new("") {
        "next:".to_owned()
    } else {
        format!("next, in {}:", directory.display())
    });
    steps.push(format!("mettle sweep {SYSTEM_FILE}"));
    lines.extend(steps.iter().map(|step| format!("  {step}")));
    Ok(lines.join("\n"))
}
