//! A test for each mechanism.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::os::fd::AsFd;
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use mettle_ptrace::{BadAddress, Call, Error, Guest, Program, Stop, ThreadId, Tuning, probe};
use mettle_testing::{Need, needs::which, test};
use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::sys::signal::{SigSet, Signal, kill};
use nix::unistd::Pid;

use crate::supervisor::{CLOCK, Run, run, run_untuned};

const fn need(what: &'static str, is_met: fn() -> bool) -> Need {
    Need { what, is_met, is_installed_by_ci: false }
}

const PTRACE: Need =
    need("permission to use ptrace", || !matches!(probe(), Err(Error::NotPermitted(_))));
const AVX: Need = need("a CPU with AVX", || is_x86_feature_detected!("avx"));
const CORES: Need = need("two cores", || cores() > 1);
const READ_WRITE: u64 = (libc::PROT_READ | libc::PROT_WRITE) as u64;

fn cores() -> usize {
    std::thread::available_parallelism().unwrap().get()
}

fn edited(mut program: Program, edit: impl FnOnce(&mut Program)) -> Program {
    edit(&mut program);
    program
}

fn own(name: &str) -> Program {
    let args = ["test", "--guest", name].map(Into::into).into();
    edited(Program::new("/proc/self/exe"), |it| it.args = args)
}

fn idle() -> Guest {
    Guest::spawn(&Program::new("/bin/true")).unwrap()
}

fn passes(program: &Program) -> Run {
    let run = run(program).unwrap();
    assert_eq!(run.status, Some(0), "{}", run.output);
    run
}

fn repeats(program: &Program) -> Run {
    // The two runs usually get different cores.
    let (first, second) = std::thread::scope(|scope| {
        let second = scope.spawn(|| passes(program));
        (passes(program), second.join().unwrap())
    });
    assert_eq!(first.stops.iter().zip(&second.stops).find(|(a, b)| a != b), None);
    assert_eq!(first.output, second.output);
    first
}

fn count(run: &Run, stop: Stop) -> usize {
    run.stops.iter().filter(|it| it.1 == stop).count()
}

fn serve(guest: &mut Guest, number: i64, [a, b, c, d]: [u64; 4]) -> i64 {
    guest.serve(ThreadId::MAIN, Call::new(number, [a, b, c, d, 0, 0])).unwrap().unwrap()
}

/// Calls `work` with the path of a new executable file.
fn with_file<T>(bytes: &[u8], work: impl FnOnce(PathBuf) -> T) -> T {
    use std::os::fd::AsRawFd;
    let file = File::from(memfd_create(c"copy", MFdFlags::MFD_CLOEXEC).unwrap());
    file.write_all_at(bytes, 0).unwrap();
    file.set_permissions(fs::Permissions::from_mode(0o755)).unwrap();
    work(format!("/proc/self/fd/{}", file.as_raw_fd()).into())
}

#[test(needs(PTRACE))]
fn a_program_sees_only_its_own_environment_and_not_its_path() {
    let (args, env) = (vec!["env".into()], vec![("A".into(), "b c".into())]);
    let program = edited(Program::new("/usr/bin/env"), |it| (it.args, it.env) = (args, env));
    let run = repeats(&program);
    assert_eq!(run.output, "A=b c\n");
    assert!(run == run_untuned(&program).unwrap());
    assert!(
        run == with_file(&fs::read(&program.path).unwrap(), |path| passes(&edited(
            program,
            |it| it.path = path
        )))
    );
}

#[test(needs(PTRACE, ETCD))]
fn a_go_program_repeats_and_uses_the_vdso() {
    let args = vec!["etcd".into(), "--version".into()];
    let run = repeats(&edited(Program::new(which("etcd").unwrap()), |it| it.args = args));
    assert!(run.output.contains("etcd Version"), "{}", run.output);
    assert_eq!(clock_calls(&run), 0);
}

fn clock_calls(run: &Run) -> usize {
    run.stops
        .iter()
        .filter(|it| matches!(it.1, Stop::Call(call) if call.number == libc::SYS_clock_gettime))
        .count()
}

