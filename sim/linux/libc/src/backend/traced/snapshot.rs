//! Copies the whole running simulation: this process with its threads, and the traced processes.

use std::io;
use std::sync::atomic::Ordering;

use mettle_exec::{Copies, Originals};

use super::{CALLER, CALLING_THREAD, on_tracer};
use crate::backend::{Message, SUPERVISOR_BATON, tell_supervisor, threads};
use crate::raw::{self, Baton};

/// A simulation that stands still for good, so that copies of it can continue.
pub struct Snapshot {
    guests: Originals,
    /// Those on which the simulated threads wait.
    batons: Vec<&'static Baton>,
}

/// Which of two processes [`Snapshot::fork`] has returned in.
pub enum Side {
    /// The one that keeps the snapshot.
    Original(Snapshot),
    /// The copy.
    Copy(Unfinished),
}

/// A copy that has neither its threads nor its traced processes yet.
pub struct Unfinished(Snapshot, Copies);

/// Stops the simulation, and gives `serve` a snapshot of it, unless that needs more than `bytes_max` of memory.
///
/// `serve` runs on an ordinary thread, and must not call the world. It may return only in a finished copy.
pub fn take_snapshot(bytes_max: u64, serve: impl FnOnce(io::Result<Snapshot>) + Send + 'static) {
    let work = move || {
        let caller = CALLING_THREAD.load(Ordering::Relaxed);
        let mut batons = threads::batons_except(caller);
        batons.push(&CALLER);
        tell_supervisor(Message::Park);
        while !batons.iter().chain([&&SUPERVISOR_BATON]).all(|baton| baton.is_parked()) {
            std::thread::yield_now();
        }
        let guests = raw::check_revival()
            .and_then(|()| Originals::freeze(bytes_max).map_err(io::Error::other));
        serve(guests.map(|guests| Snapshot { guests, batons }));
    };
    if raw::is_in_world() {
        on_tracer(|_| {
            work();
            Ok(())
        });
    } else {
        work();
    }
}

impl Snapshot {
    /// Returns the memory that it uses.
    pub fn bytes(&self) -> u64 {
        self.guests.bytes()
    }

    /// Starts a copy of the simulation. It ends when the original does.
    pub fn fork(self) -> io::Result<Side> {
        let copies = self.guests.fork().map_err(io::Error::other)?;
        if !raw::fork()? {
            return Ok(Side::Original(self));
        }

        Ok(Side::Copy(Unfinished(self, copies)))
    }

    /// Reaps the processes of its copies that have ended. Returns whether any are left.
    pub fn reap(&self) -> bool {
        self.guests.reap()
    }

    /// Ends its traced processes.
    pub fn end(&self) {
        self.guests.end();
    }
}

impl Unfinished {
    /// Makes the copy ready to continue the simulation.
    pub fn finish(self) -> io::Result<()> {
        let Unfinished(Snapshot { guests, batons }, copies) = self;
        guests.adopt(copies).map_err(io::Error::other)?;
        batons.iter().try_for_each(|baton| baton.revive(true))?;
        SUPERVISOR_BATON.revive(false)?;
        SUPERVISOR_BATON.pass();
        Ok(())
    }
}
