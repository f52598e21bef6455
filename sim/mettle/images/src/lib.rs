//! Opens a container image: an OCI layout, an archive from `docker save`, or a directory with a root file system.
//!
//! | module | purpose |
//! |---|---|
//! | `source` | reads the files of a layout or an archive |
//! | `manifest` | finds the configuration and the layers among them |
//! | `cache`, `layer`, `zstd`, `tree` | unpack the layers once, without leaving their directory |
//! | `users` | reads its users and groups |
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
mod users;
mod zstd;

use std::io;
use std::path::Path;

use mettle_scenarios::system::{HealthCheck, Image};
use nix::sys::signal::Signal;

use layer::Access;
use manifest::{Manifest, Settings};
use source::Source;
use tree::Tree;
pub use tree::normalize;
pub use users::ids;

/// The digits of a digest that the name of an archive has.
const DIGEST_CHARS: usize = 12;

/// Returns the name of the archive in which to save an image, such as `redis-7.tar` or `bitnami+redis-7.tar`.
pub fn archive_name(image: &str) -> String {
    let (name, digest) = image.split_once("@sha256:").unwrap_or((image, ""));
    let name = name.trim_start_matches("docker.io/").trim_start_matches("library/");
    let digest = digest.get(..DIGEST_CHARS).map(|digits| format!("-{digits}")).unwrap_or_default();
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._+".contains(c);
    let plain = format!("{name}{digest}").replace('/', "+").replace(|c| !is_plain(c), "-");
    format!("{}.tar", plain.trim_start_matches('-'))
}

/// Returns the command that saves an image in a file.
pub fn save_command(image: &str, file: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-/:@".contains(c);
    format!("docker save -o {file} {}", if image.chars().all(is_plain) { image } else { "NAME" })
}

/// Returns the number of a signal, which is written as that, as `SIGINT` or as `INT`.
pub fn signal(text: &str) -> io::Result<i32> {
    let name = format!("SIG{}", text.to_uppercase().trim_start_matches("SIG"));
    let number = text.parse().ok().filter(|number| (1..=64).contains(number));
    let real_time = name.strip_prefix("SIGRTMIN+").and_then(|offset| offset.parse::<u8>().ok());
    (number.or(real_time.filter(|offset| *offset <= 30).map(|offset| 34 + i32::from(offset))))
        .or(name.parse::<Signal>().ok().map(|signal| signal as i32))
        .ok_or_else(|| io::Error::other(format!("{text:?} is no signal")))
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
            format!("save it: {}", save_command("NAME", name))
        } else {
            let file = archive_name(name);
            format!("save it with `{}`, and write `image = \"{file}\"`", save_command(name, &file))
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
    let (root, access, settings) = match Source::open(path)? {
        None => (path.canonicalize()?, Access::new(), Settings::default()),
        Some(source) => {
            let manifest = Manifest::read(&source)?;
            let (root, access) = cache::unpacked(cache, &source, &manifest)?;
            (root, access, manifest.settings)
        }
    };
    let Settings { entrypoint, cmd, env, user, working_dir, volumes, stop_signal, healthcheck } =
        settings;
    let tree = Tree::new(root.clone());
    let variables = env.iter().flatten().filter_map(|variable| variable.split_once('='));
    let volumes = volumes.iter().flatten().map(|(path, _)| tree.simulated(path.as_ref()));
    let mut volumes = volumes.collect::<io::Result<Vec<_>>>()?;
    volumes.retain(|path| can_be_volume(path));
    let directory = working_dir.filter(|path| !path.is_empty());
    let health = healthcheck.unwrap_or_default();
    let mut image = Image {
        root,
        access: access.into(),
        accounts: users::accounts(&tree),
        entry_point: entrypoint.unwrap_or_default(),
        arguments: cmd.unwrap_or_default(),
        env: variables.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
        directory: directory.map(|path| tree.simulated(path.as_ref())).transpose()?,
        volumes,
        stop_signal: stop_signal
            .filter(|name| !name.is_empty())
            .as_deref()
            .map(signal)
            .transpose()?,
        health_check: HealthCheck {
            test: health.test.unwrap_or_default(),
            timeout_ns: health.timeout.filter(|ns| *ns > 0),
            interval_ns: health.interval.filter(|ns| *ns > 0),
        },
        ..Image::default()
    };
    (image.user, image.group) = ids(&image, &user.unwrap_or_default())?;
    Ok(image)
}

/// Returns whether a directory of a container can be on its disk. The kernel fills the others.
pub fn can_be_volume(path: &str) -> bool {
    path != "/"
        && !["/dev", "/proc", "/sys"].iter().any(|special| Path::new(path).starts_with(special))
}
