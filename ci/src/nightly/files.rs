//! The files of a night: its object, JUnit's XML and the page, as far as the night has come.

use std::path::Path;

use super::record::Night;
use super::{junit, page};

/// Judges the night as it stands, and writes its three files.
pub(super) fn write(folder: &Path, night: &mut Night) -> Result<(), String> {
    night.judge().clone_into(&mut night.verdict);
    replace(folder, &format!("{}.json", night.date), &night.json())?;
    replace(folder, "junit.xml", &junit::text(night))?;
    replace(folder, "index.html", &page::text(night, &page::kept(folder)))
}

/// A night may be ended at any instant, so a file gets its name only when it is whole.
fn replace(folder: &Path, name: &str, text: &str) -> Result<(), String> {
    let (path, begun) = (folder.join(name), folder.join(format!("{name}.part")));
    std::fs::write(&begun, text)
        .and_then(|()| std::fs::rename(&begun, &path))
        .map_err(|cause| format!("{} cannot be written: {cause}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_night_that_came_to_its_end_looks_green() {
        let folder = std::env::temp_dir().join(format!("mettle-files-{}", std::process::id()));
        std::fs::create_dir_all(&folder).unwrap();
        let cases = [
            (true, None, "unfinished", 1),
            (false, Some("no result".to_owned()), "red", 1),
            (false, None, "green", 0),
        ];
        for (is_unfinished, error, word, failures) in cases {
            let date = "2026-12-18".to_owned();
            let mut night = Night { is_unfinished, error, date, ..Night::default() };
            night.sweep.pass = 1;
            write(&folder, &mut night).unwrap();
            let read = |name: &str| std::fs::read_to_string(folder.join(name)).unwrap();
            assert!(read("2026-12-18.json").contains(&format!("\"verdict\": \"{word}\"")));
            assert!(read("junit.xml").contains(&format!("failures=\"{failures}\"")), "{word}");
            let page = read("index.html");
            assert!(page.contains(&format!("class=\"verdict {word}\"")), "{page}");
            assert!(page.contains(&format!("<rect class=\"{word}\"")), "{page}");
        }
        std::fs::remove_dir_all(folder).unwrap();
    }
}
