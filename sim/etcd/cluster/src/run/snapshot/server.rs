//! Stops the simulation's thread for good, and forks it for each socket that arrives.

use std::io::{self, BufRead as _, BufReader};

use mettle_exec::Originals;
use mettle_sweep::snapshot::{await_children, await_socket, make_standard, own_channel};

use super::{Goal, Order};
use crate::run::child::{ChildResult, exit_now, send_result};

/// Returns only in a copy.
pub(super) fn serve(at_ns: u64, bytes_max: u64) -> io::Result<Goal> {
    end_after(0);
    let guests = Originals::freeze(bytes_max).map_err(io::Error::other)?;
    send_result(&ChildResult::Snapshot { at_ns, bytes: guests.bytes() })?;
    let channel = own_channel()?;
    while let Some(socket) = await_socket(&channel, || guests.reap()) {
        let copies = guests.fork().map_err(io::Error::other)?;
        if fork()? {
            make_standard(socket)?;
            let mut line = String::new();
            BufReader::new(own_channel()?).read_line(&mut line)?;
            let order: Order = serde_json::from_str(&line)?;
            end_after(order.seconds);
            guests.adopt(copies).map_err(io::Error::other)?;
            return Ok(order.goal);
        }
    }
    guests.end();
    await_children(|| guests.reap());
    exit_now()
}

/// Forks the process, which then ends with this one. Returns whether the caller is the copy.
#[allow(unsafe_code, reason = "std has no fork")]
fn fork() -> io::Result<bool> {
    // SAFETY: the only other thread waits for this one, and holds no lock.
    let is_copy = nix::errno::Errno::result(unsafe { libc::fork() })? == 0;
    if is_copy {
        nix::sys::prctl::set_pdeathsig(nix::sys::signal::Signal::SIGKILL)?;
    }
    Ok(is_copy)
}

/// Ends the process after this real time, or never if that is zero.
fn end_after(seconds: u32) {
    if seconds == 0 {
        nix::unistd::alarm::cancel()
    } else {
        nix::unistd::alarm::set(seconds)
    };
}
