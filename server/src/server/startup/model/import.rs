//! Checks [`Record::load`] on every set of markers, against every combination of the other files.

use super::disk::{Disk, Listing, Store, Wal, bits};
use super::log::{Keyed, identity, ids};
use super::process::Options;
use crate::server::startup::{Files, Flags, Marker, Phase, Record};

/// With one of these, an earlier release does not simply start.
const STOPPING: [Marker; 6] = [
    Marker::LogDamaged,
    Marker::LogLost,
    Marker::LogUnread,
    Marker::Removed,
    Marker::Superseded,
    Marker::Forked,
];

#[test]
fn every_directory_is_imported_without_forgetting_anything() {
    let three = Options { url: 1, listed: vec![1, 2, 3], ..Options::default() };
    let alone = Options { listed: vec![1], ..three.clone() };
    let (owner, founders) = (three.ids(), three.founders());
    let listing = Keyed::new(Listing { ids: owner, members: founders.clone(), founders });
    let record = |ids, phase| Some(Keyed::by_text(Record::new(identity(ids), Vec::new(), phase)));
    let records = [
        None,
        record(owner, Phase::Active),
        record(owner, Phase::OldCopy),
        record(alone.ids(), Phase::Active),
    ];
    let flags = [Options { joins: true, ..three }.flags(1), alone.flags(1)];
    for (record, parts) in records.iter().flat_map(|it| (0..16).map(move |parts| (it, parts))) {
        let mut disk = Disk {
            record: record.clone(),
            members: (parts & 1 != 0).then(|| listing.clone()),
            wal: (parts & 2 != 0).then(|| Wal { owner, ..Wal::default() }),
            store: (parts & 4 != 0).then(Store::default),
            set_aside: vec![[None; 2]; parts >> 3],
            ..Disk::default()
        };
        // To halve the time, the flags vary with the store, which names no ids here.
        let flags = if parts & 4 == 0 { &flags[0] } else { &flags[1] };
        for markers in 0..1 << Marker::FILES.len() {
            disk.markers = markers;
            check(&disk, disk.files(), flags);
        }
    }
}

fn check(disk: &Disk, mut files: Files, flags: &Flags) {
    let record = Record::load(&files, flags);
    let has = |marker| disk.markers & bits([marker]) != 0;
    let listed = disk.members.as_ref().map(|it| it.ids);
    let named = [listed, files.owner.map(ids), disk.record.as_ref().map(|it| ids(it.identity))];
    let has_right_ids = match named {
        [None, None, None] => record.has_ids() != flags.joins,
        [Some(listed), ..] => ids(record.identity) == listed,
        _ => named.contains(&Some(ids(record.identity))),
    };
    let was_active = disk.record.as_ref().is_some_and(|it| it.identity == record.identity);
    let starts = matches!(record.phase, Phase::Blank | Phase::Active);
    let promises = [
        ("the files name the ids, and `existing` names none", has_right_ids),
        ("a used directory does not become blank", !was_active || record.phase != Phase::Blank),
        ("a marker stops the member", !starts || !STOPPING.into_iter().any(has)),
        (
            "a damaged store stays so",
            record.state.is_some() == (has(Marker::StateLost) || has(Marker::StateDiffers)),
        ),
        ("a force is not applied twice", record.is_forced == has(Marker::Forced)),
        ("no data is erased", record.phase != Phase::Erasing || !files.has_log && !files.has_state),
    ];
    for (promise, holds) in promises {
        assert!(holds, "it is not true that {promise}: {record:?} from {files:?}");
    }
    (files.markers, files.record) = (record.markers(), None);
    assert_eq!(
        Record::load(&files, flags).markers(),
        files.markers,
        "the markers stand in for a lost record"
    );
    files.record = Some(record);
    assert_eq!(
        Some(Record::load(&files, flags)),
        files.record,
        "a saved record is loaded as it is"
    );
}
