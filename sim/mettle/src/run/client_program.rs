//! A client that is a program: it reads one JSON request per line, and prints one answer for each.

use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use mettle_checker::display::cut;
use mettle_scenarios::system::Clients;
use mettle_world::host::Host;
use mettle_world::member::Member;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::lanes::{FINAL, client_host};
use super::{Run, State};
use crate::history::{Impossible, Reply, TEXT_CHARS, quote, verb_and_argument};
use crate::models::{log, map, register};
use crate::system::{Caller, Rotation, TIMED_OUT, TimeLeft};
use crate::system_file::command;
use crate::{Answer, Node};

const LINE_BYTES: usize = mettle_kernel::Sink::Answers.line_limit();
const FORMS: &str = r#"each line of its standard output must be {"id":N,"ok":RESULT}, {"id":N,"fail":"why"} or {"id":N,"unknown":"why"}; print anything else to standard error"#;

/// The requests that a program has, and its answer to the latest.
#[derive(Default)]
pub(super) struct Mailbox {
    /// The ids of the latest request, and of the latest one that needs no more answer.
    sent: u64,
    answered: u64,
    answer: Option<Printed>,
    has_printed: bool,
    /// Whether it has read a request while it owed the answer to an earlier one.
    has_read_on: bool,
    waker: Option<Waker>,
}

enum Printed {
    Ok(Value),
    Fail(String),
    Unknown(String),
}

fn parse(line: &str) -> Option<(u64, Printed)> {
    let mut fields: Map<String, Value> = serde_json::from_str(line).ok()?;
    let id = fields.remove("id")?.as_u64()?;
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let printed = match fields.iter().next().filter(|_| fields.len() == 1)? {
        (name, value) if name == "ok" => Printed::Ok(value.clone()),
        (name, value) if name == "fail" => Printed::Fail(text(value)),
        (name, value) if name == "unknown" => Printed::Unknown(text(value)),
        _ => return None,
    };
    Some((id, printed))
}

/// Converts the result of the operation `verb` to the reply of a model. The error says what the result must be.
fn reply(model: &str, verb: &str, result: &Value) -> Result<Reply, &'static str> {
    let number =
        |result| Deserialize::deserialize(result).or(Err("a value that was written, or null"));
    Ok(match (model, verb) {
        ("map", "get") => Reply::new(map::Reply::Value(number(result)?)),
        ("map", _) => Reply::new(map::Reply::Done),
        ("register", "read") => Reply::new(register::Reply::Value(number(result)?)),
        ("register", "cas") => {
            Reply::new(register::Reply::Swapped(result.as_bool().ok_or("true or false")?))
        }
        ("register", _) => Reply::new(register::Reply::Done),
        ("log", "read") => Reply::new(log::Reply::Entries(
            Deserialize::deserialize(result).or(Err("a list of appended values"))?,
        )),
        ("log", _) => Reply::new(log::Reply::Done),
        (_, "add" | "transfer" | "enqueue" | "release") if model != "custom" => {
            Reply { text: "Done".to_owned(), ..Reply::new(()) }
        }
        _ if model != "custom" && has_quoted_number(result) => {
            return Err("numbers, and not strings");
        }
        // The other checks read the result itself.
        _ => Reply { text: cut(&result.to_string(), TEXT_CHARS), ..Reply::new(()) },
    })
}

/// Such a value would pass for one that the system has made up.
fn has_quoted_number(result: &Value) -> bool {
    match result {
        Value::Array(elements) => elements.iter().any(has_quoted_number),
        _ => result.as_str().is_some_and(|text| text.parse::<i64>().is_ok()),
    }
}

impl Run {
    /// Starts the program of every client. An interpreter's start can cost as much as a short run.
    pub(super) fn start_client_programs(&self) {
        let Some(clients) = self.system.client_programs() else { return };
        for host in (1..=self.system.clients.unwrap_or(0)).chain([FINAL]).map(client_host) {
            self.state().mailboxes.entry(host).or_default();
            self.world.start_client(host, command(&clients.program, host));
        }
    }

    pub(super) fn receive_answer(&self, host: Host, line: &str) {
        let state = &mut *self.state();
        let mailbox = state.mailboxes.entry(host).or_default();
        let problem = match parse(line) {
            None if line.len() >= LINE_BYTES => {
                format!(
                    "a line may have at most {} MiB: return less in one answer",
                    LINE_BYTES >> 20
                )
            }
            None => FORMS.to_owned(),
            Some((id, _)) if id <= mailbox.answered || id > mailbox.sent => {
                format!("no request with the id {id} awaits an answer")
            }
            Some((id, printed)) => {
                // The answer to an earlier request is late, and its operation stays unknown.
                (mailbox.answered, mailbox.answer) = (id, (id == mailbox.sent).then_some(printed));
                mailbox.has_printed = true;
                mailbox.waker.take().into_iter().for_each(Waker::wake);
                return;
            }
        };
        self.abandon(state, format!("the client {host} printed `{}`: {problem}", quote(line)));
    }

