//! Writes the output files of a nightly run: the JSON record, the JUnit XML and the HTML page.

use std::path::Path;

use mettle_sweep::nightly::{publish, write_junit};

use super::record::NightlyRun;
use super::{junit, page};

/// Updates the verdict from the results so far, and writes the three files.
pub(super) fn write(directory: &Path, nightly: &mut NightlyRun) -> Result<(), String> {
    nightly.compute_verdict().clone_into(&mut nightly.night.verdict);
    nightly.night.command = nightly.command();
    if let Some(score) = nightly.mutants.as_ref().filter(|score| score.tested > 0) {
        let missed = score.harmful.len() as f64;
        nightly.night.measures.insert("harmful mutants missed".to_owned(), missed);
    }
    write_junit(directory, &junit::text(nightly))?;
    let (problems, sections) = (page::problems(nightly), page::sections(nightly));
    publish(directory, nightly, &problems, &sections)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_finished_run_is_green() {
        let scratch = tempfile::tempdir().unwrap();
        let directory = scratch.path();
        let cases = [
            (true, None, "unfinished", "unfinished", 1),
            (false, Some("no result".to_owned()), "red", "failed", 1),
            (false, None, "green", "pass", 0),
        ];
        for (is_unfinished, error, expected, shown, failures) in cases {
            let mut nightly = NightlyRun { is_unfinished, error, ..NightlyRun::default() };
            nightly.night.date = "2026-12-18".to_owned();
            nightly.night.begun_ms = vec![1];
            nightly.night.sweep.pass = 1;
            write(directory, &mut nightly).unwrap();
            let read = |name: &str| std::fs::read_to_string(directory.join(name)).unwrap();
            assert!(read("2026-12-18.json").contains(&format!("\"verdict\": \"{expected}\"")));
            assert!(read("junit.xml").contains(&format!("failures=\"{failures}\"")), "{expected}");
            let page = read("index.html");
            assert!(page.contains(&format!("class=\"verdict {shown}\"")), "{page}");
            assert!(page.contains(&format!(">{shown}</td>")), "{page}");
        }
    }
}
