//! The event listing: prints one line per event to standard error while a run executes.
//!
//! The columns are time, member, topic and description. There are two sources: hashed events
//! ([`Trace::record`](super::Trace::record)), which this module formats, and display-only messages
//! ([`Trace::tell`](super::Trace::tell)).

use std::collections::BTreeMap;
use std::fmt;
use std::io::Write as _;

use super::humanize::{label_fault_id, plain};
use super::inspect::{Columns, Topic, Window};
use super::{Detail, Event, Kind, Line};
use crate::member::Member;

/// The listing's filter, and the state needed to format events.
#[derive(Debug)]
pub(super) struct Listing {
    window: Window,
    /// The addresses of each connection, dialing end first.
    connections: BTreeMap<u64, [String; 2]>,
}

impl Listing {
    pub(super) fn new(window: Window) -> Listing {
        Listing { window, connections: BTreeMap::new() }
    }

    pub(super) fn window(&self) -> Window {
        self.window.clone()
    }

    /// Prints a hashed event if it passes the filter and is useful to a reader.
    pub(super) fn hear(&mut self, line: &Line) {
        self.learn(line);
        let topic = match line.kind {
            Kind::Net => Topic::Net,
            Kind::Disk => Topic::Disk,
            Kind::Fault => Topic::Fault,
            Kind::Process => Topic::Proc,
            // Client operations are listed separately, with their requests and responses.
            Kind::Client | Kind::Timer | Kind::Entropy | Kind::Note => return,
        };
        if !self.window.shows(line.at_ns, line.member, topic) {
            return;
        }
        let words = match &line.detail {
            Detail::Words(words) if is_duplicate(line.kind, words) => return,
            Detail::Words(words) => label_fault_id(&plain(words)).replace("->", "→"),
            Detail::Numbers { event, .. } => match self.moved(topic, *event) {
                Some(words) => words,
                None => return,
            },
        };
        print(line.at_ns, line.member, topic, format_args!("{words}"));
    }

    /// Prints a display-only message if it passes the filter.
    pub(super) fn tell(
        &self,
        at_ns: u64,
        member: Option<Member>,
        topic: Topic,
        words: fmt::Arguments<'_>,
    ) {
        if self.window.shows(at_ns, member, topic) {
            print(at_ns, member, topic, words);
        }
    }

    /// Records a connection's addresses from an event such as `connection 7 c3:40001->m1:2379`.
    fn learn(&mut self, line: &Line) {
        let (Kind::Net, Detail::Words(words)) = (line.kind, &line.detail) else { return };
        let named = || {
            let (number, ends) = words.strip_prefix("connection ")?.split_once(' ')?;
            let (from, to) = ends.split_once("->")?;
            Some((number.parse().ok()?, [from.to_owned(), to.to_owned()]))
        };
        self.connections.extend(named());
    }

    /// Formats a connection event. Returns `None` for disk events, which the disk lists itself.
    fn moved(&self, topic: Topic, event: Event) -> Option<String> {
        let Event { verb, numbers: [connection, side, bytes] } = event;
        let moves_bytes = matches!(verb, "tx" | "rx");
        if topic != Topic::Net || moves_bytes && !self.window.shows_bytes() {
            return None;
        }
        let [from, to] = self.connections.get(&connection)?;
        let (own, other) = if side == 0 { (from, to) } else { (to, from) };
        Some(match verb {
            "tx" => format!("{own}→{other} {bytes} B"),
            "rx" => format!("{own}←{other} {bytes} B"),
            _ => format!("{own}→{other} {verb}"),
        })
    }
}

/// Returns whether the event duplicates another line of the listing.
fn is_duplicate(kind: Kind, words: &str) -> bool {
    kind == Kind::Process && ["boot ", "kill "].iter().any(|start| words.starts_with(start))
}

fn print(at_ns: u64, member: Option<Member>, topic: Topic, words: fmt::Arguments<'_>) {
    let place = member.map_or_else(|| "-".to_owned(), |member| member.to_string());
    // Ignore errors: the reader may have closed the pipe.
    let _ = writeln!(std::io::stderr(), "{}{words}", Columns { at_ns, place: &place, topic });
}