    /// Ends the run without a verdict if a client's program has ended before any has answered. Returns whether it has.
    pub(super) fn client_cannot_start(&self, state: &mut State, host: Host, reason: &str) -> bool {
        let Some(clients) = self.system.client_programs() else { return false };
        let is_at_start = state.mailboxes.contains_key(&host)
            && !state.mailboxes.values().any(|mailbox| mailbox.has_printed);
        if is_at_start {
            let command = quote(&clients.program.command.join(" "));
            let problem = format!("the client cannot start: `{command}` {}", quote(reason));
            self.abandon(state, problem);
            state.quoted = Some(host);
        }
        is_at_start
    }

    fn note_reads(&self, host: Host) {
        let has_read_all = self.world.has_read_all_requests(host);
        let mut state = self.state();
        let mailbox = state.mailboxes.entry(host).or_default();
        mailbox.has_read_on |= has_read_all && mailbox.answered + 2 <= mailbox.sent;
    }

    /// Blames the clients, and not the system, if they have worked through requests without printing any answer.
    pub(super) fn check_flushed(&self) {
        let hosts: Vec<Host> = self.state().mailboxes.keys().copied().collect();
        for host in hosts {
            self.note_reads(host);
        }
        let state = &mut *self.state();
        if !state.mailboxes.values().any(|mailbox| mailbox.has_printed)
            && state.mailboxes.values().any(|mailbox| mailbox.has_read_on)
        {
            let problem = "the clients read their requests, but never printed a line: flush the standard output after each answer";
            state.misuse.get_or_insert(problem.to_owned());
        }
    }
}

pub(super) struct ClientProgram {
    run: Run,
    host: Host,
    clients: Arc<Clients>,
    nodes: Rotation,
    is_connected: bool,
    refusal: Option<String>,
}

impl ClientProgram {
    pub(super) fn new(
        run: Run,
        lane: u16,
        clients: Arc<Clients>,
        nodes: Vec<Node>,
    ) -> ClientProgram {
        ClientProgram {
            run,
            host: client_host(lane),
            clients,
            nodes: Rotation(nodes),
            is_connected: false,
            refusal: None,
        }
    }

    fn mailbox<T>(&self, work: impl FnOnce(&mut Mailbox) -> T) -> T {
        work(self.run.state().mailboxes.entry(self.host).or_default())
    }

    /// Sends a request. Returns its answer, unless the deadline comes first.
    fn ask(&self, verb: &str, argument: &Value, time_left: TimeLeft<'_>) -> Option<Printed> {
        let world = &self.run.world;
        let id = self.mailbox(|it| {
            (it.sent, it.answer) = (it.sent + 1, None);
            it.sent
        });
        // A program that has closed its input never answers.
        world.send_request(self.host, &format!("{{\"id\":{id},{}:{argument}}}\n", json!(verb)));
        let is_answered = |waker: &Waker| {
            self.mailbox(|mailbox| {
                mailbox.waker = Some(waker.clone());
                mailbox.answer.is_some()
            })
        };
        while let left_ns @ 1.. = time_left().as_nanos() as u64 {
            if world.block_until(world.now_ns() + left_ns, is_answered) {
                break;
            }
        }
        self.mailbox(|it| it.answer.take())
    }
}

impl Caller for ClientProgram {
    fn sleep(&mut self, duration: Duration) {
        let world = &self.run.world;
        world.block_until(world.now_ns() + duration.as_nanos() as u64, |_| false);
    }

    fn connect(&mut self, time_left: TimeLeft<'_>) -> Result<(), String> {
        if self.is_connected {
            return Ok(());
        }
        let (world, nodes) = (&self.run.world, self.nodes.advance());
        // A start is costly, so a program is replaced only once it owes two answers.
        if !world.is_running(self.host) || self.mailbox(|it| it.answered + 2 <= it.sent) {
            self.run.note_reads(self.host);
            world.kill(self.host);
            self.mailbox(|it| it.answered = it.sent);
            world.start_client(self.host, command(&self.clients.program, self.host));
        }
        let names: Vec<String> = nodes.iter().map(Node::to_string).collect();
        match self.ask("connect", &json!(names), time_left).ok_or(TIMED_OUT)? {
            Printed::Ok(_) => self.is_connected = true,
            Printed::Fail(error) | Printed::Unknown(error) => return Err(error),
        }
        Ok(())
    }

    fn is_connected(&self) -> bool {
        self.is_connected
    }

    fn take_refusal(&mut self) -> Option<String> {
        self.refusal.take()
    }

    fn disconnect(&mut self, next: Option<Member>) {
        self.is_connected = false;
        self.nodes.prefer(next);
    }

    fn first(&self) -> Member {
        self.nodes.first()
    }

    fn call(&mut self, op: &Value, time_left: TimeLeft<'_>) -> Answer<Reply> {
        let (verb, argument) = verb_and_argument(op);
        let error = match self.ask(verb, argument, time_left) {
            None => TIMED_OUT.to_owned(),
            Some(Printed::Unknown(error)) => error,
            Some(Printed::Fail(reason)) => {
                self.refusal = Some(reason);
                return Answer::DidNotHappen;
            }
            Some(Printed::Ok(result)) => {
                let impossible = |wanted| Reply {
                    text: cut(&result.to_string(), TEXT_CHARS),
                    value: Box::new(Impossible { wanted }),
                    printed: None,
                };
                let reply = reply(self.clients.model, verb, &result).unwrap_or_else(impossible);
                return Answer::Ok(Reply { printed: Some(result), ..reply });
            }
        };
        self.is_connected = false;
        Answer::Unknown(error)
    }
}
