//! A session of gdb's remote protocol. While gdb looks, the whole simulation stands still.

mod connection;
mod registers;
mod target;

use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::atomic::Ordering::Relaxed;

use gdbstub::common::Signal;
use gdbstub::stub::state_machine::GdbStubStateMachine as Machine;
use gdbstub::stub::{GdbStub, MultiThreadStopReason as StopReason};
use gdbstub::target::ext::base::reverse_exec::ReplayLogPosition;
use mettle_checker::display::time;
use mettle_exec::{Ending, ExitStatus, ProcessView};
use mettle_ptrace::{Snapshot, ThreadId, Trap, Traps};

use super::travel::{Position, Subject, TURN, Travel};
use crate::socket::{RUN_SOCKET, TRAVEL_NOTE};
use connection::Connection;
use target::{Debuggee, Reverse};

/// The largest packet, in bytes.
const PACKET_BYTES: usize = 32 << 10;

/// The packets that bring a new stub into the state of one that gdb has agreed with, and has told to go on.
const RESUMPTION: [&str; 3] =
    ["qSupported:multiprocess+;swbreak+;hwbreak+", "QStartNoAckMode", "vCont;c"];

pub(super) type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

pub(super) struct Session {
    /// `None` once gdb has left.
    machine: Option<Machine<'static, Debuggee, Connection>>,
    debuggee: Debuggee,
    place: Place,
    /// Where the process has stopped last.
    position: Position,
}

/// What all replays of a session have in common.
pub(super) struct Place {
    pub(super) subject: Subject,
    /// The path of gdb's socket.
    pub(super) socket: PathBuf,
    pub(super) announce: fn(&str),
}

/// Returns gdb's number for a signal of Linux.
fn signal_of(signal: i32) -> Signal {
    match signal {
        libc::SIGBUS => Signal::SIGBUS,
        libc::SIGUSR1 => Signal::SIGUSR1,
        libc::SIGUSR2 => Signal::SIGUSR2,
        ..=libc::SIGTERM => Signal(signal as u8),
        _ => Signal::UNKNOWN,
    }
}

impl Session {
    fn new(place: Place, mut debuggee: Debuggee) -> Result<Session> {
        let stream = UnixStream::connect(place.socket.with_file_name(RUN_SOCKET))?;
        let stub =
            GdbStub::builder(Connection::new(stream)).packet_buffer_size(PACKET_BYTES).build()?;
        let machine = Some(stub.run_state_machine(&mut debuggee)?);
        Ok(Session { machine, debuggee, place, position: Position::start_of(TURN.load(Relaxed)) })
    }

    /// Lets gdb look at a stopped process, and returns once that should continue.
    pub(super) fn begin(
        place: Place,
        view: ProcessView,
        snapshot: Snapshot,
        now_ns: u64,
    ) -> Result<(Session, Traps)> {
        let mut session =
            Session::new(place, Debuggee::new(view, snapshot, now_ns, Traps::default()))?;
        let traps = session.exchange(None);
        Ok((session, traps))
    }

    /// Continues the session of an earlier replay, in which gdb has set these traps and now awaits a stop.
    pub(super) fn resume(
        place: Place,
        view: ProcessView,
        snapshot: Snapshot,
        now_ns: u64,
        traps: Traps,
    ) -> Result<Session> {
        let mut session = Session::new(place, Debuggee::new(view, snapshot, now_ns, traps))?;
        for packet in RESUMPTION {
            let checksum = packet.bytes().fold(0, u8::wrapping_add);
            for byte in format!("${packet}#{checksum:02x}").bytes() {
                let Some(Machine::Idle(mut idle)) = session.machine.take() else {
                    return Err("the session cannot be resumed".into());
                };
                idle.borrow_conn().is_muted = true;
                session.machine = Some(idle.incoming_data(&mut session.debuggee, byte)?);
            }
        }
        if let Some(Machine::Running(running)) = &mut session.machine {
            running.borrow_conn().is_muted = false;
        }
        Ok(session)
    }

    /// Tells gdb that it has gone back to the start of the process.
    pub(super) fn report_beginning(&mut self) -> Traps {
        // The thread that gdb has selected may not exist yet.
        let tid = self.debuggee.view.threads.first().and_then(|it| self.debuggee.tid_of(it.id));
        self.exchange(Some(StopReason::ReplayLog { tid, pos: ReplayLogPosition::Begin }))
    }

    /// Records what the kernel knows, before a thread runs.
    pub(super) fn update(&mut self, view: ProcessView, now_ns: u64) {
        self.debuggee.view = view;
        self.debuggee.now_ns = now_ns;
    }

