//! The side of a process that [`World::start_isolated`](crate::World::start_isolated) has started.
//!
//! It is the same executable as the simulator. So it sends stacks as offsets, and reads no symbols itself.

use std::cell::Cell;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::backend::panic::{NO_MESSAGE, describe};
use crate::raw::message::{self, MessageKind};
use crate::raw::{self, PanicHandlers};

/// Most replies fit in a buffer of this size, in bytes.
const REPLY_BYTES: usize = 1024;

static UNWINDS: AtomicBool = AtomicBool::new(false);

thread_local! {
    /// The message of the panic that is under way, if the simulator's hook has run.
    static MESSAGE: Cell<Option<String>> = const { Cell::new(None) };
}

/// Runs `main` as [`World::start`](crate::World::start) would, on a thread with this name.
pub fn run(name: String, main: impl FnOnce() -> String + Send + 'static) -> ! {
    raw::isolate(PanicHandlers { may_unwind, panicked }).expect("a handler can be installed");
    UNWINDS.store(message::send(MessageKind::Started, &[], &mut []) == 1, Ordering::Relaxed);
    std::panic::set_hook(Box::new(|panic| {
        if !UNWINDS.load(Ordering::Relaxed) {
            panicked(Some(&describe(panic)));
        }
        let _ = MESSAGE.try_with(|it| it.set(Some(describe(panic))));
    }));
    // On this thread, libtest would catch a panic.
    let builder = std::thread::Builder::new().name(name).stack_size(raw::MAIN_STACK_BYTES);
    let thread = builder.spawn(|| message::send(MessageKind::Returned, main().as_bytes(), &mut []));
    raw::exit_now(thread.expect("a simulated process starts").join().is_err().into())
}

/// Passes a request of at most 64 MiB to the process's server, and returns the reply. It counts as a system call.
pub fn ask(request: &[u8]) -> Vec<u8> {
    let mut reply = vec![0; REPLY_BYTES];
    let len = message::send(MessageKind::Request, request, &mut reply);
    reply.resize(len, 0);
    if len > REPLY_BYTES {
        message::send(MessageKind::LongReply, request, &mut reply);
    }
    reply
}

fn take_message(payload: Option<&str>) -> String {
    let message = MESSAGE.try_with(Cell::take).ok().flatten();
    message.unwrap_or_else(|| payload.unwrap_or(NO_MESSAGE).to_owned())
}

fn may_unwind(is_caught: bool) -> bool {
    // `resume_unwind` continues a panic that was already counted, or is control flow.
    if !is_caught || raw::is_called_from(std::panic::resume_unwind as *const ()) {
        return is_caught;
    }
    let unwinds = UNWINDS.load(Ordering::Relaxed);
    if unwinds {
        message::send(MessageKind::Caught, take_message(None).as_bytes(), &mut []);
    }
    unwinds
}

fn panicked(payload: Option<&str>) -> ! {
    message::send_with_stack(MessageKind::Panicked, take_message(payload).as_bytes());
    raw::exit_now(1)
}
