//! The smallest supervisor that runs C, Rust and Go programs. Threads take turns, and every wait ends at once.

use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::io::Read;
use std::os::fd::AsFd;
use std::os::unix::fs::FileExt;

use mettle_ptrace::{
    Call, Clock, Guest, Handler, Program, Result, SignalInfo, Stop, ThreadId, Tuning,
};

/// A call that is first interrupted by SIGUSR1, and then returns its argument.
pub(crate) const INTERRUPTED: i64 = 1000;
pub(crate) const MASK: u64 = 0x5000;
pub(crate) const CLOCK: Clock = Clock::new(5_000_000_000, 1_700_000_000_250_000_000, 100, 50);

#[derive(Default, PartialEq)]
pub(crate) struct Run {
    /// Each stop, with some registers.
    pub(crate) stops: Vec<(ThreadId, Stop, [u64; 5])>,
    pub(crate) output: String,
    pub(crate) status: Option<i32>,
}

struct Supervisor {
    guest: Guest,
    run: Run,
    ready: VecDeque<ThreadId>,
    exit_words: BTreeMap<ThreadId, u64>,
    files: BTreeMap<u64, File>,
    handlers: BTreeMap<i32, Handler>,
    has_interrupted: bool,
}

pub(crate) fn run(program: &Program) -> Result<Run> {
    let _tuning = Tuning::apply();
    run_untuned(program)
}

pub(crate) fn run_untuned(program: &Program) -> Result<Run> {
    let mut it = Supervisor {
        guest: Guest::spawn(program)?,
        run: Run::default(),
        ready: [ThreadId::MAIN].into(),
        exit_words: BTreeMap::new(),
        files: BTreeMap::new(),
        handlers: BTreeMap::new(),
        has_interrupted: false,
    };
    let mut clock = CLOCK;
    while it.run.status.is_none() {
        assert!(it.run.stops.len() < 200_000, "the guest does not end: {}", it.run.output);
        let thread = it.ready[0];
        it.ready.rotate_left(1);
        let stop = it.guest.resume(thread, &mut clock)?;
        let r = it.guest.registers(thread);
        it.run.stops.push((thread, stop, [r.rip, r.rsp, r.rax, r.r11, r.eflags]));
        match stop {
            Stop::Call(call) => it.call(thread, call)?,
            Stop::ClockBudget => clock.reads = CLOCK.reads,
            Stop::Spin => {}
            Stop::Fault(info) => it.signal(thread, info)?,
            _ => panic!("unknown kind of stop: {stop:?}"),
        }
    }
    Ok(it.run)
}

impl Supervisor {
    fn signal(&mut self, thread: ThreadId, info: SignalInfo) -> Result<()> {
        match self.handlers.get(&info.signal).filter(|it| it.address > 1) {
            Some(handler) if self.guest.enter_handler(thread, *handler, info, MASK)?.is_ok() => {}
            _ => self.run.status = Some(128 + info.signal),
        }
        Ok(())
    }

    fn call(&mut self, thread: ThreadId, call: Call) -> Result<()> {
        let sent = |signal| SignalInfo::new(signal, libc::SI_TKILL, 7);
        match call.number {
            libc::SYS_exit_group => self.run.status = Some(call.args[0] as i32),
            libc::SYS_exit => {
                self.guest.write(self.exit_words[&thread], &[0; 4])?;
                self.guest.remove_thread(thread);
                self.ready.pop_back();
            }
            libc::SYS_rt_sigreturn => assert_eq!(self.guest.leave_handler(thread)?, Ok(MASK)),
            libc::SYS_tgkill => {
                self.guest.set_result(thread, 0);
                self.signal(thread, sent(call.args[2] as i32))?;
            }
            INTERRUPTED if !std::mem::replace(&mut self.has_interrupted, true) => {
                self.guest.restart_call(thread, call.number);
                self.signal(thread, sent(libc::SIGUSR1))?;
            }
            _ => {
                let served = self.guest.serve(thread, call)?;
                let result = served.map_or_else(|| self.answer(thread, call), Ok)?;
                self.guest.set_result(thread, result);
            }
        }
        Ok(())
    }

