//! Writes a process as an ELF core file, in the format of Linux on x86-64.
//!
//! It holds the memory that the process has written to, and the first page of each file, by which a debugger checks
//! that it has the right one. The rest is read from the files themselves.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use mettle_exec::{ProcessView, ThreadView};
use mettle_ptrace::{Mapping, Snapshot, ThreadState};

use super::{libraries, shell_word};

/// The most memory in a core file, in bytes. The stacks come first, and then the smallest parts.
const MEMORY_BYTES_MAX: u64 = 256 << 20;
/// The most parts of memory. An ELF header can count 65,535.
const SEGMENTS_MAX: usize = 60_000;
const PAGE: u64 = 4096;
/// Memory is included or left out in blocks of this many bytes.
const BLOCK: u64 = 16 * PAGE;
/// How many blocks are examined at once, and how many bytes of one mapping at most.
const BATCH: u64 = 1024;
const MAPPING_BYTES_MAX: u64 = 64 << 30;

const ELF_HEADER_BYTES: u16 = 64;
const SEGMENT_HEADER_BYTES: u16 = 56;
const NT_FILE: i32 = 0x4649_4c45;

struct Segment {
    range: Range<u64>,
    flags: u32,
    /// Empty for memory that was never used.
    bytes: Vec<u8>,
}

/// A copy of a process, which outlives it.
pub(super) struct Core {
    notes: Vec<u8>,
    segments: Vec<Segment>,
    omitted_bytes: u64,
    executable: Option<PathBuf>,
    library_directories: BTreeSet<PathBuf>,
    /// Whether it has libraries, and none of them is the real machine's.
    is_of_image: bool,
}

fn words(words: impl IntoIterator<Item = u64>) -> Vec<u8> {
    words.into_iter().flat_map(u64::to_le_bytes).collect()
}

fn note(kind: i32, contents: &[u8]) -> Vec<u8> {
    let header = [5, contents.len() as i32, kind].map(i32::to_le_bytes);
    let mut note = [header.as_flattened(), b"CORE\0\0\0\0", contents].concat();
    note.resize(note.len().next_multiple_of(4), 0);
    note
}

/// Returns an `elf_prstatus`, and the floating-point registers.
fn thread_notes(thread: &ThreadView, state: &ThreadState, signal: i32) -> Vec<u8> {
    let r = &state.registers;
    let mut status = vec![0; 112];
    status[..4].copy_from_slice(&signal.to_le_bytes());
    status[12] = signal as u8;
    status[32..36].copy_from_slice(&(thread.tid as u32).to_le_bytes());
    status.extend(words([
        r.r15, r.r14, r.r13, r.r12, r.rbp, r.rbx, r.r11, r.r10, r.r9, r.r8, r.rax, r.rcx, r.rdx,
        r.rsi, r.rdi, r.orig_rax, r.rip, r.cs, r.eflags, r.rsp, r.ss, r.fs_base, r.gs_base, r.ds,
        r.es, r.fs, r.gs,
    ]));
    let has_floating_point = 1;
    status.extend(words([has_floating_point]));
    [note(libc::NT_PRSTATUS, &status), note(libc::NT_FPREGSET, &state.vectors)].concat()
}

/// Returns an `elf_prpsinfo`.
fn process_note(view: &ProcessView) -> Vec<u8> {
    let mut info = vec![0; 136];
    info[24..28].copy_from_slice(&(view.pid as u32).to_le_bytes());
    for (field, text) in [(40..55, &view.name), (56..135, &view.command_line)] {
        info[field].iter_mut().zip(text.bytes()).for_each(|(place, byte)| *place = byte);
    }
    note(libc::NT_PRPSINFO, &info)
}

fn files_note(mappings: &[Mapping]) -> Vec<u8> {
    let files: Vec<&Mapping> =
        mappings.iter().filter(|mapping| mapping.real_file().is_some()).collect();
    let ranges =
        files.iter().flat_map(|file| [file.range.start, file.range.end, file.offset / PAGE]);
    let mut contents = words([files.len() as u64, PAGE].into_iter().chain(ranges));
    contents.extend(files.iter().flat_map(|file| file.name.bytes().chain([0])));
    note(NT_FILE, &contents)
}

