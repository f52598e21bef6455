//! Turns a run into a snapshot, which starts a copy of itself for each socket that arrives on its standard input.

use std::io;

use mettle_libc::{Side, Snapshot, Unfinished};
use mettle_sweep::snapshot::{await_children, await_socket, make_standard, own_channel};

use crate::job::{Job, JobResult, Output, answer, read_part};

/// Returns only in a copy, which then has another job.
pub(super) fn serve() {
    let bytes_max = super::job().snapshot.expect("the job asks for a snapshot").bytes_max;
    mettle_libc::take_snapshot(bytes_max, |snapshot| {
        if let Err(error) = snapshot.and_then(await_copy).and_then(become_copy) {
            answer(JobResult::NoSnapshot(error.to_string()));
            mettle_libc::exit_now(0);
        }
    });
}

/// Returns in a copy, whose standard streams are then its own socket.
fn await_copy(mut snapshot: Snapshot) -> io::Result<Unfinished> {
    let mut channel = own_channel()?;
    read_part::<Output>(&mut channel).map_err(io::Error::other)?;
    answer(JobResult::Snapshot { bytes: snapshot.bytes() });
    loop {
        let Some(socket) = await_socket(&channel, || snapshot.reap()) else {
            snapshot.end();
            await_children(|| snapshot.reap());
            mettle_libc::exit_now(0)
        };
        mettle_debugger::refresh_coverage();
        match snapshot.fork()? {
            Side::Original(original) => snapshot = original,
            Side::Copy(copy) => {
                // Anything that it printed now would go to the snapshot's channel.
                make_standard(socket).unwrap_or_else(|_| mettle_libc::exit_now(1));
                return Ok(copy);
            }
        }
    }
}

fn become_copy(copy: Unfinished) -> io::Result<()> {
    let job = Job::read(&mut own_channel()?).map_err(io::Error::other)?;
    super::real_time_limit(&job).set();
    copy.finish()?;
    super::adopt(job);
    Ok(())
}
