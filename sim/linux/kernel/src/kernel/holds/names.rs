//! Describes holds. This reads the programs' symbols, so it happens only after the run.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::{Held, Site};

const FUNCTION_CHARS: usize = 80;

/// The name of the code at each offset in each file.
pub struct Names<'a>(BTreeMap<(&'a str, u64), String>);

impl<'a> Names<'a> {
    /// Names the sites of these holds. `functions_at` finds the function at each offset in a file.
    pub fn new(
        holds: impl IntoIterator<Item = &'a Held>,
        functions_at: fn(&Path, &[u64]) -> Vec<Option<String>>,
    ) -> Names<'a> {
        let mut offsets = BTreeMap::<&str, BTreeSet<u64>>::new();
        for held in holds {
            let Site::Code(frames) = &held.site else { continue };
            for (file, offset) in frames {
                offsets.entry(file).or_default().insert(*offset);
            }
        }
        let mut names = BTreeMap::new();
        for (file, offsets) in offsets {
            let offsets: Vec<u64> = offsets.into_iter().collect();
            for (&offset, function) in offsets.iter().zip(functions_at(file.as_ref(), &offsets)) {
                let name = match (function, file.rsplit_once('/')) {
                    (Some(function), _) => format!("`{}`", shorten(&function)),
                    (None, Some((_, name))) => format!("{name}+{offset:#x}"),
                    (None, None) => format!("generated code at {offset:#x}"),
                };
                names.insert((file, offset), name);
            }
        }
        Names(names)
    }

    /// Describes one of the holds, which has lasted for `length`.
    pub fn describe(&self, held: &Held, length: &str) -> String {
        let place = match &held.site {
            Site::Call(name) => format!("after `{name}`"),
            Site::Code(frames) => {
                // A further caller is more likely a stale word of the stack.
                let in_own_file =
                    frames.iter().take_while(|(file, _)| *file == frames[0].0).count();
                let frames = frames.iter().take(in_own_file + 1);
                let mut names: Vec<&str> =
                    frames.map(|(file, offset)| &*self.0[&(&**file, *offset)]).collect();
                names.dedup();
                format!("in {}", names.join(" < "))
            }
        };
        let name = match &*held.thread_name {
            "" => String::new(),
            name => format!(" {name:?}"),
        };
        format!("{} holds thread {}{name} for {length} {place}", held.hold.member, held.thread_id)
    }
}

/// Keeps the end of a long name, because its path comes first.
fn shorten(function: &str) -> String {
    match function.char_indices().rev().nth(FUNCTION_CHARS) {
        Some((at, character)) => format!("…{}", &function[at + character.len_utf8()..]),
        None => function.to_owned(),
    }
}
