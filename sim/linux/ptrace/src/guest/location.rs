//! Tells in which code a thread is.

use super::{Guest, ThreadId};
use crate::error::Result;
use crate::snapshot::Mapping;

/// The number of callers that are looked for, and the words of the stack in which.
const CALLERS: usize = 2;
const STACK_WORDS: usize = 64;

impl Guest {
    /// Returns the real file and the offset of a thread's next instruction, and of its probable callers. Generated code
    /// has no file, and its address as the offset.
    pub fn locate(&mut self, thread: ThreadId) -> Result<Vec<(String, u64)>> {
        let mut addresses = vec![self.registers(thread).rip];
        addresses.extend(self.callers(thread)?);
        let locate = |address| {
            Ok(self.code_mapping(address)?.map_or((String::new(), address), |mapping| {
                (mapping.name.clone(), address - mapping.range.start + mapping.offset)
            }))
        };
        addresses.into_iter().map(locate).collect()
    }

    /// Returns the first words of the stack that point to code. Most are return addresses, but one may be stale.
    pub(super) fn callers(&mut self, thread: ThreadId) -> Result<Vec<u64>> {
        let mut words = [[0; 8]; STACK_WORDS];
        self.tracee.read_prefix(self.registers(thread).rsp, words.as_flattened_mut());
        let mut callers = Vec::new();
        for word in words.map(u64::from_le_bytes) {
            if callers.len() < CALLERS && self.is_file_code(word)? {
                callers.push(word);
            }
        }
        Ok(callers)
    }

    /// Forgets the mappings of code if a change of this range may add or remove one.
    pub(super) fn note_mapping(&mut self, address: u64, len: u64, access: u64) {
        let overlaps = |mapping: &Mapping| {
            address < mapping.range.end && mapping.range.start < address.saturating_add(len)
        };
        self.file_code
            .take_if(|code| access as i32 & libc::PROT_EXEC != 0 || code.iter().any(overlaps));
    }

    pub(super) fn is_file_code(&mut self, address: u64) -> Result<bool> {
        Ok(self.code_mapping(address)?.is_some())
    }

    fn code_mapping(&mut self, address: u64) -> Result<Option<&Mapping>> {
        let code = match &mut self.file_code {
            Some(code) => code,
            unread => {
                let mut mappings = self.tracee.mappings()?;
                mappings.retain(Mapping::is_file_code);
                unread.insert(mappings)
            }
        };
        let next = code.partition_point(|mapping| mapping.range.end <= address);
        Ok(code.get(next).filter(|mapping| mapping.range.contains(&address)))
    }
}
