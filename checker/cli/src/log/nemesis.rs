//! The faults of a log, for its page. Jepsen does not fix the names of a nemesis' operations, so their intervals
//! follow its conventions: `start-partition` lasts until `stop-partition`, `kill` until `start`, `pause` until `resume`.

use mettle_checker::display::abridged;

use super::event::Event;
use crate::edn::Edn;

/// The most faults that are kept.
const FAULTS_MAX: usize = 10_000;

/// One fault. Times are positions in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Nemesis {
    /// The `:f` that began it.
    pub name: String,
    /// The value of that operation, shortened.
    pub value: String,
    /// Its invocation.
    pub start: u64,
    /// The completion of the operation that ended it; `None` if it lasts to the end.
    pub end: Option<u64>,
}

impl Nemesis {
    /// `network`, `process`, `disk` or `clock`, if the name tells.
    pub fn family(&self) -> Option<&'static str> {
        const WORDS: [(&str, &[&str]); 4] = [
            ("network", &["partition", "packet"]),
            ("process", &["kill", "pause"]),
            ("disk", &["file", "bitflip", "truncate"]),
            ("clock", &["clock"]),
        ];
        let found = WORDS.iter().find(|(_, words)| words.iter().any(|it| self.name.contains(it)));
        found.map(|(family, _)| *family)
    }
}

/// Whether the operation `name` ends a fault that `began` began.
fn ends(name: &str, began: &str) -> bool {
    match name.split_once('-').unwrap_or((name, "")) {
        ("heal", "") => true,
        ("stop" | "heal", what) => began.strip_prefix("start").is_some_and(|it| it.ends_with(what)),
        ("start" | "restart", what) => {
            began.strip_prefix("kill").is_some_and(|it| it.ends_with(what))
        }
        ("resume", what) => began.strip_prefix("pause").is_some_and(|it| it.ends_with(what)),
        _ => false,
    }
}

pub(super) fn faults(events: &[Event]) -> Vec<Nemesis> {
    let mut entries = (0..).zip(events).filter(|(_, event)| event.is_of_nemesis()).peekable();
    let mut faults: Vec<Nemesis> = Vec::new();
    while let Some((start, call)) = entries.next().filter(|_| faults.len() < FAULTS_MAX) {
        // Invocation and completion are both of type :info.
        let (end, done) =
            entries.next_if(|(_, next)| next.name == call.name).unwrap_or((start, call));
        let name = &*call.name;
        let mut open =
            faults.iter_mut().filter(|it| it.end.is_none() && ends(name, &it.name)).peekable();
        if open.peek().is_some() || ["stop", "heal", "resume"].iter().any(|it| name.starts_with(it))
        {
            open.for_each(|fault| fault.end = Some(end));
            continue;
        }
        let lasts = ["start", "kill", "pause"].iter().any(|it| name.starts_with(it));
        let value = if done.value == Edn::Nil {
            String::new()
        } else {
            abridged(&done.value.to_string(), 80)
        };
        faults.push(Nemesis { name: name.to_owned(), value, start, end: (!lasts).then_some(end) });
    }
    faults
}
