//! Formats the stacks of a hang or a panic. This reads the program's symbols, so it happens only after the run.

use std::backtrace::Backtrace;
use std::sync::Arc;

use mettle_checker::display::{count, cut, printable, time};
use mettle_libc::ThreadStack;

/// The file of a report that has all stacks.
pub(crate) const FILE: &str = "stacks.txt";

/// The limits of the text for a terminal.
const SHOWN_STACKS: usize = 5;
const SHOWN_FRAMES: usize = 8;
const SHOWN_CHARS: usize = 200;

/// The stacks that belong to a run's finding.
#[derive(Default)]
pub(crate) struct Stacks {
    pub(crate) panic: Option<Arc<Backtrace>>,
    /// The threads that may be responsible for a hang, each with the name of its host.
    pub(crate) threads: Vec<(String, ThreadStack)>,
}

/// The threads that have the same stack.
pub(crate) struct Group {
    title: String,
    frames: Vec<String>,
}

impl Stacks {
    /// Returns the groups. Those in the system's own code come first, and among them the rare ones.
    pub(crate) fn groups(&self) -> Vec<Group> {
        let mut equal: Vec<(_, Vec<&(String, ThreadStack)>)> = Vec::new();
        for entry @ (_, thread) in &self.threads {
            let key = (without_harness(thread.frames()), thread.call, thread.is_blocked);
            match equal.iter_mut().find(|(other, _)| *other == key) {
                Some((_, threads)) => threads.push(entry),
                None => equal.push((key, vec![entry])),
            }
        }
        equal.sort_by_key(|((frames, ..), threads)| (frames.len() < 2, threads.len()));
        let panic = self.panic.iter().map(|backtrace| Group {
            title: "the stack of the panic:".to_owned(),
            frames: without_harness(mettle_libc::frames(backtrace)),
        });
        let blocked = equal
            .into_iter()
            .map(|((frames, ..), threads)| Group { title: title(&threads), frames });
        panic.filter(|it| !it.frames.is_empty()).chain(blocked).collect()
    }
}

fn without_harness(mut frames: Vec<String>) -> Vec<String> {
    let sources = file!().trim_end_matches("stacks.rs");
    frames
        .retain(|it| !it.trim_start_matches('<').starts_with("mettle::") && !it.contains(sources));
    frames
}

fn title(threads: &[&(String, ThreadStack)]) -> String {
    let ThreadStack { call, is_blocked, .. } = threads[0].1;
    let since_ns = threads.iter().map(|(_, thread)| thread.since_ns).min().unwrap_or(0);
    let name = |(host, thread): &&(String, ThreadStack)| {
        if host.starts_with(&thread.name) {
            host.clone()
        } else {
            format!("{host} {:?}", thread.name)
        }
    };
    let mut names: Vec<String> = threads.iter().map(name).collect();
    names.dedup();
    let state = if is_blocked { "blocked" } else { "runnable" };
    format!(
        "{} {state} in {call} since {}: {}",
        count(threads.len(), "thread"),
        time(since_ns),
        names.join(", ")
    )
}

fn lines(group: &Group) -> impl Iterator<Item = String> {
    let frames = group.frames.iter().map(|frame| format!("    {frame}"));
    [group.title.clone()].into_iter().chain(frames).map(|line| printable(&line).into_owned())
}

/// Returns the lines for a report.
pub(crate) fn all(groups: &[Group]) -> Vec<String> {
    groups.iter().flat_map(lines).collect()
}

/// Returns the lines for a terminal.
pub(crate) fn abridged(groups: &[Group]) -> Vec<String> {
    let shown = groups.iter().take(SHOWN_STACKS).flat_map(|it| lines(it).take(1 + SHOWN_FRAMES));
    let mut shown: Vec<String> = shown.map(|line| cut(&line, SHOWN_CHARS)).collect();
    if let more @ 1.. = all(groups).len() - shown.len() {
        shown.push(format!("{} in the report's {FILE}", count(more, "more line")));
    }
    shown
}
