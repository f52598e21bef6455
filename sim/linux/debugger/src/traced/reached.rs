//! Collects the basic blocks that a run reaches in the programs of its nodes.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{Read as _, Seek as _, SeekFrom};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use mettle_ptrace::Blocks;

use super::blocks::{Division, id_of};
use crate::{CoverageRequest, FileHits};

/// The executables whose own code says little about the program that they run, without their versions.
const RUNTIMES: [&str; 12] = [
    "bash", "beam.smp", "busybox", "dash", "dotnet", "java", "node", "perl", "php", "python",
    "ruby", "sh",
];

static REQUEST: OnceLock<CoverageRequest> = OnceLock::new();

struct Watched {
    id: String,
    name: String,
    is_named: bool,
    blocks: Arc<Blocks>,
    /// How much of the sweep's list of reached blocks has been read.
    learned_bytes: u64,
}

/// Returns the wanted files that have been loaded. One that cannot be divided has `None`.
fn files() -> MutexGuard<'static, BTreeMap<PathBuf, Option<Watched>>> {
    static FILES: Mutex<BTreeMap<PathBuf, Option<Watched>>> = Mutex::new(BTreeMap::new());
    FILES.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Watches the programs that nodes start from now on.
pub fn begin_coverage(request: CoverageRequest) {
    REQUEST.get_or_init(|| request);
    mettle_exec::watch_blocks(find);
}

fn find(file: &File, started_as: Option<&OsStr>) -> Option<Arc<Blocks>> {
    let is_library = started_as.is_none();
    let request = REQUEST.get().filter(|it| !is_library || !it.names.is_empty())?;
    let path = fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd())).ok()?;
    // Debian's `redis-server` is a link to `redis-check-rdb`, and an isolated node starts as `/proc/self/exe`.
    let started_as = started_as.map(Path::new).filter(|it| !it.ends_with("exe"));
    let name = started_as.unwrap_or(&path).file_name()?.to_string_lossy().into_owned();
    let is_named = request.names.iter().any(|it| name.starts_with(it));
    let is_runtime =
        RUNTIMES.contains(&name.trim_end_matches(|it: char| it.is_ascii_digit() || it == '.'));
    if !is_named && (is_library || is_runtime) {
        return None;
    }
    let mut files = files();
    let watched = files.entry(path).or_insert_with_key(|path| {
        let bytes = stored_blocks(path, &request.directory)?;
        let Division { offsets, first_bytes, .. } = Division::from_bytes(&bytes);
        let blocks = Arc::new(Blocks::new(offsets, first_bytes));
        let mut watched = Watched { id: id_of(&bytes), name, is_named, blocks, learned_bytes: 0 };
        watched.learn(request);
        Some(watched)
    });
    Some(watched.as_ref()?.blocks.clone())
}

/// Divides a file only once in a sweep.
fn stored_blocks(path: &Path, directory: &Path) -> Option<Vec<u8>> {
    let it = path.metadata().ok()?;
    let stored = directory.join(format!(
        "{}-{}-{}-{}.blocks",
        it.dev(),
        it.ino(),
        it.ctime(),
        it.ctime_nsec()
    ));
    fs::read(&stored).ok().or_else(|| {
        let bytes = Division::of(path)?.to_bytes();
        let partial = stored.with_extension(std::process::id().to_string());
        let _ = fs::write(&partial, &bytes).and_then(|()| fs::rename(&partial, &stored));
        Some(bytes)
    })
}

impl Watched {
    fn learn(&mut self, request: &CoverageRequest) {
        let mut bytes = Vec::new();
        // There is no list until a run has ended.
        let _ = File::open(request.reached_path(&self.id)).and_then(|mut list| {
            list.seek(SeekFrom::Start(self.learned_bytes))?;
            list.read_to_end(&mut bytes)
        });
        let (indexes, _) = bytes.as_chunks();
        self.learned_bytes += size_of_val(indexes) as u64;
        self.blocks.learn(indexes.iter().copied().map(u32::from_le_bytes).collect());
    }
}

/// In a snapshot, stops watching the blocks that other runs have reached meanwhile. Each copy would trap at them.
pub fn refresh_coverage() {
    let Some(request) = REQUEST.get() else { return };
    files().values_mut().flatten().for_each(|watched| watched.learn(request));
}

/// Returns the blocks that this run has reached, and that the sweep did not know.
pub fn reached_blocks() -> Vec<FileHits> {
    let hits = |(path, watched): (&PathBuf, &Option<Watched>)| {
        let Watched { id, name, is_named, blocks, .. } = watched.as_ref()?;
        Some(FileHits {
            id: id.clone(),
            name: name.clone(),
            path: path.clone(),
            blocks: blocks.count(),
            is_subject: *is_named || blocks.has_listened(),
            hits: blocks.new_hits(),
        })
    };
    files().iter().filter_map(hits).collect()
}