    /// While the process runs, gdb sends only Ctrl-C, or closes the connection.
    pub(super) fn has_input(&mut self) -> bool {
        match &mut self.machine {
            Some(Machine::Running(running)) => running.borrow_conn().has_input(),
            _ => false,
        }
    }

    pub(super) fn report_trap(
        &mut self,
        snapshot: Snapshot,
        thread: ThreadId,
        trap: Trap,
    ) -> Traps {
        self.position = Position::of(&snapshot, thread);
        self.debuggee.snapshot = snapshot;
        // The child of a `vfork` runs in this process's memory, but is none of its threads.
        let Some(tid) = self.debuggee.tid_of(thread) else { return self.debuggee.traps() };
        let reason = match trap {
            Trap::Breakpoint => StopReason::SwBreak(tid),
            Trap::Step => StopReason::SignalWithThread { tid, signal: Signal::SIGTRAP },
            Trap::Watchpoint(watchpoint) => StopReason::Watch {
                tid,
                kind: target::kind_of(watchpoint),
                addr: watchpoint.address,
            },
            Trap::Interrupt => {
                self.discard_interrupt();
                StopReason::SignalWithThread { tid, signal: Signal::SIGINT }
            }
        };
        self.exchange(Some(reason))
    }

    /// Lets gdb look at a process that a signal is about to kill.
    pub(super) fn report_crash(&mut self, snapshot: Snapshot, signal: i32) {
        self.position = Position::start_of(TURN.load(Relaxed) + 1);
        self.debuggee.snapshot = snapshot;
        let threads = &self.debuggee.view.threads;
        let crashed = threads.iter().find(|thread| thread.is_latest).or(threads.first());
        if let Some(tid) = crashed.and_then(|thread| self.debuggee.tid_of(thread.id)) {
            self.exchange(Some(StopReason::SignalWithThread { tid, signal: signal_of(signal) }));
        }
    }

    pub(super) fn report_end(&mut self, ending: Ending) {
        let (reason, cause) = match ending {
            Ending::Exit(ExitStatus::Code(code)) => (StopReason::Exited(code as u8), "has exited"),
            Ending::Exit(ExitStatus::Signal(signal)) => {
                (StopReason::Terminated(signal_of(signal)), "was killed by a signal")
            }
            Ending::Replaced => {
                (StopReason::Exited(0), "runs another program, which gdb does not follow")
            }
            _ => (StopReason::Terminated(Signal::SIGKILL), "was ended by a fault, or with the run"),
        };
        if self.machine.is_some() {
            let Debuggee { view, now_ns, .. } = &self.debuggee;
            (self.place.announce)(&format!("after {}, {} {cause}", time(*now_ns), view.name));
        }
        self.exchange(Some(reason));
    }

    fn discard_interrupt(&mut self) {
        if let Some(Machine::Running(running)) = &mut self.machine
            && running.borrow_conn().read().is_err()
        {
            self.machine = None;
        }
    }

    /// Reports a stop, and serves gdb until it resumes the process or leaves. The run goes on in any case.
    fn exchange(&mut self, reason: Option<StopReason<u64>>) -> Traps {
        if let Err(error) = self.serve(reason) {
            (self.place.announce)(&format!("the connection to gdb has ended: {error}"));
        }
        if let Some(reverse) = self.debuggee.reverse {
            let stepping = match reverse {
                Reverse::Continue => None,
                Reverse::Step(tid) => Some(tid.get()),
            };
            Travel::new(self.place.subject, &self.debuggee.traps(), self.position, stepping)
                .rewind(&self.place.socket.with_file_name(TRAVEL_NOTE));
        }
        if self.machine.is_some() { self.debuggee.traps() } else { Traps::default() }
    }

    fn serve(&mut self, mut reason: Option<StopReason<u64>>) -> Result<()> {
        let debuggee = &mut self.debuggee;
        while let Some(machine) = self.machine.take() {
            self.machine = Some(match machine {
                Machine::Running(running) => {
                    let Some(reason) = reason.take() else {
                        self.machine = Some(running.into());
                        break;
                    };
                    running.report_stop(debuggee, reason)?
                }
                Machine::Idle(mut idle) => {
                    let byte = idle.borrow_conn().read()?;
                    idle.incoming_data(debuggee, byte)?
                }
                Machine::CtrlCInterrupt(interrupt) => {
                    interrupt.interrupt_handled(debuggee, None::<StopReason<u64>>)?
                }
                Machine::Disconnected(_) => break,
            });
        }
        Ok(())
    }
}
