//! Finds the program that `exec` starts. The backend loads it.

use std::fs::File;
use std::sync::Arc;

use super::mount::Node;
use super::path::Place;
use crate::kernel::guest::Contents;
use crate::kernel::{Outcome, Sys, errno};
use crate::raw::{Arg, Call};

/// How much of a script's first line counts, in bytes, as on Linux.
const HEAD_BYTES: u64 = 256;
/// Maximum length of a chain of interpreters, as on Linux.
const INTERPRETERS_MAX: usize = 5;
/// Maximum size of an argument, and of the arguments or the environment together, in bytes.
const ARGUMENT_MAX: usize = 128 << 10;
const LIST_MAX: usize = 768 << 10;

/// An ELF program, and what it starts with.
pub struct Executable {
    /// A real file with its contents.
    pub file: Arc<File>,
    /// The same for its dynamic loader, if the root has its own.
    pub loader: Option<Arc<File>>,
    /// Its simulated path, without links.
    pub path: String,
    pub args: Vec<Vec<u8>>,
    /// Each is `NAME=value`.
    pub env: Vec<Vec<u8>>,
}

/// Reads an array of strings that ends with a null pointer.
fn strings(array: Arg) -> Outcome<Vec<Vec<u8>>> {
    let (mut all, mut bytes) = (Vec::new(), 0);
    if array == Arg::NULL {
        return Ok(all);
    }
    loop {
        let pointer = array.at::<Arg>(all.len()).read::<Arg>()?;
        if pointer == Arg::NULL {
            return Ok(all);
        }
        let text = pointer.string_within(ARGUMENT_MAX)?;
        bytes += text.len() + 1 + size_of::<Arg>();
        if text.len() >= ARGUMENT_MAX || bytes > LIST_MAX {
            return errno(libc::E2BIG);
        }
        all.push(text);
    }
}

/// Returns the interpreter on a script's first line, and its one argument if it has that.
fn interpreter(head: &[u8]) -> Option<Vec<Vec<u8>>> {
    let line = head.strip_prefix(b"#!")?.split(|byte| matches!(byte, b'\n' | 0)).next()?;
    let is_blank = |byte: &u8| matches!(byte, b' ' | b'\t');
    let trimmed = |text: &[u8]| {
        let start = text.iter().position(|it| !is_blank(it))?;
        Some(text[start..=text.iter().rposition(|it| !is_blank(it))?].to_vec())
    };
    Some(trimmed(line)?.splitn(2, is_blank).filter_map(trimmed).collect())
}

/// Returns the path of the dynamic loader that a 64-bit ELF program names.
fn loader_path(program: &Contents) -> Option<Vec<u8>> {
    const HEADER_BYTES: u64 = 56;
    let word = |at: u64| Some(u64::from_le_bytes(*program.read(at, 8).ok()?.first_chunk()?));
    let start = word(32)?;
    let count = word(56)? & 0xffff;
    let mut headers = (0..count).map(|index| start.saturating_add(index * HEADER_BYTES));
    let header =
        headers.find(|header| word(*header).is_some_and(|kind| kind as u32 == libc::PT_INTERP))?;
    let path = program.read(word(header + 8)?, libc::PATH_MAX as u64).ok()?;
    path.split(|byte| *byte == 0).next().map(<[u8]>::to_vec)
}

impl Sys<'_> {
    /// Finds the program of an `execve` or `execveat`.
    pub fn executable_of(
        &mut self,
        Call { number, args: [a, b, c, d, e, _] }: Call,
    ) -> Outcome<Executable> {
        let (at, lists, flags) = match number {
            libc::SYS_execve => ((libc::AT_FDCWD, a), [b, c], 0),
            _ => ((a.int(), b), [c, d], e.int()),
        };
        let (place, path) = (self.find(at, flags)?, at.1.string()?);
        let path = match (at.0, &path[..]) {
            (libc::AT_FDCWD, _) | (_, [b'/', ..]) => path,
            (fd, []) => format!("/dev/fd/{fd}").into(),
            (fd, _) => [format!("/dev/fd/{fd}/").into(), path].concat(),
        };
        self.follow_interpreters(place, path, [strings(lists[0])?, strings(lists[1])?])
    }

    /// Finds the program at a path. It never waits.
    pub fn executable_at(
        &mut self,
        path: &str,
        args_and_env: [Vec<Vec<u8>>; 2],
    ) -> Outcome<Executable> {
        let place = self.resolve_text(libc::AT_FDCWD, path.as_bytes(), &|_| true)?.existing()?;
        self.follow_interpreters(place, path.into(), args_and_env)
    }

    fn follow_interpreters(
        &mut self,
        mut place: Place,
        mut path: Vec<u8>,
        [mut args, env]: [Vec<Vec<u8>>; 2],
    ) -> Outcome<Executable> {
        if args.is_empty() {
            args.push(Vec::new());
        }
        for _ in 0..=INTERPRETERS_MAX {
            let contents = self.program_contents(&place)?;
            let head = contents.read(0, HEAD_BYTES)?;
            if head.starts_with(b"\x7fELF") {
                let path = self.absolute(&place).unwrap_or(path);
                let loader = self.own_loader(&contents)?;
                let (file, path) =
                    (self.real_copy(contents)?, String::from_utf8_lossy(&path).into());
                return Ok(Executable { file, loader, path, args, env });
            }
            let Some(words) = interpreter(&head) else { return errno(libc::ENOEXEC) };
            args[0] = std::mem::replace(&mut path, words[0].clone());
            args.splice(..0, words);
            place = self.resolve_text(libc::AT_FDCWD, &path, &|_| true)?.existing()?;
        }
        errno(libc::ELOOP)
    }

    fn own_loader(&mut self, program: &Contents) -> Outcome<Option<Arc<File>>> {
        let has_own = self.overlay().is_some_and(|overlay| overlay.has_own_loader);
        let Some(path) = has_own.then(|| loader_path(program)).flatten() else { return Ok(None) };
        let place = self.resolve_text(libc::AT_FDCWD, &path, &|_| true)?.existing()?;
        let contents = self.program_contents(&place)?;
        self.real_copy(contents).map(Some)
    }

    fn program_contents(&mut self, place: &Place) -> Outcome<Contents> {
        let metadata = self.stat(place)?;
        match place {
            _ if metadata.kind != libc::S_IFREG || metadata.access.mode & 0o111 == 0 => {
                errno(libc::EACCES)
            }
            Place::Outside(path) => self.guest.read(path),
            &Place::Inside(Node { mount, file }) => {
                Ok(Contents::Bytes(self.volume(mount, |volume, caller| {
                    volume.collect_stores(caller.now_ns, file, 0..metadata.len);
                    volume.read(caller, file, 0, metadata.len as usize).result
                })?))
            }
            Place::Anonymous(_) => errno(libc::EACCES),
        }
    }
}
