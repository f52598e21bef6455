//! The top-level modules of a crate import each other without cycles.

mod imports;
mod layout;

use std::collections::{BTreeMap, BTreeSet};

use super::{Finding, Source};

/// Where one room imports another: the file and the line.
type Place = (String, usize);

/// The arrows of a crate: from a room to a room, with the first place that draws each.
type Arrows = BTreeMap<(String, String), Place>;

pub(super) fn check(sources: &[Source]) -> Vec<Finding> {
    let of_crate = |layout: layout::Crate<'_>| match arrows(&layout) {
        Ok(arrows) => circles(&layout.name, &layout.rooms(), &arrows),
        Err(unparsed) => vec![unparsed],
    };
    layout::crates(sources).into_iter().flat_map(of_crate).collect()
}

/// The arrows between the rooms of a crate.
fn arrows(layout: &layout::Crate<'_>) -> Result<Arrows, Finding> {
    let mut arrows = Arrows::new();
    let doors = imports::doors(layout)?;
    for file in &layout.files {
        for import in imports::of(file, layout, &doors)? {
            if import.room != file.room {
                let place = (file.path.to_owned(), import.line);
                arrows.entry((file.room.clone(), import.room)).or_insert(place);
            }
        }
    }
    Ok(arrows)
}

/// A finding for each circle of rooms.
fn circles(name: &str, rooms: &BTreeSet<String>, arrows: &Arrows) -> Vec<Finding> {
    let reached: BTreeMap<&str, BTreeSet<&str>> =
        rooms.iter().map(|room| (room.as_str(), reach(room, arrows))).collect();
    let mut told: BTreeSet<&str> = BTreeSet::new();
    let mut findings = Vec::new();
    for room in rooms {
        let circle: Vec<&str> = reached[room.as_str()]
            .iter()
            .copied()
            .filter(|other| reached.get(other).is_some_and(|back| back.contains(room.as_str())))
            .collect();
        if circle.is_empty() || told.contains(room.as_str()) {
            continue;
        }
        told.extend(&circle);
        let inside = |(from, to): &&(String, String)| {
            circle.contains(&from.as_str()) && circle.contains(&to.as_str())
        };
        let ties: Vec<String> = arrows
            .keys()
            .filter(inside)
            .map(|key| format!("{} -> {} ({}:{})", key.0, key.1, arrows[key].0, arrows[key].1))
            .collect();
        findings.push(Finding {
            place: name.to_owned(),
            what: format!(
                "the modules {} import each other in a cycle: {}",
                circle.join(", "),
                ties.join(", ")
            ),
        });
    }
    findings
}

/// The rooms that a room reaches over one arrow or more.
fn reach<'a>(room: &str, arrows: &'a Arrows) -> BTreeSet<&'a str> {
    let mut seen: BTreeSet<&str> = BTreeSet::new();
    let mut next: Vec<&str> = targets(room, arrows).collect();
    while let Some(room) = next.pop() {
        if seen.insert(room) {
            next.extend(targets(room, arrows));
        }
    }
    seen
}

fn targets<'a>(room: &str, arrows: &'a Arrows) -> impl Iterator<Item = &'a str> {
    let room = room.to_owned();
    arrows.keys().filter(move |(from, _)| *from == room).map(|(_, to)| to.as_str())
}

#[cfg(test)]
mod tests;
