//! The guarantees of each profile, on random operations and power losses.

use std::collections::{BTreeMap, BTreeSet};

use mettle_world::disk::{
    Caller, DiskConfig, FileId, IoMode, Keep, Name, NewFile, Open, PowerLoss, Profile, Volume,
};
use mettle_world::stream::{Stream, Streams};
use mettle_world::trace::{self, Trace};

use crate::file_sequences::pick;
use crate::power_loss::{FAULT, NODE};

const NAMES: [&[u8]; 3] = [b"a", b"b", b"c"];

struct Disk {
    volume: Volume,
    caller: Caller,
    stream: Stream,
}

impl Disk {
    fn new(seed: u64, profile: Profile) -> Disk {
        let (streams, trace) = (Streams::new(seed), Trace::new(trace::Keep::Nothing));
        let mut volume = Volume::new(NODE, streams, DiskConfig::default(), trace).for_linux();
        volume.set_profile(profile);
        let caller = Caller { now_ns: 0, incarnation: volume.boot(0), mode: IoMode::Waiting };
        Disk { volume, caller, stream: streams.open("operations", 0, 0) }
    }

    fn entries(&self) -> BTreeMap<Name, FileId> {
        let (mut found, mut pending) = (BTreeMap::new(), vec![FileId::ROOT]);
        while let Some(directory) = pending.pop() {
            for name in NAMES.map(|name| Name::new(directory, name)) {
                let Some(file) = self.volume.lookup(&name) else { continue };
                pending.extend(file.is_directory().then_some(file));
                assert!(found.insert(name, file).is_none(), "a directory has two names");
            }
        }
        found
    }

    fn sync(&mut self, file: FileId) {
        self.caller.now_ns = self.volume.sync(self.caller, file).due_ns;
        self.volume.settle(self.caller.now_ns);
        self.volume.check_invariants();
    }

    fn lose_power(&mut self) {
        let keep = pick(&mut self.stream, &[Keep::Nothing, Keep::Prefix, Keep::Subset]);
        let policy = PowerLoss { tear_ppm: 200_000, ..PowerLoss::clean(keep) };
        self.volume.independent_power_loss(self.caller.now_ns, FAULT, policy);
        self.volume.check_invariants();
    }
}

/// Returns whether a power loss leaves the names as they were at some moment since the last sync.
fn names_are_ordered(seed: u64, profile: Profile) -> bool {
    let mut disk = Disk::new(seed, profile);
    let mut history = vec![disk.entries()];
    for _ in 0..60 {
        let files: Vec<_> =
            history.last().unwrap().values().copied().chain([FileId::ROOT]).collect();
        let directories: Vec<_> = files.iter().copied().filter(|it| it.is_directory()).collect();
        let (caller, Disk { volume, stream, .. }) = (disk.caller, &mut disk);
        let [a, b] = [(); 2].map(|()| Name::new(pick(stream, &directories), pick(stream, &NAMES)));
        let file = pick(stream, &files);
        match stream.below(12) {
            0..=2 => drop(volume.create_at(
                caller,
                a,
                pick(stream, &[NewFile::Regular, NewFile::Directory]),
                0,
            )),
            3 => drop(volume.link_at(caller, file, a)),
            4 => drop(volume.remove_at(caller, a, file.is_directory())),
            5 => {
                disk.sync(file);
                history.clear();
            }
            kind => drop(volume.rename_at(caller, a, b, kind < 8)),
        }
        history.push(disk.entries());
    }
    disk.lose_power();
    history.contains(&disk.entries())
}

#[test]
fn only_a_journal_orders_names() {
    for (profile, counts) in [(Profile::Journalled, 60..61), (Profile::Posix, 1..50)] {
        let ordered = (0..60).filter(|seed| names_are_ordered(*seed, profile)).count();
        assert!(counts.contains(&ordered), "{profile}: {ordered}");
    }
}

/// Returns the length of a log after a power loss, if it is a prefix of what was appended.
fn intact_length(seed: u64, profile: Profile) -> Option<usize> {
    let (mut disk, mut written) = (Disk::new(seed, profile), Vec::new());
    let file = disk.volume.open(disk.caller, "log", Open::Create).result.unwrap();
    disk.sync(FileId::ROOT);
    for byte in 1..6 {
        disk.volume
            .write(disk.caller, file, written.len() as u64, vec![byte; 3000].into())
            .result
            .unwrap();
        written.extend_from_slice(&[byte; 3000]);
        if byte == 1 {
            disk.sync(file);
        }
    }
    disk.lose_power();
    let left = disk.volume.cached(file);
    assert!(left.starts_with(&[1; 3000]));
    written.starts_with(left).then_some(left.len())
}

#[test]
fn only_a_journal_keeps_a_prefix_of_appends() {
    let lengths =
        |profile| (0..100).map(|seed| intact_length(seed, profile)).collect::<BTreeSet<_>>();
    assert!(lengths(Profile::Posix).contains(&None));
    assert_eq!(
        lengths(Profile::Journalled),
        [3000, 4096, 6000, 8192, 9000, 12_000, 12_288, 15_000].map(Some).into()
    );
}
