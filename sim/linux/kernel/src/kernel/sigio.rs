//! Signal-driven I/O: a descriptor with `O_ASYNC` sends SIGIO to its owner at each new event. nginx asks for that.

use super::descriptor::{DescriptorKind, ObjectId};
use super::family::Selection;
use super::process::ProcessId;
use super::signal::Origin;
use super::{Kernel, Outcome, Sys, errno, escape};

/// Who gets an object's SIGIO.
#[derive(Clone, Copy)]
pub(super) struct Owner {
    /// The process that has set it, on whose host `pid` is meant.
    setter: ProcessId,
    /// A process, or if it is negative a group.
    pid: i32,
}

impl Kernel {
    fn receivers(&self, Owner { setter, pid }: Owner) -> Vec<ProcessId> {
        self.select(setter, Selection::of(pid, &self.processes[setter]))
    }

    /// Tells the owner of an object about a new event, if the object has `O_ASYNC`.
    pub(super) fn send_sigio(&mut self, id: ObjectId) {
        let object = self.objects.get(&id).filter(|it| it.flags & libc::O_ASYNC != 0);
        let Some(owner) = object.and_then(|it| it.signal_owner) else { return };
        for process in self.receivers(owner) {
            if self.processes[process].is_running {
                let origin = Origin { code: libc::SI_KERNEL, words: [0; 4] };
                self.post_once(process, None, libc::SIGIO, origin);
            }
        }
    }
}

impl Sys<'_> {
    /// Sets or clears `O_ASYNC`. Returns `false` if it is wanted of an object that sends no signals.
    pub(super) fn set_async(&mut self, id: ObjectId, is_on: bool) -> Outcome<bool> {
        use DescriptorKind::{Inotify, Pipe, Socket};
        if is_on {
            // What is ready already sends no signal.
            self.refresh(id);
        }
        let object = self.get(id)?;
        let can_signal = matches!(object.kind, Socket(_) | Pipe(_) | Inotify(_));
        object.flags &= !libc::O_ASYNC;
        object.flags |= if is_on && can_signal { libc::O_ASYNC } else { 0 };
        Ok(can_signal || !is_on)
    }

    pub(super) fn set_owner(&mut self, id: ObjectId, pid: i32) -> Outcome<()> {
        if !self.is_isolated() {
            return escape("F_SETOWN needs a node without `.single_process()`");
        }
        let owner = (pid != 0).then_some(Owner { setter: self.process_id(), pid });
        // For `kill`, -1 means all processes, but here it is the group 1.
        if pid == -1 {
            return escape("F_SETOWN is not simulated for the process group 1");
        }
        if owner.is_some_and(|owner| self.receivers(owner).is_empty()) {
            return errno(libc::ESRCH);
        }
        self.get(id)?.signal_owner = owner;
        Ok(())
    }
}
