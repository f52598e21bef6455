//! What this program does as a guest, or as a supervisor that must be a process of its own.

use std::arch::asm;
use std::arch::x86_64::{__cpuid, __rdtscp, _rdtsc};
use std::cell::Cell;
use std::hint::black_box;
use std::ptr::{null, null_mut};
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::{Duration, Instant, SystemTime};

use mettle_ptrace::{Guest, Program, Tuning};

use crate::supervisor::{self, INTERRUPTED, MASK};

static WORD: AtomicU64 = AtomicU64::new(0);

pub(crate) fn run(name: &str) {
    match name {
        "start" => start(),
        "cpu" => {
            // `ebx` has the number of the core.
            let (leaf, has_rdrand) = (__cpuid(1), is_x86_feature_detected!("rdrand"));
            println!("{:x} {:x} {has_rdrand}", leaf.eax, leaf.ebx);
        }
        "clocks" => clocks(),
        "counter" => counter(),
        "threads" => threads(),
        "avx" => avx(),
        "signals" => signals(),
        "spin" => spin(),
        "compute" => compute(),
        "count" => unsafe {
            asm!("2: inc qword ptr [{}]", "cmp eax, eax", "jmp 2b", in(reg) WORD.as_ptr());
        },
        "entropy" => entropy(),
        "int80" => unsafe { asm!("int 0x80", inout("eax") 20 => _) },
        "overflow" => println!("{}", recurse(0)),
        "calls" => (0..100_000).for_each(|_| std::thread::yield_now()),
        "crashing-supervisor" => {
            let _tuning = Tuning::apply();
            let guest = Guest::spawn(&Program::new("/bin/true")).unwrap();
            println!("{}", guest.real_id());
            supervisor::run(&Program::new("/bin/true")).unwrap();
            nix::sys::prctl::set_dumpable(false).unwrap();
            recurse(0);
        }
        _ => panic!("no guest is named {name}"),
    }
}

fn entropy() {
    let (wide, narrow, short, has_value): (u64, u64, u64, u8);
    unsafe {
        asm!(
            "rdrand r9", "rdseed esi", "rdrand cx", "setc al",
            out("r9") wide, inout("rsi") u64::MAX => narrow, inout("rcx") u64::MAX => short, out("al") has_value,
        );
    }
    assert_eq!((narrow >> 32, !short >> 16, has_value), (0, 0, 1));
    println!("{wide} {narrow} {short}");
}

fn recurse(depth: u64) -> u64 {
    if black_box(true) { black_box(recurse(black_box([depth; 512])[0] + 1)) } else { depth }
}

fn start() {
    let (local, heap, mapped) = (0, Box::new(0), vec![0_u8; 1 << 20]);
    println!("{:p} {heap:p} {:p} {:p}", &raw const local, mapped.as_ptr(), &raw const WORD);
    println!("{:?}", unsafe { *(libc::getauxval(libc::AT_RANDOM) as *const [u8; 16]) });
    println!("user {}", unsafe { libc::getauxval(libc::AT_EUID) });
}

fn clocks() {
    let (first, second) = (SystemTime::now(), SystemTime::now());
    assert_eq!(second.duration_since(first).unwrap().as_nanos(), 100);
    let (mut wall, mut time) = unsafe { std::mem::zeroed() };
    unsafe {
        libc::gettimeofday(&raw mut wall, null_mut());
        libc::clock_gettime(libc::CLOCK_MONOTONIC_RAW, &raw mut time);
        println!(
            "{} {} {} {}",
            libc::time(null_mut()),
            wall.tv_sec,
            wall.tv_usec / 1000,
            time.tv_sec
        );
        assert_eq!(libc::clock_gettime(libc::CLOCK_THREAD_CPUTIME_ID, &raw mut time), -1);
    }
    let begun = Instant::now();
    while begun.elapsed() < Duration::from_micros(100) {}
}

fn counter() {
    for _ in 0..50 {
        let mut core = 1;
        let (first, second) = unsafe { (_rdtsc(), __rdtscp(&raw mut core)) };
        assert!(first < second && first / 1_000_000_000 == 5 && core == 0);
        println!("{}", second - first);
    }
}

/// Makes a call with `value` in a vector register and in the red zone, and returns its result.
fn call_holding(number: i64, value: i64) -> i64 {
    let (result, vector, below): (i64, i64, i64);
    unsafe {
        asm!("mov [rsp - 128], rdi", "syscall", "mov rdi, [rsp - 128]", inout("rax") number => result,
            inout("rdi") value => below, inout("xmm7") value => vector, out("rcx") _, out("r11") _);
    }
    assert_eq!((vector, below), (value, value));
    result
}