/// Splits a mapping into the parts that must be copied (`true`), and those that need not be.
fn parts(mapping: &Mapping, page_map: &File) -> io::Result<Vec<(Range<u64>, bool)>> {
    const PRESENT_OR_SWAPPED: u8 = 0xc0;
    const FROM_FILE: u8 = 0x20;
    let has_file = mapping.real_file().is_some();
    // The contents of a simulated file, or of shared memory, exist nowhere else.
    let is_all_needed = !has_file && mapping.name.starts_with('/');
    let is_written =
        |entry: &[u8; 8]| entry[7] & PRESENT_OR_SWAPPED != 0 && entry[7] & FROM_FILE == 0;
    let end = mapping.range.end.min(mapping.range.start + MAPPING_BYTES_MAX);
    let mut parts: Vec<(Range<u64>, bool)> = Vec::new();
    let mut at = mapping.range.start;
    while at < end {
        let mut entries = vec![[0; 8]; ((BATCH * BLOCK).min(end - at) / PAGE) as usize];
        page_map.read_exact_at(entries.as_flattened_mut(), at / PAGE * 8)?;
        for block in entries.chunks((BLOCK / PAGE) as usize) {
            let is_header = has_file && mapping.offset == 0 && at == mapping.range.start;
            let is_needed = is_all_needed || is_header || block.iter().any(is_written);
            let next = at + block.len() as u64 * PAGE;
            match parts.last_mut() {
                Some((range, last)) if *last == is_needed => range.end = next,
                _ => parts.push((at..next, is_needed)),
            }
            at = next;
        }
    }
    parts.retain(|(_, is_needed)| *is_needed || !has_file);
    Ok(parts)
}

/// Returns the segments in the order of their addresses, and how many bytes the limits have left out.
fn copy_memory(snapshot: &Snapshot, mappings: &[Mapping]) -> io::Result<(Vec<Segment>, u64)> {
    let page_map = File::open(snapshot.proc_path("pagemap"))?;
    let mut wanted = Vec::new();
    // The last mapping, vsyscall, is outside the page map.
    for mapping in
        mappings.iter().filter(|mapping| mapping.is_readable && mapping.range.end < 1 << 47)
    {
        let flags = 4 | u32::from(mapping.is_writable) << 1 | u32::from(mapping.is_executable);
        wanted.extend(
            parts(mapping, &page_map)?
                .into_iter()
                .map(|(range, is_needed)| (range, is_needed, flags)),
        );
    }
    let has_stack = |range: &Range<u64>| {
        snapshot.threads.values().any(|thread| range.contains(&thread.registers.rsp))
    };
    wanted.sort_by_cached_key(|(range, is_needed, _)| {
        (!is_needed, !has_stack(range), range.end - range.start)
    });
    let mut segments = Vec::new();
    let mut room = MEMORY_BYTES_MAX;
    let mut omitted_bytes = 0;
    for (mut range, is_needed, flags) in wanted {
        let len = if is_needed { range.end - range.start } else { 0 };
        let mut bytes =
            vec![0; if segments.len() < SEGMENTS_MAX { len.min(room) as usize } else { 0 }];
        omitted_bytes += len - bytes.len() as u64;
        let read = snapshot.read(range.start, &mut bytes);
        bytes.truncate(read);
        room -= read as u64;
        if is_needed {
            range.end = range.start + read as u64;
        }
        if !range.is_empty() && segments.len() < SEGMENTS_MAX {
            segments.push(Segment { range, flags, bytes });
        }
    }
    segments.sort_by_key(|segment| segment.range.start);
    Ok((segments, omitted_bytes))
}

