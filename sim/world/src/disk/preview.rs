//! Computes what a power loss would leave of a disk, without changing the disk or the trace.

use std::collections::BTreeMap;

use super::contents::FileContents;
use super::{DiskConfig, Name, PowerLoss, Volume};
use crate::stream::{FaultId, Stream};
use crate::trace::{Keep, Trace};

impl Volume {
    /// Returns the total size of the files whose path is `wanted`, in bytes.
    pub fn bytes_of(&self, wanted: impl Fn(&str) -> bool) -> u64 {
        let named = self.names.paths().into_iter().filter(|(path, _)| wanted(path));
        named.filter_map(|(_, id)| self.files.get(&id)).map(FileContents::len).sum()
    }

    /// Returns the path of a current, durable or unsynced name.
    pub(super) fn known_path(&self, name: &Name) -> String {
        let path = self.names.path_of(name).or_else(|| self.durable_names.path_of(name));
        path.unwrap_or_else(|| name.text.clone())
    }

    /// Draws a time at which a pending sync is about to complete, or at which all have completed (ns). A storage job
    /// issues its I/O ahead of time, so these are the moments between its steps.
    pub fn draw_pending_moment(&self, now_ns: u64, stream: &mut Stream) -> u64 {
        let barrier = self.barriers.get(stream.below(self.barriers.len() as u64 + 1) as usize);
        barrier.map_or(u64::MAX, |it| it.at_ns.saturating_sub(1).max(now_ns))
    }

    /// Returns the `wanted` files as a power loss at `at_ns` would leave them, if no further I/O is issued until then.
    pub fn preview_power_loss(
        &self,
        at_ns: u64,
        policy: PowerLoss,
        wanted: impl Fn(&str) -> bool,
    ) -> BTreeMap<String, Vec<u8>> {
        let trace = Trace::new(Keep::Nothing);
        let mut copy = Volume::new(self.member, self.streams, DiskConfig::default(), trace);
        copy.names.clone_from(&self.names);
        copy.durable_names.clone_from(&self.durable_names);
        copy.unsynced_names.clone_from(&self.unsynced_names);
        copy.barriers.clone_from(&self.barriers);
        (copy.flavor, copy.profile, copy.last_synced) =
            (self.flavor, self.profile, self.last_synced);
        let durable = self.durable_names.all();
        let pending = self.unsynced_names.iter().filter_map(|op| op.change.named_file());
        for (_, id) in durable
            .chain(pending)
            .filter(|(name, id)| !id.is_directory() && wanted(&self.known_path(name)))
        {
            copy.files.extend(self.files.get(&id).map(|file| (id, file.without_cache())));
        }
        copy.lose_unsynced(at_ns, FaultId(0), policy, self.last_ordinal, true);
        let named =
            copy.names.paths().into_iter().filter(|(path, id)| !id.is_directory() && wanted(path));
        let mut take = |id| match copy.names.link_count(id) {
            1 => Some(copy.files.remove(&id)?.durable),
            _ => Some(copy.files.get(&id)?.durable.clone()),
        };
        named.filter_map(|(path, id)| Some((path, take(id)?.into_vec()))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::Fixture;
    use super::super::{Keep, PowerLoss};

    #[test]
    fn a_preview_loses_unsynced_bytes_and_the_disk_keeps_them() {
        let mut fixture = Fixture::new(1);
        let file = fixture.open("state");
        fixture.sync_dir("");
        fixture.write(file, 0, b"old").unwrap();
        fixture.sync(file).unwrap();
        fixture.write(file, 0, b"new").unwrap();
        for (keep, left) in [(Keep::Nothing, b"old"), (Keep::Everything, b"new")] {
            let files = fixture.disk.preview_power_loss(u64::MAX, PowerLoss::clean(keep), |_| true);
            assert_eq!(files["state"], left);
        }
    }
}
