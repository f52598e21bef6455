//! Maps a program into a process that Linux has started with only its dynamic loader. Linux itself would take the
//! loader from the real root.

use std::fs::File;
use std::ops::Range;
use std::os::fd::AsFd as _;
use std::os::unix::fs::FileExt as _;

use super::Guest;
use crate::error::Result;
use crate::raw::PAGE;
use crate::tracee::succeeded;

/// The address of a position-independent program. Linux may put the loader's heap at its own usual one.
const BASE: u64 = 0x5000_0000_0000;
/// No segment may end beyond this offset.
const SIZE_MAX: u64 = 1 << 36;
const HEADER_BYTES: usize = 56;
const SECTION_HEADER_BYTES: usize = 64;
const SHF_EXECINSTR: u64 = 4;

struct Segment {
    kind: u32,
    flags: u32,
    offset: u64,
    address: u64,
    file_bytes: u64,
    memory_bytes: u64,
}

/// The headers of an ELF program.
pub(super) struct Layout {
    base: u64,
    entry: u64,
    headers_offset: u64,
    segments: Vec<Segment>,
}

fn word(bytes: &[u8], at: usize) -> u64 {
    bytes[at..].first_chunk().map_or(0, |word| u64::from_le_bytes(*word))
}

/// Returns where an ELF file has instructions, if it lists its sections.
pub(super) fn code_sections(file: &File) -> Option<Vec<Range<u64>>> {
    let mut header = [0; 64];
    file.read_exact_at(&mut header, 0).ok().filter(|()| header.starts_with(b"\x7fELF"))?;
    let count = u16::from_le_bytes([header[60], header[61]]);
    let mut sections = vec![0; usize::from(count) * SECTION_HEADER_BYTES];
    file.read_exact_at(&mut sections, word(&header, 40)).ok().filter(|()| count > 0)?;
    let code = sections.chunks(SECTION_HEADER_BYTES).filter(|it| word(it, 8) & SHF_EXECINSTR != 0);
    Some(code.map(|it| word(it, 24)..word(it, 24).saturating_add(word(it, 32))).collect())
}

impl Layout {
    /// Returns `None` unless the file is an intact program for x86-64.
    pub(super) fn read(file: &File) -> Option<Layout> {
        let mut header = [0; 64];
        file.read_exact_at(&mut header, 0).ok()?;
        let [kind, machine, count] = [16, 18, 56].map(|at| word(&header, at) as u16);
        let headers_offset = word(&header, 32);
        let mut headers = vec![0; usize::from(count) * HEADER_BYTES];
        file.read_exact_at(&mut headers, headers_offset).ok()?;
        let segments = headers.chunks(HEADER_BYTES).map(|header| Segment {
            kind: word(header, 0) as u32,
            flags: word(header, 4) as u32,
            offset: word(header, 8),
            address: word(header, 16),
            file_bytes: word(header, 32),
            memory_bytes: word(header, 40),
        });
        let segments: Vec<Segment> = segments.collect();
        let len = file.metadata().ok()?.len();
        let is_valid = |segment: &Segment| {
            segment.address.saturating_add(segment.memory_bytes) < SIZE_MAX
                && segment.file_bytes <= segment.memory_bytes
                && segment.offset.saturating_add(segment.file_bytes) <= len
                && segment.offset % PAGE == segment.address % PAGE
        };
        let layout = Layout {
            base: if kind == libc::ET_DYN { BASE } else { 0 },
            entry: word(&header, 24).min(SIZE_MAX),
            headers_offset,
            segments,
        };
        (machine == libc::EM_X86_64 && layout.loaded().all(is_valid)).then_some(layout)
    }

    fn loaded(&self) -> impl Iterator<Item = &Segment> {
        self.segments.iter().filter(|segment| segment.kind == libc::PT_LOAD)
    }

    /// Returns the entries of the auxiliary vector that describe the program.
    pub(super) fn auxiliary_entries(&self) -> [[u64; 2]; 3] {
        let headers = self.loaded().find_map(|segment| {
            let within = self.headers_offset.checked_sub(segment.offset)?;
            (within < segment.file_bytes).then_some(segment.address + within)
        });
        [
            [libc::AT_PHDR, self.base + headers.unwrap_or(0)],
            [libc::AT_PHNUM, self.segments.len() as u64],
            [libc::AT_ENTRY, self.base + self.entry],
        ]
    }
}

impl Guest {
    pub(super) fn map_program(&mut self, file: &File, layout: &Layout) -> Result<()> {
        let fixed = (libc::MAP_PRIVATE | libc::MAP_FIXED) as u64;
        for segment in layout.loaded() {
            let flags = [
                (libc::PF_R, libc::PROT_READ),
                (libc::PF_W, libc::PROT_WRITE),
                (libc::PF_X, libc::PROT_EXEC),
            ];
            let access = flags
                .iter()
                .filter(|(flag, _)| segment.flags & flag != 0)
                .map(|(_, access)| *access as u64)
                .sum();
            let start = layout.base + segment.address;
            let first_page = start / PAGE * PAGE;
            let file_end = start + segment.file_bytes;
            let mut zeros = first_page;
            if segment.file_bytes > 0 {
                let args = [
                    first_page,
                    file_end - first_page,
                    access,
                    fixed,
                    0,
                    segment.offset / PAGE * PAGE,
                ];
                succeeded("map its program", self.map_file(file.as_fd(), false, args)?)?;
                zeros = file_end.next_multiple_of(PAGE);
            }
            if segment.file_bytes > 0
                && segment.file_bytes < segment.memory_bytes
                && segment.flags & libc::PF_W != 0
            {
                self.write(file_end, &vec![0; (zeros - file_end) as usize])?;
            }
            if let Some(len @ 1..) = (start + segment.memory_bytes).checked_sub(zeros) {
                let args = [zeros, len, access, fixed | libc::MAP_ANONYMOUS as u64, u64::MAX];
                self.tracee.require("map its program", libc::SYS_mmap, &args)?;
            }
        }
        Ok(())
    }
}
