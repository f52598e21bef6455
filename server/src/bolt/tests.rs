//! Round-trip, corruption and truncation tests for bbolt files.

use super::*;

/// Builds a file with `items` in the bucket `key`, plus two inline buckets.
fn file(items: &[(Vec<u8>, Vec<u8>)]) -> Vec<u8> {
    let mut measure = Measure::default();
    for (key, value) in items {
        measure.add(key, value.len());
    }
    let mut tree = measure.place(4);
    let few = [(b"a".to_vec(), b"1".to_vec())];
    let small = |name, items: &[_]| Bucket::small(name, items).expect("the bucket fits inline");
    let buckets = vec![small("meta", &few), tree.bucket("key"), small("empty", &[])];
    let mut file = head(buckets, tree.end());
    for (key, value) in items.iter().cloned() {
        file.extend(tree.write(key, value).unwrap_or_default());
    }
    file.extend(tree.finish());
    file
}

fn items(count: u32, value_bytes: usize) -> Vec<(Vec<u8>, Vec<u8>)> {
    (0..count).map(|n| (n.to_be_bytes().to_vec(), vec![n as u8; value_bytes])).collect()
}

fn read(file: &File<Vec<u8>>, bucket: &str) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut found = Vec::new();
    let take = &mut |key: &[u8], value: &[u8]| {
        found.push((key.to_vec(), value.to_vec()));
        Ok(())
    };
    file.items(bucket, take).unwrap();
    found
}

#[test]
fn what_is_written_is_read() {
    for (count, bytes) in [(1, 0), (3, 70_000), (5_000, 100), (2_500, 40_000)] {
        let items = items(count, bytes);
        let file = File::open(file(&items)).unwrap();
        assert!(read(&file, "key") == items, "{count} items of {bytes} bytes");
        assert_eq!(read(&file, "meta"), [(b"a".to_vec(), b"1".to_vec())]);
        assert_eq!(read(&file, "empty"), []);
        assert_eq!(read(&file, "nothing"), []);
    }
}

#[test]
fn the_second_meta_page_is_used_if_the_first_is_corrupt() {
    let mut bytes = file(&items(3, 10));
    bytes[NODE_HEAD + 20] ^= 1;
    assert_eq!(read(&File::open(bytes.clone()).unwrap(), "key").len(), 3);
    bytes[PAGE_BYTES + NODE_HEAD + 20] ^= 1;
    assert!(matches!(File::open(bytes), Err(ReadError::Foreign)));
}

#[test]
fn corrupt_files_cause_no_panic() {
    let whole = file(&items(40, 300));
    for at in (0..whole.len()).step_by(7) {
        let mut bytes = whole.clone();
        bytes[at] = bytes[at].wrapping_add(0x81);
        if let Ok(file) = File::open(bytes) {
            let _ = file.items("key", &mut |_, _| Ok(()));
        }
    }
    for end in (0..whole.len()).step_by(501) {
        if let Ok(file) = File::open(whole[..end].to_vec()) {
            assert!(file.items("key", &mut |_, _| Ok(())).is_err(), "truncated at {end}");
        }
    }
}

/// Without the traversal limits, reading such a file would never finish.
#[test]
fn a_page_cycle_is_reported_as_corruption() {
    let mut bytes = file(&items(40_000, 100));
    let branches = (0..bytes.len() / PAGE_BYTES).filter(|page| {
        let head = &bytes[page * PAGE_BYTES..];
        head[..8] == (*page as u64).to_le_bytes() && head[8..10] == BRANCH.to_le_bytes()
    });
    let branches: Vec<usize> = branches.collect();
    assert!(!branches.is_empty());
    for page in branches {
        let at = page * PAGE_BYTES;
        for item in 0..usize::from(bytes[at + 10]) {
            let child = at + NODE_HEAD + item * ITEM_HEAD + 8;
            bytes[child..child + 8].copy_from_slice(&(page as u64).to_le_bytes());
        }
    }
    let file = File::open(bytes).unwrap();
    let damaged = file.items("key", &mut |_, _| Ok(())).unwrap_err();
    assert!(damaged.to_string().contains("part of a cycle"), "{damaged}");
}

/// Regression test from fuzzing: a huge page count overflowed the page offset.
#[test]
fn an_impossible_page_count_is_rejected() {
    let mut bytes = file(&items(3, 10));
    let max = i64::MAX as u64 / PAGE_BYTES as u64;
    for (pages, is_rejected) in [(max, false), (max + 1, true), (u64::MAX, true)] {
        for head in [NODE_HEAD, PAGE_BYTES + NODE_HEAD] {
            bytes[head + 40..head + 48].copy_from_slice(&pages.to_le_bytes());
            let sum = checksum(&bytes[head..head + META_BYTES]);
            bytes[head + META_BYTES..head + META_BYTES + 8].copy_from_slice(&sum.to_le_bytes());
        }
        let error = File::open(bytes.clone()).err().map(|error| error.to_string());
        let text = "is corrupt: page 0 declares more pages than a file can hold";
        assert_eq!(error.as_deref(), is_rejected.then_some(text), "{pages} pages");
    }
}
