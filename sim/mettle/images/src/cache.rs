//! Keeps each image unpacked, under its digest.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use crate::layer::{self, Access, Budget};
use crate::manifest::Manifest;
use crate::source::Source;
use crate::tree::Tree;

/// Returns `mettle/images` in the user's cache directory.
pub(crate) fn directory() -> io::Result<PathBuf> {
    let absolute =
        |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let cache = absolute("XDG_CACHE_HOME").or_else(|| Some(absolute("HOME")?.join(".cache")));
    let cache =
        cache.ok_or_else(|| io::Error::other("there is no cache directory: set XDG_CACHE_HOME"))?;
    Ok(cache.join("mettle/images"))
}

/// Returns the directory with an image's files, and their owners and modes. The file of those appears last.
pub(crate) fn unpacked(
    cache: &Path,
    source: &Source,
    manifest: &Manifest,
) -> io::Result<(PathBuf, Access)> {
    let root = cache.join(&manifest.id);
    let list = root.with_extension("access");
    let read = || Ok((root.canonicalize()?, serde_json::from_slice(&fs::read(&list)?)?));
    read().or_else(|_: io::Error| {
        let in_cache = |error: io::Error| io::Error::other(format!("{}: {error}", cache.display()));
        DirBuilder::new().recursive(true).mode(0o700).create(cache).map_err(in_cache)?;
        let lock = File::create(root.with_extension("lock")).map_err(in_cache)?;
        lock.lock()?;
        read().or_else(|_| {
            let _ = fs::remove_file(&list);
            let access =
                unpack(&root, source, manifest).inspect_err(|_| drop(fs::remove_dir_all(&root)))?;
            fs::write(&list, serde_json::to_vec(&access)?)?;
            read()
        })
    })
}

fn unpack(directory: &Path, source: &Source, manifest: &Manifest) -> io::Result<Access> {
    // An interrupted attempt leaves one.
    let _ = fs::remove_dir_all(directory);
    fs::create_dir(directory)?;
    let tree = Tree::new(directory.to_owned());
    let (mut budget, mut access) = (Budget::default(), Access::new());
    for (number, (file, digest)) in (1..).zip(&manifest.layers) {
        let applied = source
            .read(file)
            .and_then(|layer| layer::apply(layer, digest, &tree, &mut budget, &mut access));
        applied.map_err(|error| io::Error::other(format!("in layer {number}: {error}")))?;
    }
    Ok(access)
}