#[test(needs(PTRACE))]
fn the_seed_changes_the_random_bytes_and_no_address() {
    let [first, again, other] = [1, 1, 2]
        .map(|seed| passes(&edited(own("start"), |it| (it.seed, it.user) = (seed, 77))).output);
    assert_eq!(first, again);
    assert_ne!(first, other);
    assert_eq!(first.lines().next(), other.lines().next());
    assert!(first.ends_with("user 77\n"));
}

#[test(needs(PTRACE))]
fn a_file_that_cannot_run_is_rejected_with_the_reason() {
    let check = |path: PathBuf, reason: &str| {
        let error = Guest::spawn(&Program::new(path)).err().unwrap().to_string();
        assert!(error.contains(reason), "{error}, not {reason}");
    };
    check("/no/such/program".into(), "No such file");
    check("/".into(), "not a regular file");
    let good = fs::read("/bin/true").unwrap();
    let changed = |at: usize, byte| [&good[..at], &[byte], &good[at + 1..]].concat();
    let loader = good.windows(8).position(|it| it == b"ld-linux").unwrap();
    for (bytes, reason) in [
        (&b"#!/bin/sh\n"[..], "a script"),
        (b"", "not an ELF"),
        (&good[..100], "damaged"),
        (&good[..2000], "damaged"),
        (&changed(18, libc::EM_AARCH64 as u8), "architecture"),
        (&changed(4, libc::ELFCLASS32), "architecture"),
        (&changed(loader, b'X'), "dynamic loader"),
    ] {
        with_file(bytes, |path| check(path, reason));
    }
}

#[test(needs(PTRACE))]
fn a_guest_inherits_nothing_and_is_reaped_on_drop() {
    let _inheritable = memfd_create(c"open", MFdFlags::empty()).unwrap();
    SigSet::from(Signal::SIGPROF).thread_block().unwrap();
    let guest = idle();
    let process = PathBuf::from(format!("/proc/{}", guest.real_id()));
    assert_eq!(fs::read_dir(process.join("fd")).unwrap().count(), 0);
    assert!(
        fs::read_to_string(process.join("status")).unwrap().contains("SigBlk:\t0000000000000000")
    );
    drop(guest);
    assert!(!process.exists());
}

#[test(needs(PTRACE))]
fn a_supervisor_reports_its_own_crash_and_its_guest_ends() {
    let mut command = std::process::Command::new("/proc/self/exe");
    let output = command.args(["--guest", "crashing-supervisor"]).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("overflowed its stack"));
    let id: u32 = String::from_utf8_lossy(&output.stdout).trim().parse().unwrap();
    let begun = Instant::now();
    while fs::read_to_string(format!("/proc/{id}/stat")).is_ok_and(|it| !it.contains(") Z")) {
        assert!(begun.elapsed().as_secs() < 20, "the guest is still alive");
        std::thread::sleep(Duration::from_millis(5));
    }
}

#[test(needs(PTRACE))]
fn real_signals_are_ignored_except_for_a_kill() {
    let (mut guest, mut clock) = (idle(), CLOCK);
    let pid = Pid::from_raw(guest.real_id() as i32);
    for signal in [Signal::SIGTERM, Signal::SIGSEGV, Signal::SIGSTOP, Signal::SIGPROF] {
        kill(pid, signal).unwrap();
    }
    assert!(matches!(guest.resume(ThreadId::MAIN, &mut clock), Ok(Stop::Call(_))));
    kill(pid, Signal::SIGKILL).unwrap();
    assert!(matches!(guest.resume(ThreadId::MAIN, &mut clock), Err(Error::Lost)));
}

