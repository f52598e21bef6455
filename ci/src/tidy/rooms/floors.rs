//! The layers of each crate, as `ci/layers.toml` lists them: highest first.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use super::{Arrows, Finding, targets};

/// The table, relative to the root.
pub(super) const FILE: &str = "ci/layers.toml";

/// The layers of each crate, by its directory. A layer is a list of modules.
pub(super) type Table = BTreeMap<String, Vec<Vec<String>>>;

/// The layer of each module of one crate. The lowest is 1.
pub(super) type Floors = BTreeMap<String, usize>;

/// Reads the table. A syntax error and a module that is listed twice are findings.
pub(super) fn listed(text: &str, findings: &mut Vec<Finding>) -> BTreeMap<String, Floors> {
    let mut find = |what| findings.push(Finding { place: FILE.into(), what });
    let table: Table = toml::from_str(text).unwrap_or_else(|error| {
        find(error.to_string());
        Table::new()
    });
    let mut found = BTreeMap::new();
    for (name, layers) in table {
        let mut floors = Floors::new();
        for (height, layer) in (1..).zip(layers.iter().rev()) {
            for module in layer {
                if floors.insert(module.clone(), height).is_some() {
                    find(format!("`{module}` of {name} is in two layers: list it once"));
                }
            }
        }
        found.insert(name, floors);
    }
    found
}

/// The block of a crate whose rooms are in no circle: each room as low as its imports let it stand.
pub(super) fn block_of(name: &str, rooms: &BTreeSet<String>, arrows: &Arrows) -> String {
    let mut heights: BTreeMap<&str, usize> = BTreeMap::new();
    while heights.len() < rooms.len() {
        for room in
            rooms.iter().filter(|room| !heights.contains_key(room.as_str())).collect::<Vec<_>>()
        {
            let below: Option<Vec<usize>> =
                targets(room, arrows).map(|target| heights.get(target).copied()).collect();
            if let Some(below) = below {
                heights.insert(room, below.into_iter().max().unwrap_or(0) + 1);
            }
        }
    }
    let top = heights.values().copied().max().unwrap_or(0);
    let mut text = format!("{name:?} = [\n");
    for height in (1..=top).rev() {
        let row: Vec<&str> =
            heights.iter().filter(|(_, own)| **own == height).map(|(room, _)| *room).collect();
        let _ = writeln!(text, "  {row:?},");
    }
    text.push_str("]\n");
    text
}
