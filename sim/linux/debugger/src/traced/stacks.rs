//! Describes the processes of a node, with the stacks of their threads.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;

use mettle_checker::display::{count, time};
use mettle_exec::{Process, ProcessView, ThreadView};
use mettle_ptrace::Snapshot;

use super::object_file::{ObjectFiles, Source};
use super::unwind::{Place, Unwinder};

/// The most frames that are shown of a stack, and the most threads that are named for one.
const FRAMES_MAX: usize = 14;
const NAMES_MAX: usize = 4;

/// Returns the stack of each thread, in the order of `threads`.
pub(super) fn walk(
    snapshot: &Snapshot,
    threads: &[ThreadView],
    files: &mut ObjectFiles,
) -> io::Result<Vec<Vec<Place>>> {
    let mut unwinder = Unwinder { snapshot, mappings: &snapshot.mappings()?, files };
    Ok(threads.iter().map(|thread| unwinder.walk(&snapshot.threads[&thread.id])).collect())
}

/// The lines for each place of some stacks. Inlined functions get a line each.
pub(super) struct Symbols(BTreeMap<Place, Vec<String>>);

impl Symbols {
    pub(super) fn new<'a>(
        places: impl Iterator<Item = &'a Place>,
        files: &mut ObjectFiles,
    ) -> Symbols {
        let mut offsets = BTreeMap::<&PathBuf, Vec<u64>>::new();
        let mut lines = BTreeMap::new();
        for place in places {
            match place {
                Place::File(path, offset) => offsets.entry(path).or_default().push(*offset),
                Place::Memory(address) => {
                    lines.insert(place.clone(), vec![format!("{address:#x}")]);
                }
            }
        }
        for (path, mut offsets) in offsets {
            offsets.sort_unstable();
            offsets.dedup();
            let file = files.get(path);
            let file_name = path.file_name().unwrap_or_default().to_string_lossy();
            for (symbol, offset) in
                mettle_exec::functions_at(path, &offsets).into_iter().zip(offsets)
            {
                let symbol =
                    symbol.map(|name| addr2line::demangle_auto(name.into(), None).into_owned());
                let mut sources =
                    file.as_ref().map(|file| file.sources(offset)).unwrap_or_default();
                if sources.is_empty() {
                    sources.push(Source { function: None, line: None });
                }
                let describe =
                    |Source { function, line }| match (function.or_else(|| symbol.clone()), line) {
                        (Some(function), Some(line)) => format!("{function} at {line}"),
                        (Some(function), None) => format!("{function} in {file_name}"),
                        (None, _) => format!("{file_name}+{offset:#x}"),
                    };
                lines.insert(
                    Place::File(path.clone(), offset),
                    sources.into_iter().map(describe).collect(),
                );
            }
        }
        Symbols(lines)
    }

    /// Returns the indented lines of a stack.
    pub(super) fn lines(&self, stack: &[Place], indent: &str) -> Vec<String> {
        let mut lines: Vec<String> = stack.iter().flat_map(|place| self.0[place].clone()).collect();
        if lines.len() > FRAMES_MAX + 1 {
            let more = lines.drain(FRAMES_MAX..).count();
            lines.push(format!("and {}", count(more, "outer frame")));
        }
        lines.iter().map(|line| format!("{indent}{line}")).collect()
    }
}

pub(super) fn thread_name(thread: &ThreadView) -> String {
    match &*thread.name {
        "" => thread.tid.to_string(),
        name => format!("{} {name:?}", thread.tid),
    }
}

pub(super) fn thread_state(thread: &ThreadView) -> String {
    match thread.blocked_in {
        Some((call, since_ns)) => format!("in {call} since {}", time(since_ns)),
        None => "runnable".to_owned(),
    }
}

/// Describes threads that have the same stack.
fn title(threads: &[&ThreadView]) -> String {
    let mut names: Vec<String> =
        threads.iter().take(NAMES_MAX).map(|thread| thread_name(thread)).collect();
    if threads.len() > NAMES_MAX {
        names.push(format!("and {}", count(threads.len() - NAMES_MAX, "other")));
    }
    let longest =
        threads.iter().min_by_key(|thread| thread.blocked_in.map(|(_, since_ns)| since_ns));
    let state = longest.map(|thread| thread_state(thread)).unwrap_or_default();
    let noun = if threads.len() == 1 { "thread" } else { "threads" };
    format!("  {noun} {}: {state}", names.join(", "))
}

fn describe_threads(
    host: &Process,
    view: &ProcessView,
    files: &mut ObjectFiles,
) -> io::Result<Vec<String>> {
    let stacks = walk(&host.snapshot(view.id)?, &view.threads, files)?;
    let symbols = Symbols::new(stacks.iter().flatten(), files);
    let mut groups: Vec<(&Vec<Place>, Vec<&ThreadView>)> = Vec::new();
    for (thread, stack) in view.threads.iter().zip(&stacks) {
        match groups.iter_mut().find(|(other, _)| *other == stack) {
            Some((_, threads)) => threads.push(thread),
            None => groups.push((stack, vec![thread])),
        }
    }
    let lines = groups
        .iter()
        .flat_map(|(stack, threads)| [vec![title(threads)], symbols.lines(stack, "    ")]);
    Ok(lines.flatten().collect())
}

/// Returns lines for each process of a host. Threads with the same stack share theirs.
pub fn describe_processes(host: &Process) -> Vec<String> {
    let mut files = ObjectFiles::default();
    let mut lines = Vec::new();
    for view in host.views() {
        lines.push(format!("process {}: {}", view.pid, view.command_line.replace('\n', " ")));
        lines.extend(
            describe_threads(host, &view, &mut files)
                .unwrap_or_else(|error| vec![format!("  cannot read its threads: {error}")]),
        );
    }
    lines
}
