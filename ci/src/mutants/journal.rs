//! Computes results on all cores, and appends each to a file, so that an interrupted measurement can resume.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::Path;
use std::sync::Mutex;

use serde::Serialize;
use serde::de::DeserializeOwned;

/// Returns the results for `keys`, computing those that the file lacks. No work starts once `goes_on` returns false.
pub(super) fn complete<T: Serialize + DeserializeOwned + Send>(
    path: &Path,
    keys: impl Iterator<Item = usize>,
    goes_on: &(impl Fn() -> bool + Sync),
    work: impl Fn(usize) -> Result<T, String> + Sync,
) -> Result<BTreeMap<usize, T>, String> {
    let unwritten = |cause| format!("cannot write {}: {cause}", path.display());
    let text = std::fs::read_to_string(path).unwrap_or_default();
    let keys: Vec<usize> = keys.collect();
    let mut done: BTreeMap<usize, T> =
        text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
    done.retain(|key, _| keys.contains(key));
    let left: Vec<usize> = keys.into_iter().filter(|key| !done.contains_key(key)).collect();
    let file = std::fs::File::options().create(true).append(true).open(path).map_err(unwritten)?;
    let (left, done) = (Mutex::new(left.into_iter()), Mutex::new(done));
    let next = || left.lock().expect("no holder panics").next().filter(|_| goes_on());
    let worker = || {
        while let Some(key) = next() {
            let result = work(key)?;
            let line = serde_json::to_string(&(key, &result)).expect("a result serializes");
            // The newline comes first, because a killed process may have left half a line.
            (&file).write_all(format!("\n{line}").as_bytes()).map_err(unwritten)?;
            done.lock().expect("no holder panics").insert(key, result);
        }
        Ok::<(), String>(())
    };
    std::thread::scope(|scope| {
        let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        let workers: Vec<_> = (0..cores).map(|_| scope.spawn(worker)).collect();
        workers.into_iter().try_for_each(|it| it.join().expect("no worker panics"))
    })?;
    Ok(done.into_inner().expect("no holder panics"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finished_work_is_kept_and_half_a_line_is_redone() {
        let path = std::env::temp_dir().join(format!("mettle-journal-{}", std::process::id()));
        std::fs::write(&path, "[0,7]\n[9,7]\n[1,").unwrap();
        let results =
            |goes_on: bool| complete(&path, 0..3, &|| goes_on, |key| Ok(10 * key)).unwrap();
        assert_eq!(results(false), [(0, 7)].into());
        assert_eq!(results(true), [(0, 7), (1, 10), (2, 20)].into());
        assert_eq!(results(false).len(), 3);
        std::fs::remove_file(&path).unwrap();
    }
}
