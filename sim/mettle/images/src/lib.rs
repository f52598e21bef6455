//! Opens a container image: an OCI layout, an archive from `docker save`, or a directory with a root file system.
//!
//! | module | purpose |
//! |---|---|
//! | `source` | reads the files of a layout or an archive |
//! | `manifest` | finds the configuration and the layers among them |
//! | `cache`, `layer`, `tree` | unpack the layers once, without leaving their directory |
//!
//! Nothing is downloaded. This crate exists only for `mettle`.
#![doc(hidden)]

mod cache;
mod layer;
mod manifest;
mod source;
#[cfg(test)]
mod tests;
mod tree;

use std::io;
use std::path::Path;

use mettle_scenarios::system::{Image, overlap_with_memory};

use manifest::{Manifest, Settings};
use source::Source;
use tree::Tree;

/// The largest `/etc/passwd` that is read, in bytes.
const PASSWD_BYTES_MAX: u64 = 1 << 20;

/// Returns the name of the archive in which to save an image, such as `redis-7.tar`.
pub fn archive_name(image: &str) -> String {
    let name = image.split('@').next().unwrap_or_default().rsplit('/').next().unwrap_or_default();
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._".contains(c);
    name.replace(|c| !is_plain(c), "-").trim_start_matches('-').to_owned() + ".tar"
}

/// Returns the command that saves an image in a file. `is_built` if Compose builds it.
pub fn save_command(image: &str, file: &str, is_built: bool) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-/:@".contains(c);
    let image = if image.chars().all(is_plain) { image } else { "NAME" };
    let fetch = if is_built {
        "compose build".to_owned()
    } else {
        format!("pull --platform linux/amd64 {image}")
    };
    format!("docker {fetch} && docker save -o {file} {image}")
}

/// Returns the absolute path without links that `path` leads to, in the image at `root`.
pub fn resolve(root: &Path, path: &str) -> io::Result<String> {
    Tree::new(root.to_owned()).simulated(path.as_ref())
}

/// Opens the image that a system file in `directory` names. The error is the problem and its remedy.
pub fn open(directory: &Path, name: &str) -> Result<Image, (String, String)> {
    let path = directory.join(name);
    if name.is_empty() || !path.exists() {
        let remedy = if Path::new(name).extension().is_some_and(|extension| extension == "tar") {
            format!("save it: {}", save_command("NAME", name, false))
        } else {
            let file = archive_name(name);
            format!(
                "save it with `{}`, and write `image = \"{file}\"`",
                save_command(name, &file, false)
            )
        };
        return Err((
            format!("there is no image at {}, and Mettle downloads nothing", path.display()),
            remedy,
        ));
    }
    cache::directory().and_then(|cache| open_in(&path, &cache)).map_err(|error| {
        let remedy =
            "name an OCI layout, an uncompressed archive from `docker save`, or a directory";
        (format!("cannot open the image {}: {error}", path.display()), remedy.to_owned())
    })
}

fn open_in(path: &Path, cache: &Path) -> io::Result<Image> {
    let mut image = Image::default();
    let Some(source) = Source::open(path)? else {
        image.root = path.canonicalize()?;
        return Ok(image);
    };
    let manifest = Manifest::read(&source)?;
    let root = cache::unpacked(cache, &source, &manifest)?;
    let Settings { entrypoint, cmd, env, user, working_dir, volumes } = manifest.settings;
    let tree = Tree::new(root.clone());
    let variables = env.iter().flatten().filter_map(|variable| variable.split_once('='));
    for volume in volumes.iter().flatten().map(|(path, _)| path) {
        let path = tree.simulated(volume.as_ref())?;
        if overlap_with_memory(&path).is_none() {
            image.volumes.push(path);
        }
    }
    image.entry_point = entrypoint.unwrap_or_default();
    image.arguments = cmd.unwrap_or_default();
    image.env = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    image.user = user_id(Some(&root), user.as_deref().unwrap_or_default())?;
    image.directory = working_dir
        .filter(|path| !path.is_empty())
        .map(|path| tree.simulated(path.as_ref()))
        .transpose()?;
    image.root = root;
    Ok(image)
}

/// Returns the id of a user of the image at `root`, which is written as `name`, `id`, or either with `:group`.
pub fn user_id(root: Option<&Path>, user: &str) -> io::Result<u32> {
    let name = user.split(':').next().unwrap_or_default();
    if let "" | "root" = name {
        return Ok(0);
    }
    if let Ok(id) = name.parse() {
        return Ok(id);
    }
    let passwd = root.and_then(|root| {
        Tree::new(root.to_owned()).read("/etc/passwd".as_ref(), PASSWD_BYTES_MAX).ok()
    });
    let passwd = passwd.unwrap_or_default();
    let id_in =
        |line: &str| line.strip_prefix(name)?.strip_prefix(':')?.split(':').nth(1)?.parse().ok();
    let id = String::from_utf8_lossy(&passwd).lines().find_map(id_in);
    id.ok_or_else(|| io::Error::other(format!("its /etc/passwd has no user {name:?}")))
}
