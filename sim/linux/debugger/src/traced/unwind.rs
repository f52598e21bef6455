//! Walks the stack of a thread: by the tables for exceptions where there are any, and otherwise by frame pointers, which
//! Go and most generated code keep.

use std::path::PathBuf;

use mettle_ptrace::{Mapping, Snapshot, ThreadState};

use super::libraries;
use super::object_file::{ObjectFiles, Rule};

const FRAMES_MAX: usize = 64;
/// `mov rax, 15; syscall`, to which a signal handler returns.
const SIGNAL_RETURN: [u8; 9] = [0x48, 0xc7, 0xc0, 15, 0, 0, 0, 0x0f, 0x05];
/// The offset of the general registers in a `ucontext_t`.
const CONTEXT_REGISTERS: u64 = 40;

/// An instruction of a stack.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Place {
    /// A real file, and an offset in it.
    File(PathBuf, u64),
    /// An address in generated code.
    Memory(u64),
}

/// What is known of the registers in one frame.
#[derive(Clone, Copy)]
struct Registers {
    instruction: u64,
    stack_pointer: u64,
    frame_pointer: u64,
    /// Whether `instruction` is the next to execute, rather than a return address.
    is_innermost: bool,
}

pub(super) struct Unwinder<'a> {
    pub(super) snapshot: &'a Snapshot,
    pub(super) mappings: &'a [Mapping],
    pub(super) files: &'a mut ObjectFiles,
}

impl Unwinder<'_> {
    /// Returns the places of a thread, innermost first.
    pub(super) fn walk(&mut self, ThreadState { registers, .. }: &ThreadState) -> Vec<Place> {
        let mut next = Some(Registers {
            instruction: registers.rip,
            stack_pointer: registers.rsp,
            frame_pointer: registers.rbp,
            is_innermost: true,
        });
        let mut places = Vec::new();
        while let Some(frame) = next.filter(|_| places.len() < FRAMES_MAX) {
            // A return address may belong to the next line, or even to the next function.
            let place = self.locate(frame.instruction - u64::from(!frame.is_innermost));
            next = self.caller(frame, &place).filter(|caller| self.is_code(caller.instruction));
            places.push(place);
        }
        places
    }

    fn mapping(&self, address: u64) -> Option<&Mapping> {
        self.mappings.iter().find(|mapping| mapping.range.contains(&address))
    }

    fn is_code(&self, address: u64) -> bool {
        self.mapping(address).is_some_and(|mapping| mapping.is_executable)
    }

    fn locate(&self, address: u64) -> Place {
        match self.mapping(address).zip(libraries::file_at(self.snapshot, self.mappings, address)) {
            Some((mapping, path)) => {
                Place::File(path, address - mapping.range.start + mapping.offset)
            }
            None => Place::Memory(address),
        }
    }

    fn caller(&mut self, frame: Registers, place: &Place) -> Option<Registers> {
        let mut code = [0; SIGNAL_RETURN.len()];
        self.snapshot.read(frame.instruction, &mut code);
        if code == SIGNAL_RETURN {
            return self.interrupted(frame.stack_pointer);
        }
        let rule = match place {
            Place::File(path, offset) => self.files.get(path).and_then(|file| file.rule(*offset)),
            Place::Memory(_) => None,
        };
        let rule = rule.unwrap_or_else(|| self.guess(frame));
        let base = if rule.uses_frame_pointer { frame.frame_pointer } else { frame.stack_pointer };
        let stack_pointer = base.checked_add_signed(rule.offset).filter(|_| !rule.is_outermost)?;
        let saved = |offset| self.snapshot.read_word(stack_pointer.checked_add_signed(offset)?);
        let frame_pointer = rule.saved_frame_pointer.map_or(Some(frame.frame_pointer), saved)?;
        Some(Registers {
            instruction: saved(-8)?,
            stack_pointer,
            frame_pointer,
            is_innermost: false,
        })
    }

    /// A function that calls no other often has no frame, and then its return address is on top of the stack. The vDSO,
    /// which is shared memory, never has one.
    fn guess(&self, frame: Registers) -> Rule {
        let may_lack_frame = frame.is_innermost
            || self.mapping(frame.instruction).is_some_and(|mapping| mapping.is_shared);
        let top = self.snapshot.read_word(frame.stack_pointer);
        let has_frame = !may_lack_frame || !top.is_some_and(|address| self.is_code(address));
        Rule {
            uses_frame_pointer: has_frame,
            offset: if has_frame { 16 } else { 8 },
            saved_frame_pointer: has_frame.then_some(-16),
            is_outermost: false,
        }
    }

    /// Returns the frame that a signal has interrupted, from the handler's context.
    fn interrupted(&self, context: u64) -> Option<Registers> {
        let register = |index: i32| {
            self.snapshot.read_word(context.checked_add(CONTEXT_REGISTERS + 8 * index as u64)?)
        };
        Some(Registers {
            instruction: register(libc::REG_RIP)?,
            stack_pointer: register(libc::REG_RSP)?,
            frame_pointer: register(libc::REG_RBP)?,
            is_innermost: true,
        })
    }
}
