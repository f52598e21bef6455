//! Reads the unwind tables and the line tables of an ELF file.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use addr2line::gimli::{
    self, BaseAddresses, CfaRule, CieOrFde, EhFrame, EhFrameHdr, EndianSlice, LittleEndian,
    RegisterRule, UnwindContext, UnwindSection as _, X86_64,
};
use object::read::elf::ElfFile64;
use object::{CompressionFormat, Object as _, ObjectSection as _, ObjectSegment as _, ReadCache};

/// The largest section that is read, in bytes. A file with more debug information gets no line numbers.
const SECTION_BYTES_MAX: u64 = 512 << 20;

type Elf = ElfFile64<'static, object::LittleEndian, &'static ReadCache<File>>;
type Bytes = EndianSlice<'static, LittleEndian>;

/// How to find the caller of a frame.
pub(super) struct Rule {
    /// Whether the caller's stack pointer is relative to `rbp` rather than `rsp`.
    pub(super) uses_frame_pointer: bool,
    pub(super) offset: i64,
    /// Where the caller's `rbp` is saved, relative to its stack pointer.
    pub(super) saved_frame_pointer: Option<i64>,
    pub(super) is_outermost: bool,
}

/// A function at an address, which may have been inlined.
pub(super) struct Source {
    pub(super) function: Option<String>,
    /// The file and the line.
    pub(super) line: Option<String>,
}

pub(super) struct ObjectFile {
    elf: Elf,
    lines: OnceCell<Option<addr2line::Context<Bytes>>>,
}

/// The files that have been opened. Their contents are leaked, because a run's process ends soon after it looks.
#[derive(Default)]
pub(super) struct ObjectFiles(BTreeMap<PathBuf, Option<Rc<ObjectFile>>>);

impl ObjectFiles {
    pub(super) fn get(&mut self, path: &Path) -> Option<Rc<ObjectFile>> {
        self.0.entry(path.to_owned()).or_insert_with(|| ObjectFile::open(path).map(Rc::new)).clone()
    }
}

impl ObjectFile {
    pub(super) fn open(path: &Path) -> Option<ObjectFile> {
        let cache = &*Box::leak(Box::new(ReadCache::new(File::open(path).ok()?)));
        Some(ObjectFile { elf: Elf::parse(cache).ok()?, lines: OnceCell::new() })
    }

    /// Opens the debug information that a distribution has installed for a stripped file.
    fn separate_debug_file(&self) -> Option<ObjectFile> {
        let (first, rest) = self.elf.build_id().ok()??.split_first()?;
        let name = rest.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat();
        ObjectFile::open(format!("/usr/lib/debug/.build-id/{first:02x}/{name}.debug").as_ref())
    }

    /// Returns the address that the file gives to the byte at `offset`.
    fn address_of(&self, offset: u64) -> Option<u64> {
        self.elf.segments().find_map(|segment| {
            let (start, size) = segment.file_range();
            offset
                .checked_sub(start)
                .filter(|within| *within < size)?
                .checked_add(segment.address())
        })
    }

    /// Returns the address and the contents of a section.
    fn section(&self, name: &str) -> Option<(u64, &'static [u8])> {
        let section = self.elf.section_by_name(name)?;
        if section.compressed_file_range().ok()?.uncompressed_size > SECTION_BYTES_MAX {
            return None;
        }
        let stored = section.compressed_data().ok()?;
        let bytes = match stored.format {
            CompressionFormat::None => stored.data,
            CompressionFormat::Zlib => {
                let limit = stored.uncompressed_size as usize;
                miniz_oxide::inflate::decompress_to_vec_zlib_with_limit(stored.data, limit)
                    .ok()?
                    .leak()
            }
            _ => return None,
        };
        Some((section.address(), bytes))
    }

