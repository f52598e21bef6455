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
}

impl Function {
    /// Returns the name as it was requested.
    pub fn name(&self) -> &str {
        &self.name
    }
}

pub(crate) struct Breakpoints {
    names: BTreeMap<u64, BTreeSet<String>>,
    on_hit: Box<dyn FnMut(&str)>,
}

impl Breakpoints {
    pub(crate) fn set(
        guest: &mut Guest,
        functions: &[Function],
        on_hit: Box<dyn FnMut(&str)>,
    ) -> io::Result<Breakpoints> {
        let mut names = BTreeMap::<_, BTreeSet<_>>::new();
        for Function { name, offset, code } in functions {
            let (address, mut actual) = (guest.entry().wrapping_add(*offset), vec![0; code.len()]);
            if guest.read(address, &mut actual).is_err() || actual != *code {
                return Err(io::Error::other(format!("{name:?} is from a different executable")));
            }
            names.entry(address).or_default().insert(name.clone());
        }
        for address in names.keys() {
            guest.set_breakpoint(*address).map_err(io::Error::other)?;
        }
        Ok(Breakpoints { names, on_hit })
    }

    pub(crate) fn report(&mut self, address: u64) {
        for name in self.names.get(&address).into_iter().flatten() {
            (self.on_hit)(name);
        }
    }
}
