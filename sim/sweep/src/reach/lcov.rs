//! Writes the tracefile that `genhtml` and coverage services read. `geninfo(1)` defines its format.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use super::MappedFile;

#[derive(Default)]
struct Source<'a> {
    /// Whether each line has run.
    lines: BTreeMap<u32, bool>,
    /// The line of each function, and whether it has run.
    functions: BTreeMap<&'a str, (u32, bool)>,
}

/// A breakpoint fires only once, so each count is 0 or 1. Fails if no file has debug information.
pub(crate) fn print(files: &[MappedFile<'_>]) -> Result<String, String> {
    let mut sources = BTreeMap::<&str, Source<'_>>::new();
    for (file, map) in files.iter().filter_map(|it| Some((it.0, it.1.as_ref()?))) {
        for (name, lines) in &map.sources {
            let source = sources.entry(name).or_default();
            for (line, blocks) in lines {
                *source.lines.entry(*line).or_default() |=
                    blocks.iter().any(|it| file.reached.contains_key(it));
            }
        }
        for function in &map.functions {
            let (Some(name), Some((source, line))) = (&function.name, &function.source) else {
                continue;
            };
            let entry =
                sources.entry(source).or_default().functions.entry(name).or_insert((*line, false));
            entry.1 |= file.reached.range(function.blocks.clone()).next().is_some();
        }
    }
    if sources.is_empty() {
        let names: Vec<String> = files.iter().map(|it| it.0.path.display().to_string()).collect();
        return Err(if names.is_empty() {
            "--lcov needs the coverage of native code, and these runs have none".to_owned()
        } else {
            format!(
                "--lcov needs debug information, and found none for {}\n  \
                 remedy: build with -g, or install the distribution's debug symbols",
                names.join(", ")
            )
        });
    }
    let mut text = "TN:mettle\n".to_owned();
    for (name, Source { lines, functions }) in sources {
        let _ = writeln!(text, "SF:{name}");
        for (name, (line, has_run)) in &functions {
            let _ = writeln!(text, "FN:{line},{name}\nFNDA:{},{name}", u8::from(*has_run));
        }
        let _ = writeln!(
            text,
            "FNF:{}\nFNH:{}",
            functions.len(),
            functions.values().filter(|it| it.1).count()
        );
        for (line, has_run) in &lines {
            let _ = writeln!(text, "DA:{line},{}", u8::from(*has_run));
        }
        let _ = writeln!(
            text,
            "LF:{}\nLH:{}\nend_of_record",
            lines.len(),
            lines.values().filter(|it| **it).count()
        );
    }
    Ok(text)
}
