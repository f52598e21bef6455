//! An extra system call, by which a program that knows of the simulator talks to the caller.

use std::cell::RefCell;

use mettle_kernel::signal::Action;
use mettle_kernel::{Call, Outcome};
use mettle_ptrace::{Clock, Guest, Handler, SignalInfo, Stop, ThreadId};

pub(crate) struct Channel {
    pub(crate) number: i64,
    /// The signal whose handler describes a thread.
    pub(crate) signal: i32,
    pub(crate) receive: Box<dyn FnMut(Call) -> Outcome>,
}

impl Channel {
    /// Runs a handler outside simulated time. Returns `None` unless it makes one call of the channel, and returns.
    pub(crate) fn inspect(
        &mut self,
        guest: &RefCell<Guest>,
        registers: ThreadId,
        action: Action,
    ) -> Option<()> {
        let handler =
            Handler::new(action.handler.size() as u64, action.restorer.size() as u64, false);
        let info = SignalInfo::new(self.signal, libc::SI_USER, 0);
        guest.borrow_mut().enter_handler(registers, handler, info, 0).ok()?.ok()?;
        let run_to =
            |number| match guest.borrow_mut().resume(registers, &mut Clock::new(0, 0, 0, 0)) {
                Ok(Stop::Call(call)) if call.number == number => Some(call.args),
                _ => None,
            };
        let args = run_to(self.number)?.map(|arg| arg as usize);
        let result = (self.receive)(Call::remote(self.number, args)).ok()?;
        guest.borrow_mut().set_result(registers, result as i64);
        run_to(libc::SYS_rt_sigreturn)?;
        guest.borrow_mut().leave_handler(registers).ok()?.ok().map(drop)
    }
}