#[test(needs(PTRACE))]
fn memory_access_follows_the_guests_mappings() {
    let guest = &mut idle();
    let flags = (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS) as u64;
    let page = serve(guest, libc::SYS_mmap, [0, 8192, READ_WRITE, flags]) as u64;
    let end = page + 4096;
    assert_eq!(serve(guest, libc::SYS_munmap, [end, 4096, 0, 0]), 0);
    guest.write(end - 5, b"ab\0cd").unwrap();
    assert_eq!(serve(guest, libc::SYS_madvise, [page, 4096, libc::MADV_FREE as u64, 0]), 0);
    assert_eq!(guest.read_string(end - 5, 100).unwrap(), b"ab");
    assert_eq!(guest.read_string(end - 2, 2).unwrap(), b"cd");
    assert!(matches!(guest.read_string(end - 2, 3), Err(BadAddress { .. })));
    for address in [0, end - 1, u64::MAX] {
        assert!(matches!(guest.read(address, &mut [0; 2]), Err(BadAddress { .. })));
    }
    serve(guest, libc::SYS_madvise, [page, 4096, libc::MADV_DONTNEED as u64, 0]);
    assert_eq!(guest.read_string(end - 5, 100).unwrap(), b"");
    serve(guest, libc::SYS_mprotect, [page, 4096, libc::PROT_READ as u64, 0]);
    assert!(matches!(guest.write(page, b"a"), Err(BadAddress { .. })));
    assert_eq!(guest.write(guest.stack().start, b"a"), Ok(()));
    let everything = Call::new(libc::SYS_munmap, [0, 1 << 46, 0, 0, 0, 0]);
    assert!(matches!(guest.serve(ThreadId::MAIN, everything), Err(Error::Unsupported(_))));
}

#[test(needs(PTRACE))]
fn a_mapped_file_is_shared_in_both_directions() {
    with_file(b"old", |path| {
        let (mut guest, file) = (idle(), File::options().write(true).open(&path).unwrap());
        let args = [0, 4096, READ_WRITE, libc::MAP_SHARED as u64, 99, 0];
        assert_eq!(guest.map_file(file.as_fd(), false, args).unwrap(), -i64::from(libc::EACCES));
        let at = guest.map_file(file.as_fd(), true, args).unwrap() as u64;
        file.write_all_at(b"new", 0).unwrap();
        assert_eq!(guest.read_string(at, 9).unwrap(), b"new");
        guest.write(at, b"f").unwrap();
        assert_eq!(fs::read(path).unwrap(), b"few");
    });
}

#[test(needs(PTRACE))]
fn clock_reads_stop_only_at_the_end_of_the_budget() {
    let run = passes(&own("clocks"));
    assert_eq!(run.output, "1700000000 1700000000 250 5\n");
    assert_eq!((count(&run, Stop::ClockBudget), clock_calls(&run)), (20, 1));
}

#[test(needs(PTRACE))]
fn the_counter_advances_in_seeded_steps_and_uses_the_budget() {
    let [first, again, other] =
        [1, 1, 2].map(|seed| passes(&edited(own("counter"), |it| it.seed = seed)));
    assert_eq!(first.output, again.output);
    assert_ne!(first.output, other.output);
    assert!(first.output.lines().collect::<BTreeSet<_>>().len() > 40);
    assert!(count(&first, Stop::ClockBudget) > 0);
}

#[test(needs(PTRACE))]
fn the_cpu_is_a_fixed_model_with_or_without_a_trap() {
    for hides_cpu in [true, false] {
        let program = edited(own("cpu"), |program| program.hides_cpu = hides_cpu);
        assert_eq!(passes(&program).output, "206c2 800 false\n");
    }
}

#[test(needs(PTRACE))]
fn threads_interleave_with_their_own_registers_and_storage() {
    let output = passes(&own("threads")).output;
    assert!(output.len() == 150 && !output.as_bytes().is_sorted(), "{output}");
}

#[test(needs(PTRACE, AVX))]
fn threads_keep_registers_that_the_fixed_cpu_does_not_announce() {
    passes(&own("avx"));
}

#[test(needs(PTRACE))]
fn handlers_nest_restart_calls_and_change_their_context() {
    let expected =
        "signal 10 detail 7 stack 1\nsignal 12 detail 7 stack 1\nsignal 11 detail 24 stack 0\n";
    assert_eq!(passes(&own("signals")).output, expected);
}

