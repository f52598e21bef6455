//! Checks that every name in `NAMES` is used by a `probe!` in the source.

use std::fs;
use std::path::Path;

use super::*;

fn sources(dir: &Path, texts: &mut String) {
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            sources(&path, texts);
        } else {
            texts.push_str(&fs::read_to_string(path).unwrap());
        }
    }
}

#[test]
fn every_listed_probe_name_is_used() {
    let mut texts = String::new();
    sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"), &mut texts);
    for name in NAMES {
        assert!(texts.contains(&format!("probe!(\"{name}\")")), "no probe! uses the name {name}");
    }
    assert!(contains("abc", "bc") && contains("abc", "") && !contains("abc", "ca"));
    assert!(NAMES.is_sorted() && is_known("log cut") && !is_known("log cutt"));
}
