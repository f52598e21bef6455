//! Answers gdb's requests about a stopped process. Every write is refused, so that the run stays that of its seed.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::fmt::Write as _;

use gdbstub::common::{Pid, Signal, Tid};
use gdbstub::target::ext::auxv::{Auxv, AuxvOps};
use gdbstub::target::ext::base::BaseOps;
use gdbstub::target::ext::base::multithread::{
    MultiThreadBase, MultiThreadResume, MultiThreadResumeOps, MultiThreadSchedulerLocking,
    MultiThreadSchedulerLockingOps, MultiThreadSingleStep, MultiThreadSingleStepOps,
};
use gdbstub::target::ext::base::reverse_exec::{
    ReverseCont, ReverseContOps, ReverseStep, ReverseStepOps,
};
use gdbstub::target::ext::breakpoints::{
    Breakpoints, BreakpointsOps, HwWatchpoint, HwWatchpointOps, SwBreakpoint, SwBreakpointOps,
    WatchKind,
};
use gdbstub::target::ext::exec_file::{ExecFile, ExecFileOps};
use gdbstub::target::ext::libraries::{LibrariesSvr4, LibrariesSvr4Ops};
use gdbstub::target::ext::monitor_cmd::{ConsoleOutput, MonitorCmd, MonitorCmdOps, outputln};
use gdbstub::target::ext::thread_extra_info::{ThreadExtraInfo, ThreadExtraInfoOps};
use gdbstub::target::{Target, TargetError, TargetResult};
use mettle_checker::display::{printable, time};
use mettle_exec::{ProcessView, ThreadView};
use mettle_ptrace::{Snapshot, ThreadId, Traps, WATCHPOINTS_MAX, Watchpoint};

use super::registers::{Linux, Registers};
use crate::traced::libraries::{self, Library};
use crate::traced::stacks::thread_state;

const REFUSED: TargetError<Infallible> = TargetError::Errno(libc::EPERM as u8);
const UNREADABLE: TargetError<Infallible> = TargetError::Errno(libc::EFAULT as u8);
/// The end of a process's address space.
const ADDRESS_END: u64 = (1 << 47) - 4096;

pub(super) struct Debuggee {
    pub(super) view: ProcessView,
    pub(super) snapshot: Snapshot,
    pub(super) now_ns: u64,
    breakpoints: BTreeSet<u64>,
    watchpoints: Vec<Watchpoint>,
    stepping: Option<ThreadId>,
    /// What gdb has asked for, if it goes back.
    pub(super) reverse: Option<Reverse>,
}

#[derive(Clone, Copy)]
pub(super) enum Reverse {
    Continue,
    Step(Tid),
}

pub(super) fn kind_of(watchpoint: Watchpoint) -> WatchKind {
    if watchpoint.traps_reads { WatchKind::ReadWrite } else { WatchKind::Write }
}

/// Covers some bytes with aligned watchpoints. Returns `None` if the CPU cannot watch them.
fn split(mut address: u64, len: u64, kind: WatchKind) -> Option<Vec<Watchpoint>> {
    let end =
        address.checked_add(len).filter(|end| *end <= ADDRESS_END && kind != WatchKind::Read)?;
    let mut parts = Vec::new();
    while address < end && parts.len() <= WATCHPOINTS_MAX {
        let len = [8, 4, 2, 1]
            .into_iter()
            .find(|len| address.is_multiple_of(*len) && address + len <= end)?;
        parts.push(Watchpoint { address, len, traps_reads: kind != WatchKind::Write });
        address += len;
    }
    Some(parts)
}

/// Copies the part of `data` that gdb has asked for, and returns its length.
fn copy_part(data: &[u8], offset: u64, length: usize, buffer: &mut [u8]) -> usize {
    let rest = data.get(offset as usize..).unwrap_or_default();
    let len = rest.len().min(length).min(buffer.len());
    buffer[..len].copy_from_slice(&rest[..len]);
    len
}

impl Debuggee {
    pub(super) fn new(
        view: ProcessView,
        snapshot: Snapshot,
        now_ns: u64,
        traps: Traps,
    ) -> Debuggee {
        Debuggee {
            view,
            snapshot,
            now_ns,
            breakpoints: traps.breakpoints,
            watchpoints: traps.watchpoints,
            stepping: None,
            reverse: None,
        }
    }

    pub(super) fn traps(&self) -> Traps {
        Traps {
            breakpoints: self.breakpoints.clone(),
            watchpoints: self.watchpoints.clone(),
            stepping: self.stepping,
        }
    }

    pub(super) fn tid_of(&self, id: ThreadId) -> Option<Tid> {
        Tid::new(self.view.threads.iter().find(|thread| thread.id == id)?.tid)
    }

    fn thread(&self, tid: Tid) -> Option<&ThreadView> {
        self.view.threads.iter().find(|thread| thread.tid == tid.get())
    }
}

