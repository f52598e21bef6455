//! Starts and polls one traced process, and reports its end as that of any other.

use std::cell::RefCell;
use std::io;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use mettle_exec::Machines;
use mettle_kernel::process::ProcessId;
use mettle_kernel::{DATA_DIR, ExitStatus, Notice, signal};
use mettle_world::host::Host;

use super::agenda::{self, Due};
use super::messages::Inbox;
use crate::backend::{DELAYS, LOOPS, READABLE, busy, inspect, lock, locked, output, threads};
use crate::command::{Command, Server};
use crate::outcome::{ABORTED, Escape, Exit};
use crate::raw::{self, message};
use crate::stack::ThreadStack;

/// The number of lines of output in the reason for an exit.
const QUOTED_LINES: usize = 2;

/// Antithesis's SDKs write to the file that the first variable names, and scripts to `sdk.jsonl` in the second.
const ASSERTION_VARIABLES: [&str; 2] = ["ANTITHESIS_SDK_LOCAL_OUTPUT", "ANTITHESIS_OUTPUT_DIR"];
const ASSERTIONS: [&str; 2] = ["/dev/antithesis/sdk.jsonl", "/dev/antithesis"];

pub(super) struct Process {
    pub(super) id: ProcessId,
    host: Host,
    pub(super) future: mettle_exec::Process,
    due: Arc<Due>,
    inbox: Rc<RefCell<Inbox>>,
}

fn locate(program: &Path) -> io::Result<PathBuf> {
    if program.as_os_str().as_encoded_bytes().contains(&b'/') {
        return Ok(program.to_owned());
    }
    let name = program.to_string_lossy();
    which::which(program)
        .map_err(|_| io::Error::other(format!("cannot run {name:?}: it is not in PATH")))
}

/// Describes the program. An isolated node does not see its real path, so its runs do not depend on that.
fn program(given: &Command, is_isolated: bool) -> io::Result<mettle_exec::Command> {
    let name = given.program.to_string_lossy();
    if given.is_inside {
        return Ok(mettle_exec::Command::inside(&name).name(&name));
    }
    let real = locate(&given.program)?;
    let shown = real.canonicalize().ok().filter(|_| !is_isolated);
    let command = mettle_exec::Command::new(&real);
    Ok(match shown {
        Some(path) if path == given.program => command.path(name.to_string()).name(&name),
        Some(path) => command.path(path.to_string_lossy().into()).name(&file_name(&real)),
        None => command.name(&file_name(&real)),
    })
}

fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into()
}

/// Lets the listener have a command's assertions, answers and escapes.
fn with_notices(
    mut command: mettle_exec::Command,
    given: &mut Command,
    host: Host,
) -> mettle_exec::Command {
    for (index, name) in ASSERTION_VARIABLES.into_iter().enumerate() {
        let value = given.env.entry(name.to_owned()).or_default();
        if !value.starts_with('/') || Path::new(value).starts_with(DATA_DIR) {
            ASSERTIONS[index].clone_into(value);
        }
        command = command.assertions(&if index == 0 {
            value.clone()
        } else {
            format!("{}/sdk.jsonl", value.trim_end_matches('/'))
        });
    }
    if given.reads_requests {
        command = command.reads_requests();
    }
    if let Some(loops) = locked(&LOOPS).clone() {
        command = command.counting_loops(loops);
    }
    command.survives_escapes().delays(locked(&DELAYS).clone()).on_notice(move |notice| {
        if let Some(listener) = &mut *locked(&output::LISTENER) {
            listener(host, notice);
        }
    })
}

fn convert(mut given: Command, host: Host, is_isolated: bool) -> io::Result<mettle_exec::Command> {
    let mut command = program(&given, is_isolated)?.user(given.user).group(given.group);
    if !is_isolated && locked(&output::LISTENER).is_some() {
        command = with_notices(command, &mut given, host);
    }
    if is_isolated {
        command = command.on_notice(move |notice| {
            if let (Notice::VisitorEnded(..), Some(listener)) =
                (notice, &mut *locked(&output::LISTENER))
            {
                listener(host, notice);
            }
        });
    }
    command = READABLE.get().into_iter().flatten().fold(command, mettle_exec::Command::readable);
    command = given.mounts.iter().fold(command, |command, (path, real)| command.mount(path, real));
    for (name, value) in &given.env {
        if name.is_empty() || name.contains('=') {
            return Err(io::Error::other(format!("{name:?} cannot name an environment variable")));
        }
        command = command.env(name, value);
    }
    if let Some(root) = given.root {
        command = command.root(root);
    }
    for (path, contents) in given.files {
        command = command.file(&path, contents);
    }
    Ok(given.libraries.into_iter().fold(command.args(given.args), mettle_exec::Command::libraries))
}

