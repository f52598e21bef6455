//! Breakpoints at the functions of a program.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use mettle_ptrace::Guest;

/// A function of one executable, from `find_functions`.
#[derive(Clone, Debug)]
pub struct Function {
    pub(crate) name: String,
    /// Its wrapping distance from the entry point, which is the same wherever the program is loaded.
    pub(crate) offset: u64,
    /// The first bytes there, to detect a different executable.
    pub(crate) code: Vec<u8>,
    /// `None` unless it is a function of Go.
    pub(crate) prologue: Option<Prologue>,
}

/// The code of a Go function before its breakpoint. It checks whether the goroutine must yield, and may run again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Prologue {
    pub(crate) code_bytes: u64,
    pub(crate) stack_bytes: u64,
    /// Whether `r14` points to the goroutine, as it does since Go 1.17. Otherwise the last thread-local word does.
    pub(crate) has_register: bool,
}

impl Function {
    /// Returns the name as it was requested.
    pub fn name(&self) -> &str {
        &self.name
    }
}

pub(crate) struct Breakpoints {
    names: BTreeMap<u64, BTreeSet<String>>,
    prologues: BTreeMap<u64, Prologue>,
    on_hit: Box<dyn FnMut(&str)>,
}

impl Breakpoints {
    pub(crate) fn set(
        guest: &mut Guest,
        functions: &[Function],
        on_hit: Box<dyn FnMut(&str)>,
    ) -> io::Result<Breakpoints> {
        let mut names = BTreeMap::<_, BTreeSet<_>>::new();
        let mut prologues = BTreeMap::new();
        for Function { name, offset, code, prologue } in functions {
            let (address, mut actual) = (guest.entry().wrapping_add(*offset), vec![0; code.len()]);
            if guest.read(address, &mut actual).is_err() || actual != *code {
                return Err(io::Error::other(format!("{name:?} is from a different executable")));
            }
            names.entry(address).or_default().insert(name.clone());
            prologues.extend(prologue.map(|it| (address, it)));
        }
        for address in names.keys() {
            guest.set_breakpoint(*address).map_err(io::Error::other)?;
        }
        Ok(Breakpoints { names, prologues, on_hit })
    }

    pub(crate) fn prologue(&self, address: u64) -> Option<Prologue> {
        self.prologues.get(&address).copied()
    }

    pub(crate) fn report(&mut self, address: u64) {
        for name in self.names.get(&address).into_iter().flatten() {
            (self.on_hit)(name);
        }
    }
}
