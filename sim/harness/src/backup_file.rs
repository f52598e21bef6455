//! Writes and reads snapshot files in memory, with the server's own code.

use std::collections::BTreeMap;

use mettle_checker::history::{Blob, KeyValue};
use mettle_server::etcd_file::{Reader, SkippedChecks};

/// Key, value, and `[create_revision, mod_revision, version, lease]`.
pub(crate) type Held = (Blob, Blob, [i64; 4]);

pub(crate) fn held(kv: &KeyValue) -> Held {
    (kv.key.clone(), kv.value.clone(), [kv.create_revision, kv.mod_revision, kv.version, kv.lease])
}

/// Returns the whole file of a writer.
#[cfg(madsim)]
pub(crate) fn write(
    writer: Result<mettle_server::etcd_file::Writer, mettle_server::mvcc::StoreError>,
) -> Result<Vec<u8>, String> {
    let (mut writer, mut file) = (writer.map_err(|error| error.to_string())?, Vec::new());
    while let Some((piece, _)) = writer.next_piece().map_err(|error| error.to_string())? {
        file.extend(piece);
    }
    Ok(file)
}

/// Parses a snapshot file. Returns its revision and its live keys in key order.
pub(crate) fn read(saved: Vec<u8>) -> Result<(i64, Vec<Held>), String> {
    let bytes = saved.len() as u64;
    let reader =
        Reader::open(saved, bytes, SkippedChecks::default()).map_err(|error| error.to_string())?;
    let mut held = BTreeMap::new();
    let read = reader.changes(&mut |_, kv| {
        let key = Blob::from(&kv.key[..]);
        if kv.version == 0 {
            held.remove(&key);
        } else {
            let numbers = [kv.create_revision, kv.mod_revision, kv.version, kv.lease];
            held.insert(key, (Blob::from(&kv.value[..]), numbers));
        }
        Ok(())
    });
    read.map_err(|error| error.to_string())?;
    let held = held.into_iter().map(|(key, (value, numbers))| (key, value, numbers));
    Ok((reader.summary().revision, held.collect()))
}