impl Target for Debuggee {
    type Arch = Linux;
    type Error = Infallible;

    fn base_ops(&mut self) -> BaseOps<'_, Linux, Infallible> {
        BaseOps::MultiThread(self)
    }

    fn support_breakpoints(&mut self) -> Option<BreakpointsOps<'_, Self>> {
        Some(self)
    }

    fn support_monitor_cmd(&mut self) -> Option<MonitorCmdOps<'_, Self>> {
        Some(self)
    }

    fn support_exec_file(&mut self) -> Option<ExecFileOps<'_, Self>> {
        Some(self)
    }

    fn support_auxv(&mut self) -> Option<AuxvOps<'_, Self>> {
        Some(self)
    }

    fn support_libraries_svr4(&mut self) -> Option<LibrariesSvr4Ops<'_, Self>> {
        Some(self)
    }
}

impl MultiThreadBase for Debuggee {
    fn read_registers(&mut self, registers: &mut Registers, tid: Tid) -> TargetResult<(), Self> {
        let state = self.thread(tid).and_then(|thread| self.snapshot.threads.get(&thread.id));
        *registers = Registers::of(state.ok_or(TargetError::NonFatal)?);
        Ok(())
    }

    fn write_registers(&mut self, _: &Registers, _: Tid) -> TargetResult<(), Self> {
        Err(REFUSED)
    }

    fn read_addrs(&mut self, address: u64, bytes: &mut [u8], _: Tid) -> TargetResult<usize, Self> {
        match self.snapshot.read(address, bytes) {
            0 => Err(UNREADABLE),
            len => Ok(len),
        }
    }

    fn write_addrs(&mut self, _: u64, _: &[u8], _: Tid) -> TargetResult<(), Self> {
        Err(REFUSED)
    }

    /// gdb begins with the first thread, which should be the one that has just run.
    fn list_active_threads(&mut self, add: &mut dyn FnMut(Tid)) -> Result<(), Infallible> {
        let (latest, others): (Vec<_>, Vec<_>) =
            self.view.threads.iter().partition(|thread| thread.is_latest);
        latest.into_iter().chain(others).filter_map(|thread| Tid::new(thread.tid)).for_each(add);
        Ok(())
    }

    fn support_resume(&mut self) -> Option<MultiThreadResumeOps<'_, Self>> {
        Some(self)
    }

    fn support_thread_extra_info(&mut self) -> Option<ThreadExtraInfoOps<'_, Self>> {
        Some(self)
    }
}

/// The seed alone decides which thread runs, and which signals it gets.
impl MultiThreadResume for Debuggee {
    fn resume(&mut self) -> Result<(), Infallible> {
        Ok(())
    }

    fn clear_resume_actions(&mut self) -> Result<(), Infallible> {
        self.stepping = None;
        Ok(())
    }

    fn set_resume_action_continue(&mut self, _: Tid, _: Option<Signal>) -> Result<(), Infallible> {
        Ok(())
    }

    fn support_single_step(&mut self) -> Option<MultiThreadSingleStepOps<'_, Self>> {
        Some(self)
    }

    fn support_reverse_cont(&mut self) -> Option<ReverseContOps<'_, Tid, Self>> {
        Some(self)
    }

    fn support_reverse_step(&mut self) -> Option<ReverseStepOps<'_, Tid, Self>> {
        Some(self)
    }

    fn support_scheduler_locking(&mut self) -> Option<MultiThreadSchedulerLockingOps<'_, Self>> {
        Some(self)
    }
}

impl ReverseCont<Tid> for Debuggee {
    fn reverse_cont(&mut self) -> Result<(), Infallible> {
        self.reverse = Some(Reverse::Continue);
        Ok(())
    }
}

impl ReverseStep<Tid> for Debuggee {
    fn reverse_step(&mut self, tid: Tid) -> Result<(), Infallible> {
        self.reverse = Some(Reverse::Step(tid));
        Ok(())
    }
}

impl MultiThreadSingleStep for Debuggee {
    fn set_resume_action_step(&mut self, tid: Tid, _: Option<Signal>) -> Result<(), Infallible> {
        self.stepping = self.thread(tid).map(|thread| thread.id);
        Ok(())
    }
}

/// gdb asks for this whenever it steps over a breakpoint. That step is the stopped thread's next, so none other runs.
impl MultiThreadSchedulerLocking for Debuggee {
    fn set_resume_action_scheduler_lock(&mut self) -> Result<(), Infallible> {
        Ok(())
    }
}

impl ThreadExtraInfo for Debuggee {
    fn thread_extra_info(&self, tid: Tid, buffer: &mut [u8]) -> Result<usize, Infallible> {
        let describe =
            |thread: &ThreadView| format!("{} {}", printable(&thread.name), thread_state(thread));
        let text = self.thread(tid).map(describe).unwrap_or_default();
        Ok(copy_part(text.trim_start().as_bytes(), 0, usize::MAX, buffer))
    }
}