impl Core {
    /// Copies a process. `signal` is the one that ends it, or 0.
    pub(super) fn capture(
        view: &ProcessView,
        snapshot: &Snapshot,
        signal: i32,
    ) -> io::Result<Core> {
        let mappings = snapshot.mappings()?;
        let auxiliary = snapshot.auxiliary_vector.iter().flatten().copied().chain([0, 0]);
        let mut notes =
            [process_note(view), note(libc::NT_AUXV, &words(auxiliary)), files_note(&mappings)]
                .concat();
        // A debugger selects the first thread.
        let (latest, others): (Vec<_>, Vec<_>) =
            view.threads.iter().partition(|thread| thread.is_latest);
        for thread in latest.into_iter().chain(others) {
            notes.extend(thread_notes(thread, &snapshot.threads[&thread.id], signal));
        }
        let (segments, omitted_bytes) = copy_memory(snapshot, &mappings)?;
        let (_, libraries) = libraries::loaded(snapshot)?;
        let directories = libraries.iter().filter_map(|library| Path::new(&library.path).parent());
        let is_installed = |path: &Path| path.starts_with("/usr/lib");
        Ok(Core {
            is_of_image: directories.clone().next().is_some()
                && !directories.clone().any(is_installed),
            notes,
            segments,
            omitted_bytes,
            executable: Some(libraries::executable(snapshot))
                .filter(|path| !path.starts_with("/proc")),
            library_directories: directories
                .filter(|path| !is_installed(path))
                .map(Path::to_owned)
                .collect(),
        })
    }

    fn write(&self, file: &mut impl Write) -> io::Result<()> {
        let count = 1 + self.segments.len() as u16;
        file.write_all(b"\x7fELF\x02\x01\x01\0\0\0\0\0\0\0\0\0")?;
        file.write_all([libc::ET_CORE, libc::EM_X86_64].map(u16::to_le_bytes).as_flattened())?;
        file.write_all(&libc::EV_CURRENT.to_le_bytes())?;
        file.write_all(&words([0, ELF_HEADER_BYTES.into(), 0]))?;
        let sizes = [0, 0, ELF_HEADER_BYTES, SEGMENT_HEADER_BYTES, count, 0, 0, 0];
        file.write_all(sizes.map(u16::to_le_bytes).as_flattened())?;

        let notes_start =
            u64::from(ELF_HEADER_BYTES) + u64::from(count) * u64::from(SEGMENT_HEADER_BYTES);
        let notes_len = self.notes.len() as u64;
        file.write_all(&words([libc::PT_NOTE.into(), notes_start, 0, 0, notes_len, 0, 4]))?;
        let memory_start = (notes_start + notes_len).next_multiple_of(PAGE);
        let mut offset = memory_start;
        for Segment { range, flags, bytes } in &self.segments {
            let kind = u64::from(libc::PT_LOAD) | u64::from(*flags) << 32;
            let len = bytes.len() as u64;
            file.write_all(&words([
                kind,
                offset,
                range.start,
                0,
                len,
                range.end - range.start,
                PAGE,
            ]))?;
            offset += len;
        }
        file.write_all(&self.notes)?;
        file.write_all(&vec![0; (memory_start - notes_start - notes_len) as usize])?;
        self.segments.iter().try_for_each(|segment| file.write_all(&segment.bytes))?;
        file.flush()
    }

    /// Writes the file at `path`, and returns the lines that tell how to open it.
    pub(super) fn save(&self, path: &Path) -> io::Result<Vec<String>> {
        self.write(&mut BufWriter::new(File::create(path)?))?;
        let mut command = vec!["gdb".to_owned()];
        if self.is_of_image {
            // gdb would find the real machine's libraries at the simulated paths, and look no further.
            command.extend(["-iex".to_owned(), "set sysroot /nonexistent".to_owned()]);
        }
        if !self.library_directories.is_empty() {
            let directories = std::env::join_paths(&self.library_directories).unwrap_or_default();
            command.extend([
                "-iex".to_owned(),
                format!("set solib-search-path {}", directories.display()),
            ]);
        }
        command.push(
            self.executable.as_ref().map_or("--core".to_owned(), |path| path.display().to_string()),
        );
        command.push(path.display().to_string());
        let words: Vec<String> = command.iter().map(|word| shell_word(word)).collect();
        let mut lines = vec![format!("open the core file with: {}", words.join(" "))];
        if self.omitted_bytes > 0 {
            let [omitted, limit] =
                [self.omitted_bytes, MEMORY_BYTES_MAX].map(|bytes| bytes.div_ceil(1 << 20));
            lines.push(format!(
                "it lacks {omitted} MiB of memory, because a core file holds at most {limit} MiB"
            ));
        }
        Ok(lines)
    }
}
