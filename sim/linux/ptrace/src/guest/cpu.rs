//! Emulates the instructions that would reveal the real machine: `cpuid`, `rdtsc` and `rdtscp`.

use libc::user_regs_struct as Registers;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{RngCore, SeedableRng};

use super::SignalInfo;
use crate::raw::vdso::SharedPage;
use crate::tracee::Tracee;

/// The features up to SSE2, from `edx` of leaf 1. They are also `AT_HWCAP`.
pub(super) const BASE_FEATURES: u32 = 0x078b_fbff;
/// SSE3 to SSE4.2, PCLMULQDQ, CMPXCHG16B, POPCNT and AES, but neither AVX nor RDRAND.
const LATER_FEATURES: u32 = 0x0298_2203;
/// The counter's steps vary up to this, because a jitter entropy source such as AWS-LC's rejects equal ones.
const STEP_MAX: u32 = 1024;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Instruction {
    Cpuid,
    Rdtsc,
    Rdtscp,
}

impl Instruction {
    /// Returns the instruction that caused a fault, if it is an emulated one.
    pub(super) fn trapped(
        tracee: &Tracee,
        registers: &Registers,
        fault: SignalInfo,
    ) -> Option<Instruction> {
        if (fault.signal, fault.code) != (libc::SIGSEGV, libc::SI_KERNEL) {
            return None;
        }
        let mut code = [0; 3];
        tracee.read_prefix(registers.rip, &mut code);
        match code {
            [0x0f, 0xa2, _] => Some(Instruction::Cpuid),
            [0x0f, 0x31, _] => Some(Instruction::Rdtsc),
            [0x0f, 0x01, 0xf9] => Some(Instruction::Rdtscp),
            _ => None,
        }
    }
}

pub(super) struct Cpu {
    steps: ChaCha8Rng,
    /// The last value of the time-stamp counter, which follows the monotonic clock at 1 GHz.
    counter: u64,
}

impl Cpu {
    pub(super) fn new(steps: ChaCha8Rng) -> Cpu {
        Cpu { steps, counter: 0 }
    }

    pub(super) fn fork(&mut self) -> Cpu {
        Cpu { steps: ChaCha8Rng::seed_from_u64(self.steps.next_u64()), counter: self.counter }
    }

    pub(super) fn random(&mut self) -> u64 {
        self.steps.next_u64()
    }

    /// Returns false, and changes nothing, if the instruction needs a clock read and none is left.
    pub(super) fn execute(
        &mut self,
        instruction: Instruction,
        r: &mut Registers,
        page: &mut SharedPage,
    ) -> bool {
        if instruction == Instruction::Cpuid {
            answer_cpuid(r);
        } else if let Some(counter) = self.read_counter(page) {
            (r.rax, r.rdx) = (counter & 0xffff_ffff, counter >> 32);
        } else {
            return false;
        }
        if instruction == Instruction::Rdtscp {
            (r.rcx, r.rip) = (0, r.rip + 3);
        } else {
            r.rip += 2;
        }
        true
    }

    fn read_counter(&mut self, page: &mut SharedPage) -> Option<u64> {
        let mut clock = page.clock();
        clock.reads = clock.reads.checked_sub(1)?;
        clock.monotonic_ns = clock.monotonic_ns.wrapping_add(clock.step_ns);
        clock.wall_ns = clock.wall_ns.wrapping_add(clock.step_ns);
        page.set_clock(clock);
        let step = 1 + self.steps.next_u32() % STEP_MAX;
        self.counter = self.counter.max(clock.monotonic_ns).wrapping_add(step.into());
        Some(self.counter)
    }
}

pub(super) fn answer_cpuid(r: &mut Registers) {
    [r.rax, r.rbx, r.rcx, r.rdx] = cpuid(r.rax as u32).map(u64::from);
}

/// Describes an Intel Westmere, which meets x86-64-v2. Returns `eax`, `ebx`, `ecx` and `edx`.
fn cpuid(leaf: u32) -> [u32; 4] {
    let text = |bytes: &[u8; 4]| u32::from_le_bytes(*bytes);
    match leaf {
        0 => [1, text(b"Genu"), text(b"ntel"), text(b"ineI")],
        // The model, and cache lines of 64 bytes on core 0.
        1 => [0x0002_06c2, 0x800, LATER_FEATURES, BASE_FEATURES],
        0x8000_0000 => [0x8000_0001, 0, 0, 0],
        // LAHF; SYSCALL, NX and long mode.
        0x8000_0001 => [0, 0, 1, 0x2010_0800],
        _ => [0; 4],
    }
}

#[cfg(test)]
mod tests {
    use super::cpuid;

    #[test]
    fn the_model_meets_x86_64_v2_without_avx_or_hardware_entropy() {
        let has = |bit: u32| cpuid(1)[2] >> bit & 1 == 1;
        let (v2, xsave_avx_rdrand) = ([0, 9, 13, 19, 20, 23], [26, 27, 28, 30]);
        assert!(v2.into_iter().all(has) && !xsave_avx_rdrand.into_iter().any(has));
        assert_eq!(cpuid(7), [0; 4]);
    }
}
