//! Loses, damages or ages one of a stopped member's small files, or leaves it those of an earlier release.
//!
//! Each fact in them is stored twice, or can be had from the peers. So none of this changes the oracle's answer. But an
//! older record that calls the WAL an old copy must be believed, and only a leader can then bring the member back.

use std::collections::BTreeMap;

use mettle_observe::model::Flags;
use mettle_platform::Open;
use mettle_world::member::Member;

use super::{Drill, with_urls};
use crate::action::operator::machines::Machines as _;
use crate::action::operator::oracle::Directory;

/// The files of the data directory that are neither the WAL nor the state.
const NAMED: [&str; 3] = ["identity", "members", "met"];
/// How the names of the empty marker files begin.
const MARKERS: [&str; 5] = ["log.", "member.", "cluster.", "history.", "state."];
/// Releases, and the small files that each lacks. The last has a `members` file without ids.
const RELEASES: [(&str, &[&str]); 4] = [
    ("bbcb2739", &["identity"]),
    ("85b08c60", &["identity", "met"]),
    ("057aa02", &["identity", "met", "members"]),
    ("65f18c7", &["identity", "met"]),
];

type Files = BTreeMap<String, Vec<u8>>;

impl Drill {
    fn small_files(&self, member: Member) -> Files {
        let is_marker = |path: &str| MARKERS.iter().any(|start| path.starts_with(start));
        let image = self.operator.copy(member);
        let small = image.files().filter(|(path, bytes)| {
            NAMED.contains(path)
                || bytes.is_empty()
                    && is_marker(path)
                    && !["state.redb", "state.new"].contains(path)
        });
        small.map(|(path, bytes)| (path.to_owned(), bytes.to_vec())).collect()
    }

    /// Sometimes changes the small files of a member that is about to start. Returns other flags for that start, if it
    /// also draws those.
    pub(super) async fn tamper(&mut self, member: Member) -> Option<Flags> {
        let before = self.small_files(member);
        // The files from before are another member's.
        if self.faults.take_erasure(member) {
            self.faults.earlier_files.remove(&member);
        }
        let earlier = self.faults.earlier_files.entry(member).or_default();
        if earlier.last() != Some(&before) {
            earlier.push(before.clone());
        }
        // A second fault could hit the other copy of a fact, before the member has written the first again.
        let is_whole = before.contains_key("identity") && before.contains_key("members");
        if !is_whole || !self.faults.one_in(3) || !self.faults.tampered.insert(member) {
            return None;
        }
        let node = *self.node(member);
        // Without its peers or its first flags, only the small files name a member's cluster.
        let is_plain = node.directory == Directory::Intact
            && self.situation.nodes.values().all(|node| node.history == 0 && !node.is_alone())
            && !self.operator.flags(member).force;
        let mut after = before.clone();
        let is_upgrade = is_plain && self.has_leader() && self.faults.one_in(3);
        let what = if is_upgrade {
            self.draw_release(&mut after)
        } else {
            self.draw_damage(member, &mut after)
        };
        self.step(member, format!("give {member} {what}"));
        self.replace_files(member, &before, &after).await;
        (is_plain && self.faults.one_in(2)).then(|| self.draw_flags(member))
    }

    fn draw_release(&mut self, files: &mut Files) -> String {
        let (release, lacking) = self.faults.pick(&RELEASES);
        files.retain(|name, _| !lacking.contains(&name.as_str()));
        if let Some(members) = files.get_mut("members").filter(|_| release == RELEASES[3].0) {
            *members = self.run.tools().members_file_without_ids(members);
        }
        self.run.ledger.count("drill: layout of an earlier release".to_owned(), 1);
        format!("the small files of release {release}")
    }

    fn draw_damage(&mut self, member: Member, files: &mut Files) -> String {
        let names: Vec<_> = files.keys().cloned().collect();
        let name = &names[self.faults.stream.below(names.len() as u64) as usize];
        let bytes = files.remove(name).unwrap_or_default();
        let has_leader = self.has_leader();
        let disowns_wal = |earlier: &Files| name == "identity" && earlier.contains_key("log.lost");
        let earlier = self.faults.earlier_files[&member].iter().rfind(|earlier| {
            earlier.get(name).is_some_and(|older| *older != bytes)
                && (has_leader || !disowns_wal(earlier))
        });
        let older = earlier.map(|earlier| (earlier[name].clone(), disowns_wal(earlier)));
        let (fault, replacement) = match (self.faults.stream.below(4), older) {
            _ if bytes.is_empty() => ("no", None),
            (0, _) => ("no", None),
            (1 | 2, Some((older, is_wal_disowned))) => {
                if is_wal_disowned {
                    self.separate_from_checks(member);
                }
                ("an older", Some(older))
            }
            (1, None) => ("a truncated", Some(bytes[..bytes.len() / 2].to_vec())),
            _ => {
                let mut corrupt = bytes;
                let at = self.faults.stream.below(corrupt.len() as u64) as usize;
                corrupt[at] ^= 1;
                ("a corrupt", Some(corrupt))
            }
        };
        files.extend(replacement.map(|bytes| (name.clone(), bytes)));
        self.run.ledger.count(format!("drill: {fault} small file"), 1);
        format!("{fault} file `{name}`")
    }

    /// Draws `--initial-cluster*` flags, which a member that has run must ignore.
    fn draw_flags(&mut self, member: Member) -> Flags {
        let flags = self.operator.flags(member);
        match self.faults.stream.below(3) {
            0 => Flags { existing: !flags.existing, ..flags },
            1 => Flags { cluster: with_urls(&[member]), existing: false, ..flags },
            _ => Flags { token: Some("mistyped".to_owned()), ..flags },
        }
    }

    async fn replace_files(&self, member: Member, before: &Files, after: &Files) {
        let (_, platform) = self.operator.machines.start_tool(member, member);
        let disk = platform.disk;
        let replace = async {
            for name in before.keys().filter(|name| before.get(*name) != after.get(*name)) {
                disk.remove(name).await?;
                if let Some(bytes) = after.get(name) {
                    let file = disk.open(name, Open::Truncate).await?;
                    file.write_at(0, bytes.clone().into()).await?;
                    file.sync_data().await?;
                }
            }
            disk.sync_dir("").await
        };
        replace.await.expect("no fault strikes the disk of a spare machine");
        self.operator.machines.end_tool(member, false);
    }
}