    /// Returns the rule of `.eh_frame` for the instruction at `offset`, if it has one that needs no other register.
    pub(super) fn rule(&self, offset: u64) -> Option<Rule> {
        let (index_address, index) = self.section(".eh_frame_hdr")?;
        let (frames_address, frames) = self.section(".eh_frame")?;
        let bases =
            BaseAddresses::default().set_eh_frame_hdr(index_address).set_eh_frame(frames_address);
        let index = EhFrameHdr::new(index, LittleEndian).parse(&bases, 8).ok()?;
        let frames = EhFrame::new(frames, LittleEndian);
        let mut context = UnwindContext::new();
        let address = self.address_of(offset)?;
        let row = index
            .table()?
            .unwind_info_for_address(
                &frames,
                &bases,
                &mut context,
                address,
                EhFrame::cie_from_offset,
            )
            .ok()?;
        let &CfaRule::RegisterAndOffset { register: base @ (X86_64::RSP | X86_64::RBP), offset } =
            row.cfa()
        else {
            return None;
        };
        let saved = |register| match row.register(register) {
            Some(RegisterRule::Offset(offset)) => Some(offset),
            _ => None,
        };
        Some(Rule {
            uses_frame_pointer: base == X86_64::RBP,
            offset,
            saved_frame_pointer: saved(X86_64::RBP),
            is_outermost: saved(X86_64::RA).is_none(),
        })
    }

    /// Returns where the functions of `.eh_frame` are in the file. A stripped file still has that.
    pub(super) fn unwound_functions(&self) -> Vec<Range<u64>> {
        let Some((address, frames)) = self.section(".eh_frame") else { return Vec::new() };
        let (bases, frames) =
            (BaseAddresses::default().set_eh_frame(address), EhFrame::new(frames, LittleEndian));
        let segments: Vec<_> =
            self.elf.segments().map(|it| (it.address(), it.file_range())).collect();
        let offsets = |entry| {
            let CieOrFde::Fde(partial) = entry else { return None };
            let entry = partial.parse(EhFrame::cie_from_offset).ok()?;
            let start = segments.iter().find_map(|(address, (start, size))| {
                entry
                    .initial_address()
                    .checked_sub(*address)
                    .filter(|within| within < size)?
                    .checked_add(*start)
            })?;
            // The entry of a signal's trampoline begins before its code, which unwinders also read.
            Some(start..start.checked_add(entry.len())?).filter(|_| !entry.is_signal_trampoline())
        };
        let mut entries = frames.entries(&bases);
        std::iter::from_fn(|| entries.next().ok()?).filter_map(offsets).collect()
    }

    /// Returns the offset, the source file and the line of each row that the line tables have for one function.
    pub(super) fn lines_of(
        &self,
        offsets: &Range<u64>,
    ) -> Option<impl Iterator<Item = (u64, &str, u32)>> {
        let (tables, first) = (self.line_tables()?, self.address_of(offsets.start)?);
        let rows = tables.find_location_range(first, first + (offsets.end - offsets.start)).ok()?;
        let start = offsets.start;
        Some(rows.filter_map(move |(address, _, at)| {
            Some((start + address.saturating_sub(first), at.file?, at.line?))
        }))
    }

    fn line_tables(&self) -> Option<&addr2line::Context<Bytes>> {
        let parse = || {
            let separate = self.separate_debug_file();
            let load = |id: gimli::SectionId| {
                let section = separate.as_ref().unwrap_or(self).section(id.name());
                Ok::<_, gimli::Error>(Bytes::new(
                    section.map_or(&[], |(_, bytes)| bytes),
                    LittleEndian,
                ))
            };
            addr2line::Context::from_dwarf(gimli::Dwarf::load(load).ok()?).ok()
        };
        self.lines.get_or_init(parse).as_ref()
    }

    /// Returns the functions at `offset`, innermost first. It is empty without debug information.
    pub(super) fn sources(&self, offset: u64) -> Vec<Source> {
        let frames = self.address_of(offset).zip(self.line_tables());
        let frames =
            frames.and_then(|(address, tables)| tables.find_frames(address).skip_all_loads().ok());
        let Some(mut frames) = frames else { return Vec::new() };
        let describe = |frame: addr2line::Frame<'_, Bytes>| Source {
            function: frame
                .function
                .and_then(|function| Some(function.demangle().ok()?.into_owned())),
            line: frame.location.and_then(|at| Some(format!("{}:{}", at.file?, at.line?))),
        };
        std::iter::from_fn(|| frames.next().ok()?).map(describe).collect()
    }
}
