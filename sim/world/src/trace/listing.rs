//! The listing of a run: one line an event, on standard error, while the run goes on.
//!
//! Lines have fixed columns: time, place, topic, and what happened. Events come from two sides:
//! those that the hash covers ([`Trace::record`](super::Trace::record)), put into words here, and
//! those that are told for people alone ([`Trace::tell`](super::Trace::tell)).

use std::collections::BTreeMap;
use std::fmt;
use std::io::Write as _;

use super::look::{Columns, Topic, Window};
use super::plain::plain;
use super::{Detail, Event, Kind, Line};
use crate::member::Member;

/// Where lines go, and what their words need.
#[derive(Debug)]
pub(super) struct Listing {
    window: Window,
    /// Both ends of each connection; the end that dialled comes first.
    connections: BTreeMap<u64, [String; 2]>,
}

impl Listing {
    pub(super) fn new(window: Window) -> Listing {
        Listing { window, connections: BTreeMap::new() }
    }

    pub(super) fn window(&self) -> Window {
        self.window.clone()
    }

    /// Takes in an event that the hash covers, and lists it if it says something to a person.
    pub(super) fn hear(&mut self, line: &Line) {
        self.learn(line);
        let topic = match line.kind {
            Kind::Net => Topic::Net,
            Kind::Disk => Topic::Disk,
            Kind::Fault => Topic::Fault,
            Kind::Process => Topic::Proc,
            // Clients are told of with their requests and answers.
            Kind::Client | Kind::Timer | Kind::Entropy | Kind::Note => return,
        };
        if !self.window.shows(line.at_ns, line.member, topic) {
            return;
        }
        let words = match &line.detail {
            Detail::Words(words) if says_again(line.kind, words) => return,
            Detail::Words(words) => plain(words).replace("->", "→"),
            Detail::Numbers { event, .. } => match self.moved(topic, *event) {
                Some(words) => words,
                None => return,
            },
        };
        print(line.at_ns, line.member, topic, format_args!("{words}"));
    }

    /// Lists what is told for people alone.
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

    /// Remembers who talks on a connection: `connection 7 c3:40001->m1:2379`.
    fn learn(&mut self, line: &Line) {
        let (Kind::Net, Detail::Words(words)) = (line.kind, &line.detail) else { return };
        let named = || {
            let (number, ends) = words.strip_prefix("connection ")?.split_once(' ')?;
            let (from, to) = ends.split_once("->")?;
            Some((number.parse().ok()?, [from.to_owned(), to.to_owned()]))
        };
        self.connections.extend(named());
    }

    /// An event on a connection in words; disks tell of their own.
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

/// Whether another event says the same.
fn says_again(kind: Kind, words: &str) -> bool {
    kind == Kind::Process && ["boot ", "kill "].iter().any(|start| words.starts_with(start))
}

fn print(at_ns: u64, member: Option<Member>, topic: Topic, words: fmt::Arguments<'_>) {
    let place = member.map_or_else(|| "-".to_owned(), |member| member.to_string());
    // Whoever reads may have seen enough.
    let _ = writeln!(std::io::stderr(), "{}{words}", Columns { at_ns, place: &place, topic });
}
