//! Reads histories in EDN, as Knossos, Jepsen (`history.edn`) and porcupine write them, and in JSON, as elle-cli reads them.

use mettle_checker::history::ReadError;

use super::format::{About, Head, Importer, Opened};
use super::{Recording, bad, refused};
use crate::edn::{Edn, Parser};
use crate::log::{Event, EventKind, workload};

pub(super) struct Knossos;

impl Importer for Knossos {
    fn about(&self) -> About {
        About {
            name: "knossos",
            help: "A history in EDN or JSON, such as Jepsen's history.edn",
            what: "Jepsen's `history.edn` and Knossos histories: maps or `[process type f value]`, in a \
                   vector, in a list or at the top level; or the same maps in JSON (`history.json`)",
            judged_as: "the [model](#models) chosen by `--model`",
        }
    }

    fn detects(&self, head: &Head<'_>) -> bool {
        let operations = head.text.contains(":process") || head.text.contains(":invoke");
        head.first.starts_with(['{', '[', '(', '#']) && operations
            || is_json(head.text) && head.text.contains("\"process\"")
    }

    fn read(&self, from: Opened<'_>) -> Result<Recording, ReadError> {
        let (name, settings) = (from.name, from.settings);
        let text = from.text()?;
        let Some(mut reader) = workload::Reader::new(settings) else {
            return Recording::of_events(name, &events(name, &text)?, settings);
        };
        // Elle's histories may omit `:f`.
        let function = reader.is_transactional().then_some("txn");
        each_event(name, &text, function, |event| {
            reader.push(event).map_err(|refusal| refused(name, refusal))
        })?;
        Recording::of_workload(name, reader)
    }

    fn files(&self) -> &'static [&'static str] {
        &["history.edn", "history.json"]
    }
}

/// Returns whether the first map of `text` starts with a JSON field.
fn is_json(text: &str) -> bool {
    let map = text.trim_start().trim_start_matches('[').trim_start().strip_prefix('{');
    let field = map.and_then(|it| it.trim_start().strip_prefix('"')?.split_once('"'));
    field.is_some_and(|(_, rest)| rest.trim_start().starts_with(':'))
}

pub(super) fn events(file: &str, text: &str) -> Result<Vec<Event>, ReadError> {
    let mut events = Vec::new();
    each_event(file, text, None, |event| {
        events.push(event);
        Ok(())
    })?;
    Ok(if is_json(text) { Event::numbered(events) } else { events })
}

/// Parses the operations in `text`, which are either top-level forms or the elements of one vector or list. `function`
/// is the default of `:f`.
fn each_event(
    file: &str,
    text: &str,
    function: Option<&str>,
    mut consume: impl FnMut(Event) -> Result<(), ReadError>,
) -> Result<(), ReadError> {
    let mut parser = Parser::new(text);
    parser.is_json = is_json(text);
    let mut has_events = false;
    let mut closes: Option<char> = None;
    loop {
        let skipped = parser.skip();
        let line = parser.line;
        let wrong = |cause: String| {
            bad(file, Some(line), cause, "expected maps with :process, :type, :f and :value")
        };
        skipped.map_err(&wrong)?;
        match parser.peek() {
            None if closes.is_some() => return Err(wrong("the vector is not closed".to_owned())),
            None => return Ok(()),
            Some(open @ ('[' | '(')) if closes.is_none() && parser.holds_others() => {
                if has_events {
                    return Err(wrong(
                        "a list of operations follows earlier operations".to_owned(),
                    ));
                }
                closes = Some(if open == '[' { ']' } else { ')' });
                parser.next();
            }
            Some(close) if closes == Some(close) => {
                closes = None;
                parser.next();
            }
            Some('{' | '[') => {
                let operation = parser.form().map_err(&wrong)?;
                consume(
                    event(operation, line, function).map_err(|cause| wrong(cause.to_owned()))?,
                )?;
                has_events = true;
            }
            Some(other) => {
                return Err(wrong(format!("unexpected {other:?} at the start of an operation")));
            }
        }
    }
}

/// Converts an operation, which is either a map or a vector `[process type f value]`.
fn event(operation: Edn, line: u64, function: Option<&str>) -> Result<Event, &'static str> {
    const NAMES: [&str; 10] = [
        "process",
        "type",
        "f",
        "value",
        "error",
        "key",
        "time",
        "commit",
        "final",
        "seek-to-beginning?",
    ];
    let mut fields: [Edn; 10] = Default::default();
    match operation {
        Edn::Map(map) => {
            for (name, content) in map {
                let (Edn::Keyword(name) | Edn::Text(name)) = name else { continue };
                if let Some(place) = NAMES.iter().position(|known| **known == *name) {
                    fields[place] = content;
                }
            }
        }
        Edn::List(list) => fields.iter_mut().zip(list).take(5).for_each(|(to, it)| *to = it),
        _ => {}
    }
    let [process, kind, name, value, error, key, time, commit, is_final, rewinds] = fields;
    if process == Edn::Nil {
        return Err(":process is missing");
    }
    let kind = EventKind::of(&kind)?;
    let name = match name {
        Edn::Keyword(word) | Edn::Text(word) => word,
        Edn::Nil if let Some(function) = function => function.into(),
        Edn::Nil if kind != EventKind::Info => return Err(":f is missing"),
        other => other.to_string().into(),
    };
    let error = (error != Edn::Nil).then(|| error.to_string());
    let mut event = Event::new(line, process, kind, name, value).with_key(key).with_time(&time);
    event.commit = if let Edn::Number(position) = commit { Some(position) } else { None };
    [event.is_final, event.rewinds] =
        [is_final, rewinds].map(|flag| matches!(flag, Edn::Symbol(word) if &*word == "true"));
    Ok(event.with_error(error.as_deref()))
}
