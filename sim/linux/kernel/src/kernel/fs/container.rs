//! Keeps the changes to a container's root on its disk, and finds them again at its next start.
//!
//! A directory of the disk that programs cannot see has a link to each hidden path, and one that names the image.

use mettle_world::disk::{Access, FileId, Name, NewFile, Volume};

use super::metadata::identity;
use super::mount::DISK;
use super::outside::Outside;
use super::path::Place;
use crate::kernel::Sys;
use crate::kernel::guest::Provided;

/// The name of that directory.
pub(super) const RECORDS: &str = ".mettle";
const IMAGE: &[u8] = b"image";

fn records(volume: &mut Volume) -> FileId {
    let name = Name::new(FileId::ROOT, RECORDS.as_bytes());
    let access = Access { mode: 0o755, ..Access::default() };
    volume
        .lookup(&name)
        .unwrap_or_else(|| volume.add_durable(&name, NewFile::Directory, access, &[]))
}

/// Adds a record unless it exists, and returns whether it has this text.
fn record(volume: &mut Volume, name: &[u8], text: &[u8]) -> bool {
    let name = Name::new(records(volume), name);
    let link = volume.lookup(&name).unwrap_or_else(|| {
        volume.add_durable(&name, NewFile::Symlink(text), Access::default(), &[])
    });
    volume.link_target(link) == Some(text)
}

impl Sys<'_> {
    pub(super) fn record_hidden(&mut self, path: &str) {
        let name = format!("{:016x}", identity(&Place::Outside(path.to_owned())).1);
        self.volume(DISK, |volume, _| record(volume, name.as_bytes(), path.as_bytes()));
    }

    /// Takes over what earlier processes have changed. With another image it is a new container, which gets only the
    /// volumes.
    pub(super) fn load_changes(&mut self, image: &[u8], volumes: &[&str]) {
        let hidden: Vec<String> = self.volume(DISK, |volume, caller| {
            if !record(volume, IMAGE, image) {
                let kept: Vec<&str> = volumes.iter().map(|path| &path[1..]).collect();
                volume.keep_only(caller.now_ns, &kept);
                record(volume, IMAGE, image);
            }
            let directory = records(volume);
            let links = volume.entries(directory).into_iter().filter(|(name, _)| name != IMAGE);
            let paths = links.filter_map(|(_, link)| volume.link_target(link));
            paths.map(|path| String::from_utf8_lossy(path).into_owned()).collect()
        });
        self.overlay_mut().hidden.extend(hidden.into_iter().chain([format!("/{RECORDS}")]));
        let mut pending = vec![(String::new(), FileId::ROOT)];
        while let Some((parent, twin)) = pending.pop() {
            for (name, file) in self.volume(DISK, |volume, _| volume.entries(twin)) {
                let path = format!("{parent}/{}", String::from_utf8_lossy(&name));
                if file.is_directory()
                    && !self.is_hidden(&path)
                    && !volumes.contains(&path.as_str())
                    && matches!(self.outside(&path), Ok(Outside::Provided(Provided::Directory)))
                {
                    pending.push((path, file));
                }
            }
            self.overlay_mut().twins.insert(parent, twin);
        }
    }
}