impl Process {
    pub(super) fn start(
        machines: &Machines,
        host: Host,
        command: Command,
        server: Option<Server>,
    ) -> io::Result<Process> {
        let is_isolated = server.is_some();
        let (inbox, due) = (Rc::new(RefCell::new(Inbox::new(host, server))), Arc::<Due>::default());
        let (lines, messages, timer) = (inbox.clone(), inbox.clone(), due.clone());
        let mut command = convert(command, host, is_isolated)?
            .on_line(move |line| lines.borrow_mut().print(line))
            .on_event(move |event| output::report(host, Ok(event)));
        if is_isolated {
            let receive = move |call| messages.borrow_mut().receive(call);
            command = command.channel(message::NUMBER, message::STACK_SIGNAL, receive);
        }
        let future =
            machines.spawn(host, command, move |at_ns| timer.clone().sleep_until(at_ns))?;
        let id = lock().running_on(host).expect("the process has started");
        agenda::add(id, due.clone());
        Ok(Process { id, host, future, due, inbox })
    }

    pub(super) fn visit(&mut self, command: Command) -> io::Result<ProcessId> {
        let id = self.future.visit(convert(
            Command { is_inside: true, ..command },
            self.host,
            false,
        )?)?;
        Waker::from(self.due.clone()).wake();
        Ok(id)
    }

    /// Runs the process until it needs time to pass. Returns whether it still exists.
    pub(super) fn step(&mut self) -> Result<bool, Escape> {
        if !lock().processes[self.id].is_running {
            return Ok(false);
        }
        busy::runs(&lock(), self.future.latest_thread());
        self.due.clear();
        let waker = Waker::from(self.due.clone());
        let polled = Pin::new(&mut self.future).poll(&mut Context::from_waker(&waker));
        let inbox = &mut *self.inbox.borrow_mut();
        let (exit, status) = match (inbox.exit.take(), polled) {
            (None, Poll::Pending) => return Ok(true),
            (Some(asked), Poll::Pending) => {
                let mut kernel = lock();
                kernel.record_exit(self.host);
                kernel.exit(self.host);
                asked
            }
            (Some(asked), Poll::Ready(_)) => asked,
            (None, Poll::Ready(result)) => {
                let ended = result.map_err(|it| it.reason).and_then(|it| describe(inbox, it));
                ended.map_err(|reason| self.escape(inbox, reason))?
            }
        };
        threads::report_exit(self.host, exit, status);
        Ok(false)
    }

    fn escape(&self, inbox: &mut Inbox, mut reason: String) -> Escape {
        if !inbox.has_started {
            reason = format!(
                "an isolated node did not reach its simulation: {reason}; it repeats the test's earlier code on its \
                 simulated machine, which has only the files of `.allow_reading()` and the variables of `.env()`; \
                 with `.single_process()`, no node repeats that code\n    {}",
                inbox.tail(usize::MAX).join("\n    ")
            );
        }
        Escape { reason, host: Some(self.host), backtrace: Some(inbox.take_stack()) }
    }

    pub(super) fn stacks(&self) -> Vec<ThreadStack> {
        let mut ids: Vec<_> = lock().threads.keys().copied().collect();
        ids.retain(|id| {
            let kernel = lock();
            kernel.processes[kernel.threads[id].process].leader == self.id
        });
        let stack = |id| {
            self.future.inspect(id);
            inspect::describe(&lock().threads[&id], self.inbox.borrow_mut().take_stack())
        };
        ids.into_iter().map(stack).collect()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        agenda::remove(self.id);
    }
}

/// Says why a process has ended. The error is the reason for an escape.
fn describe(inbox: &mut Inbox, status: ExitStatus) -> Result<(Exit, ExitStatus), String> {
    let (mut reason, has_crashed) = match status {
        ExitStatus::Code(code) => (format!("exited with code {code}"), false),
        ExitStatus::Signal(libc::SIGABRT) => (ABORTED.to_owned(), true),
        ExitStatus::Signal(number) => match raw::CRASHES.iter().find(|(it, _)| *it == number) {
            Some((_, cause)) => ((*cause).to_owned(), true),
            None => {
                return Ok((
                    Exit::Ended(format!("terminated by {}", signal::name(number))),
                    status,
                ));
            }
        },
        ExitStatus::Returned | ExitStatus::Panicked => {
            unreachable!("a traced process has no main function")
        }
    };
    if !inbox.has_started {
        return Err(reason);
    }
    if let lines @ [_, ..] = &inbox.tail(QUOTED_LINES)[..] {
        reason = format!("{reason}; its last output: {}", lines.join(" | "));
    }
    Ok(if has_crashed {
        (Exit::Panicked(reason, inbox.take_stack().into()), ExitStatus::Panicked)
    } else {
        (Exit::Ended(reason), status)
    })
}