    fn answer(&mut self, thread: ThreadId, call: Call) -> Result<i64> {
        let [first, second, third, fourth, fifth, _] = call.args;
        Ok(match call.number {
            INTERRUPTED => first as i64,
            libc::SYS_clone => {
                let tls = (first as i32 & libc::CLONE_SETTLS != 0).then_some(fifth);
                let child = self.guest.clone_thread(thread, second, tls)?;
                self.exit_words.insert(child, fourth);
                self.ready.push_back(child);
                let id = 1 + self.exit_words.len() as i32;
                if first as i32 & libc::CLONE_PARENT_SETTID != 0 {
                    self.guest.write(third, &id.to_le_bytes())?;
                }
                id.into()
            }
            libc::SYS_rt_sigaction => {
                let mut words = [[0; 8]; 3];
                if self.guest.read(second, words.as_flattened_mut()).is_ok() {
                    let [address, flags, restorer] = words.map(u64::from_le_bytes);
                    let uses_alternate_stack = flags as i32 & libc::SA_ONSTACK != 0;
                    self.handlers.insert(
                        first as i32,
                        Handler::new(address, restorer, uses_alternate_stack),
                    );
                }
                if third != 0 {
                    self.guest.write(third, &[0; 32])?;
                }
                0
            }
            libc::SYS_getrandom => {
                self.guest.write(first, &vec![4; second as usize])?;
                second as i64
            }
            libc::SYS_getpid | libc::SYS_gettid | libc::SYS_set_tid_address => 1,
            libc::SYS_futex
            | libc::SYS_rt_sigprocmask
            | libc::SYS_poll
            | libc::SYS_close
            | libc::SYS_fcntl => 0,
            _ => self.file_call(call)?,
        })
    }

    /// Serves output, and the dynamic loader's reads of real libraries.
    fn file_call(&mut self, Call { number, args, .. }: Call) -> Result<i64> {
        let [fd, buffer, len, offset, ..] = args;
        Ok(match (number, self.files.get(&fd)) {
            (libc::SYS_write, _) => {
                let mut bytes = vec![0; len as usize];
                self.guest.read(buffer, &mut bytes)?;
                self.run.output += &String::from_utf8_lossy(&bytes);
                len as i64
            }
            (libc::SYS_openat, _) => {
                let path = String::from_utf8(self.guest.read_string(buffer, 4096)?).unwrap();
                let Some(Ok(file)) = path.contains(".so").then(|| File::open(path)) else {
                    return Ok((-libc::ENOENT).into());
                };
                let fd = 3 + self.files.len() as u64;
                self.files.insert(fd, file);
                fd as i64
            }
            (libc::SYS_read | libc::SYS_pread64, Some(mut file)) => {
                let mut bytes = vec![0; len as usize];
                let len = if number == libc::SYS_read {
                    file.read(&mut bytes)?
                } else {
                    file.read_at(&mut bytes, offset)?
                };
                self.guest.write(buffer, &bytes[..len])?;
                len as i64
            }
            (libc::SYS_fstat | libc::SYS_newfstatat, Some(file)) => {
                let mut stat = [0; 18];
                (stat[1], stat[3], stat[6]) = (fd, libc::S_IFREG.into(), file.metadata()?.len());
                let at = if number == libc::SYS_fstat { args[1] } else { args[2] };
                self.guest.write(at, stat.map(u64::to_le_bytes).as_flattened())?;
                0
            }
            (libc::SYS_mmap, _) => {
                self.guest.map_file(self.files[&args[4]].as_fd(), false, args)?
            }
            _ => (-libc::ENOSYS).into(),
        })
    }
}