fn on_three_threads(work: fn(i64)) {
    std::thread::scope(|scope| {
        for id in 1..=3 {
            scope.spawn(move || (0..50).for_each(|_| work(id)));
        }
    });
}

fn threads() {
    thread_local!(static OWN: Cell<i64> = const { Cell::new(0) });
    on_three_threads(|id| {
        OWN.set(id);
        call_holding(libc::SYS_sched_yield, id);
        assert_eq!(OWN.get(), id);
        print!("{id}");
    });
}

fn avx() {
    on_three_threads(|id| {
        let mut lanes = [id; 4];
        unsafe {
            asm!("vmovdqu ymm7, [rdi]", "syscall", "vmovdqu [rdi], ymm7", in("rdi") &raw mut lanes,
                inout("rax") libc::SYS_sched_yield => _, clobber_abi("C"));
        }
        assert_eq!(lanes, [id; 4]);
    });
}

extern "C" fn handler(signal: i32, info: &libc::siginfo_t, context: *mut libc::ucontext_t) {
    unsafe {
        let mut stack = std::mem::zeroed();
        libc::sigaltstack(null(), &raw mut stack);
        println!("signal {signal} detail {} stack {}", info.si_addr() as usize, stack.ss_flags);
        assert_eq!(*(&raw const (*context).uc_sigmask).cast::<u64>(), MASK);
        call_holding(libc::SYS_sched_yield, -1);
        if signal == libc::SIGUSR1 {
            assert_eq!(libc::sigaltstack(&raw const stack, null_mut()), -1);
            assert_eq!(libc::raise(libc::SIGUSR2), 0);
        } else if signal == libc::SIGSEGV {
            let machine = &mut (*context).uc_mcontext;
            machine.gregs[libc::REG_RDI as usize] = WORD.as_ptr() as i64;
            (*machine.fpregs)._xmm[7].element[0] += 1;
        }
    }
}

fn signals() {
    let memory = vec![0_u8; 1 << 16].leak();
    let stack =
        libc::stack_t { ss_sp: memory.as_mut_ptr().cast(), ss_flags: 0, ss_size: memory.len() };
    unsafe {
        assert_eq!(libc::sigaltstack(&raw const stack, null_mut()), 0);
        for (signal, flags) in [
            (libc::SIGUSR1, libc::SA_ONSTACK),
            (libc::SIGUSR2, libc::SA_ONSTACK),
            (libc::SIGSEGV, 0),
        ] {
            let action = libc::sigaction {
                sa_sigaction: handler as *const () as usize,
                sa_flags: flags | libc::SA_SIGINFO,
                ..std::mem::zeroed()
            };
            libc::sigaction(signal, &raw const action, null_mut());
        }
        assert_eq!(call_holding(INTERRUPTED, 42), 42);
        asm!("movq [rsp - 128], xmm7", "movq [rdi], xmm7", "mov rax, [rsp - 128]", "add [rdi], rax",
            inout("rdi") 24_u64 => _, inout("xmm7") 100_i64 => _, out("rax") _);
    }
    assert_eq!(WORD.load(SeqCst), 201);
}

fn spin() {
    std::thread::spawn(|| {
        WORD.store(1, SeqCst);
        std::thread::yield_now();
        std::thread::yield_now();
        WORD.store(2, SeqCst);
    });
    while WORD.load(SeqCst) == 0 {
        std::thread::yield_now();
    }
    // The inner loop counts in memory, so registers also repeat within one turn.
    unsafe {
        asm!("2: mov qword ptr [rsp - 8], 9", "3: nop", "dec qword ptr [rsp - 8]", "jnz 3b",
            "cmp qword ptr [{}], 2", "jne 2b", in(reg) WORD.as_ptr());
    }
}

/// Runs finite loops that last several ticks: one changes only memory, one only a vector, and one reads the flags.
fn compute() {
    let mut flags = 0_u64;
    WORD.store(80_000_000, SeqCst);
    unsafe {
        asm!("2: dec qword ptr [{}]", "jnz 2b", in(reg) WORD.as_ptr());
        asm!("2: subsd {0}, {1}", "ucomisd {0}, {1}", "ja 2b", inout(xmm_reg) 3e7 => _, in(xmm_reg) 1.0);
        asm!("2: pushfq", "or {}, [rsp]", "add rsp, 8", "loop 2b", inout(reg) flags, inout("rcx") 20_000_000_u64 => _);
    }
    assert_eq!(flags & 0x100, 0);
}