#[test(needs(PTRACE))]
fn a_stack_overflow_is_a_fault() {
    assert_eq!(run(&own("overflow")).unwrap().status, Some(128 + libc::SIGSEGV));
}

#[test(needs(PTRACE))]
fn a_32_bit_call_is_never_taken_for_another() {
    match run(&own("int80")) {
        Err(error) => assert_eq!(error.to_string(), "a 32-bit system call is not simulated"),
        // The kernel has no 32-bit entry.
        Ok(run) => assert_eq!(run.status, Some(128 + libc::SIGSEGV)),
    }
}

#[test(needs(PTRACE))]
fn a_spin_always_stops_at_the_same_state() {
    let stops = (0..6).flat_map(|_| passes(&own("spin")).stops);
    let spins: Vec<_> = stops.filter(|it| it.1 == Stop::Spin).collect();
    assert_eq!(spins, [spins[0]; 12]);
}

#[test(needs(PTRACE))]
fn a_long_computation_is_no_spin_and_cannot_see_the_search() {
    assert_eq!(count(&passes(&own("compute")), Stop::Spin), 0);
}

#[test(needs(PTRACE))]
fn a_loop_that_never_repeats_is_an_error() {
    let program = edited(own("count"), |it| it.compute_limit = Duration::from_millis(60));
    assert!(matches!(run(&program), Err(Error::Stuck { .. })));
}

#[test(needs(PTRACE))]
fn hardware_entropy_follows_the_seed_where_cpuid_does_not_trap() {
    let output = |seed| {
        let program =
            edited(own("entropy"), |program| (program.seed, program.hides_cpu) = (seed, false));
        passes(&program).output
    };
    assert_eq!(output(1), output(1));
    assert_ne!(output(1), output(2));
}

#[test(needs(PTRACE))]
fn a_tuned_thread_and_its_new_threads_still_use_the_real_cpu() {
    let real = || (Instant::now(), std::arch::x86_64::__cpuid(1).eax);
    let (before, allowed, tuning) = (real(), cores(), Tuning::apply());
    passes(&own("cpu"));
    assert_eq!(cores(), 1);
    for after in [std::thread::spawn(real).join().unwrap(), real()] {
        assert!(before.0 < after.0 && before.1 == after.1);
    }
    passes(&own("cpu"));
    drop(tuning);
    assert_eq!(cores(), allowed);
    assert!(std::process::Command::new("/bin/true").status().unwrap().success());
}

#[test(needs(CORES))]
fn parallel_supervisors_spread_over_the_cores() {
    // Other supervisors may hold claims, so two need not differ.
    let all_pinned = std::sync::Barrier::new(12);
    let pin = || {
        let tuning = Tuning::apply();
        all_pinned.wait();
        tuning.core()
    };
    let cores = std::thread::scope(|scope| {
        [(); 12].map(|()| scope.spawn(pin)).map(|it| it.join().unwrap())
    });
    assert!(cores.iter().flatten().collect::<BTreeSet<_>>().len() > 1, "{cores:?}");
}

#[test(needs(PTRACE), slow)]
fn tuning_changes_only_the_cost_of_a_call() {
    use nix::sys::resource::{UsageWho, getrusage};
    use nix::sys::time::TimeValLike;
    let cpu_us = || -> i64 {
        let usages =
            [UsageWho::RUSAGE_THREAD, UsageWho::RUSAGE_CHILDREN].map(|who| getrusage(who).unwrap());
        usages.iter().map(|it| (it.user_time() + it.system_time()).num_microseconds()).sum()
    };
    let [tuned, plain] = [true, false].map(|is_tuned| {
        let (_tuning, before) = (is_tuned.then(Tuning::apply), cpu_us());
        let run = run_untuned(&own("calls")).unwrap();
        println!(
            "tuned {is_tuned}: {:.1} µs per call",
            (cpu_us() - before) as f64 / run.stops.len() as f64
        );
        run
    });
    assert!(tuned == plain);
}
