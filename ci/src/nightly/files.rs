//! Writes the output files of a nightly run: the JSON record, the JUnit XML and the HTML page.

use std::path::Path;

use super::record::NightlyRun;
use super::{junit, page, sightings};

/// Updates the verdict from the results so far, and writes the three files.
pub(super) fn write(directory: &Path, nightly: &mut NightlyRun) -> Result<(), String> {
    nightly.compute_verdict().clone_into(&mut nightly.verdict);
    sightings::update(nightly, &page::load_recent(directory));
    replace(directory, &format!("{}.json", nightly.date), &nightly.json())?;
    replace(directory, "junit.xml", &junit::text(nightly))?;
    replace(directory, "index.html", &page::text(nightly, &page::load_recent(directory)))
}

/// Replaces a file atomically by a rename, because the nightly run may be killed at any time.
fn replace(directory: &Path, name: &str, text: &str) -> Result<(), String> {
    let (path, temporary) = (directory.join(name), directory.join(format!("{name}.part")));
    std::fs::write(&temporary, text)
        .and_then(|()| std::fs::rename(&temporary, &path))
        .map_err(|cause| format!("cannot write {}: {cause}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_finished_run_is_green() {
        let directory = std::env::temp_dir().join(format!("mettle-files-{}", std::process::id()));
        std::fs::create_dir_all(&directory).unwrap();
        let cases = [
            (true, None, "unfinished", 1),
            (false, Some("no result".to_owned()), "red", 1),
            (false, None, "green", 0),
        ];
        for (is_unfinished, error, expected, failures) in cases {
            let date = "2026-12-18".to_owned();
            let mut nightly = NightlyRun { is_unfinished, error, date, ..NightlyRun::default() };
            nightly.sweep.pass = 1;
            write(&directory, &mut nightly).unwrap();
            let read = |name: &str| std::fs::read_to_string(directory.join(name)).unwrap();
            assert!(read("2026-12-18.json").contains(&format!("\"verdict\": \"{expected}\"")));
            assert!(read("junit.xml").contains(&format!("failures=\"{failures}\"")), "{expected}");
            let page = read("index.html");
            assert!(page.contains(&format!("class=\"verdict {expected}\"")), "{page}");
            assert!(page.contains(&format!("<rect class=\"{expected}\"")), "{page}");
        }
        std::fs::remove_dir_all(directory).unwrap();
    }
}