impl Breakpoints for Debuggee {
    fn support_sw_breakpoint(&mut self) -> Option<SwBreakpointOps<'_, Self>> {
        Some(self)
    }

    fn support_hw_watchpoint(&mut self) -> Option<HwWatchpointOps<'_, Self>> {
        Some(self)
    }
}

impl SwBreakpoint for Debuggee {
    fn add_sw_breakpoint(&mut self, address: u64, _: usize) -> TargetResult<bool, Self> {
        // Elsewhere it would be a change of data, which the program could see.
        let mappings = self.snapshot.mappings()?;
        let is_code = mappings
            .iter()
            .any(|mapping| mapping.is_executable && mapping.range.contains(&address));
        if is_code {
            self.breakpoints.insert(address);
        }
        Ok(is_code)
    }

    fn remove_sw_breakpoint(&mut self, address: u64, _: usize) -> TargetResult<bool, Self> {
        Ok(self.breakpoints.remove(&address))
    }
}

impl HwWatchpoint for Debuggee {
    fn add_hw_watchpoint(
        &mut self,
        address: u64,
        len: u64,
        kind: WatchKind,
    ) -> TargetResult<bool, Self> {
        let parts = split(address, len, kind)
            .filter(|parts| self.watchpoints.len() + parts.len() <= WATCHPOINTS_MAX);
        Ok(parts.map(|parts| self.watchpoints.extend(parts)).is_some())
    }

    fn remove_hw_watchpoint(
        &mut self,
        address: u64,
        len: u64,
        kind: WatchKind,
    ) -> TargetResult<bool, Self> {
        for part in split(address, len, kind).unwrap_or_default() {
            if let Some(index) = self.watchpoints.iter().position(|other| *other == part) {
                self.watchpoints.remove(index);
            }
        }
        Ok(true)
    }
}

impl MonitorCmd for Debuggee {
    fn handle_monitor_cmd(
        &mut self,
        command: &[u8],
        mut out: ConsoleOutput<'_>,
    ) -> Result<(), Infallible> {
        if command == b"time" {
            outputln!(out, "{}", time(self.now_ns));
        } else {
            outputln!(out, "the only command is `monitor time`, which prints the simulated time");
        }
        Ok(())
    }
}

impl ExecFile for Debuggee {
    fn get_exec_file(
        &self,
        _: Option<Pid>,
        offset: u64,
        length: usize,
        buffer: &mut [u8],
    ) -> TargetResult<usize, Self> {
        let path = libraries::executable(&self.snapshot);
        Ok(copy_part(path.as_os_str().as_encoded_bytes(), offset, length, buffer))
    }
}

impl Auxv for Debuggee {
    fn get_auxv(&self, offset: u64, length: usize, buffer: &mut [u8]) -> TargetResult<usize, Self> {
        let words = self.snapshot.auxiliary_vector.iter().flatten().chain(&[0, 0]);
        let bytes: Vec<u8> = words.flat_map(|word| word.to_le_bytes()).collect();
        Ok(copy_part(&bytes, offset, length, buffer))
    }
}

impl LibrariesSvr4 for Debuggee {
    fn get_libraries_svr4(
        &self,
        offset: u64,
        length: usize,
        buffer: &mut [u8],
    ) -> TargetResult<usize, Self> {
        let (program, libraries) = libraries::loaded(&self.snapshot)?;
        let program = program.map(|entry| format!(r#" main-lm="{entry:#x}""#)).unwrap_or_default();
        let mut xml = format!(r#"<library-list-svr4 version="1.0"{program}>"#);
        for Library { path, entry, bias, dynamic_section } in libraries {
            let name = path.replace('&', "&amp;").replace('<', "&lt;").replace('"', "&quot;");
            let _ = write!(
                xml,
                r#"<library name="{name}" lm="{entry:#x}" l_addr="{bias:#x}" l_ld="{dynamic_section:#x}" lmid="0x0"/>"#
            );
        }
        xml.push_str("</library-list-svr4>");
        Ok(copy_part(xml.as_bytes(), offset, length, buffer))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_watched_range_is_split_into_aligned_parts() {
        let lens = |address, len| {
            Some(
                split(address, len, WatchKind::Write)?
                    .iter()
                    .map(|part| part.len)
                    .collect::<Vec<_>>(),
            )
        };
        assert_eq!(lens(0x1000, 8), Some(vec![8]));
        assert_eq!(lens(0x1003, 8), Some(vec![1, 4, 2, 1]));
        assert_eq!(lens(u64::MAX, 8), None);
        assert!(lens(0, 1 << 40).unwrap().len() > WATCHPOINTS_MAX);
    }
}
