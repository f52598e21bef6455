//! The registers of a thread, in the order that gdb assumes for x86-64 Linux.

use gdbstub::arch::Arch;
use mettle_ptrace::ThreadState;

/// Offsets in the area that `fxsave` writes.
const X87_STACK: usize = 32;
const XMM: std::ops::Range<usize> = 160..416;
const MXCSR: std::ops::Range<usize> = 24..28;
/// The x87 control and status words, the tags, two segments with their offsets, and the opcode.
const X87_CONTROL: [std::ops::Range<usize>; 8] =
    [0..2, 2..4, 0..0, 12..16, 8..12, 20..24, 16..20, 6..8];

/// `gdbstub_arch` describes a machine without `orig_rax`, for which gdb does not look for Linux's shared libraries.
pub(super) enum Linux {}

impl Arch for Linux {
    type Usize = u64;
    type Registers = Registers;
    type BreakpointKind = usize;
    type RegId = ();

    fn target_description_xml() -> Option<&'static str> {
        Some(
            r#"<target version="1.0"><architecture>i386:x86-64</architecture><osabi>GNU/Linux</osabi></target>"#,
        )
    }
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Registers {
    instruction: u64,
    bytes: Vec<u8>,
}

impl Registers {
    pub(super) fn of(ThreadState { registers: r, vectors }: &ThreadState) -> Registers {
        let general = [
            r.rax, r.rbx, r.rcx, r.rdx, r.rsi, r.rdi, r.rbp, r.rsp, r.r8, r.r9, r.r10, r.r11,
            r.r12, r.r13, r.r14, r.r15, r.rip,
        ];
        let mut bytes = general.map(u64::to_le_bytes).concat();
        bytes.extend(
            [r.eflags, r.cs, r.ss, r.ds, r.es, r.fs, r.gs]
                .map(|value| (value as u32).to_le_bytes())
                .concat(),
        );
        for register in vectors[X87_STACK..XMM.start].chunks(16) {
            bytes.extend(&register[..10]);
        }
        for field in X87_CONTROL {
            bytes.extend(vectors[field].iter().chain(&[0; 4]).take(4));
        }
        bytes.extend(vectors[XMM].iter().chain(&vectors[MXCSR]));
        bytes.extend([r.orig_rax, r.fs_base, r.gs_base].map(u64::to_le_bytes).concat());
        Registers { instruction: r.rip, bytes }
    }
}

impl gdbstub::arch::Registers for Registers {
    type ProgramCounter = u64;

    fn pc(&self) -> u64 {
        self.instruction
    }

    fn gdb_serialize(&self, write_byte: impl FnMut(Option<u8>)) {
        self.bytes.iter().copied().map(Some).for_each(write_byte);
    }

    /// The write that follows is refused. An error here would end the session instead.
    fn gdb_deserialize(&mut self, _: &[u8]) -> Result<(), ()> {
        Ok(())
    }
}
