//! The kinds of file that can be told by their first bytes.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

/// Enough for a page's title, or for the names in a plan.
const HEAD_BYTES: u64 = 8 << 10;

/// A kind of file that Mettle writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutputKind {
    /// The page of a history, a run, a sweep or a night.
    Page,
    /// JUnit XML.
    Junit,
    /// An LCOV tracefile.
    Lcov,
    /// The checkpoint of a sweep.
    Checkpoint,
    /// The record of a night.
    Night,
    /// `program.json`.
    Program,
    /// The plan of a report.
    Plan,
    /// A plan that `save` has written.
    SavedPlan,
    /// `verdict.json`.
    Verdict,
    /// The journal from which `mettle-sim shrink` resumes.
    Journal,
}

/// How each kind begins and what follows, without white space. Keep the forms of earlier releases.
const FORMS: [(OutputKind, &str, &[&str]); 13] = [
    (
        OutputKind::Page,
        "<!doctypehtml>",
        &["</title><style>:root{color-scheme:light", "--ink:", "--faint:"],
    ),
    (OutputKind::Junit, "<?xml", &[r#"?><testsuitesname="mettle-check""#]),
    (OutputKind::Junit, "<?xml", &[r#"?><testsuitesname="mettlesweep""#]),
    (OutputKind::Junit, "<?xml", &[r#"?><testsuitesname="cargosimsweep""#]),
    (
        OutputKind::Junit,
        "<?xml",
        &[r#"?><testsuitesname="nightly2"#, r#"<properties><propertyname="build""#],
    ),
    (OutputKind::Lcov, "TN:mettleSF:", &[]),
    (OutputKind::Checkpoint, r#"{"version":1,"build":""#, &[r#"","scenarios":{"#]),
    (OutputKind::Night, r#"{"verdict":""#, &[r#"","date":""#, r#","sweep":{"#]),
    (OutputKind::Program, r#"{"path":""#, &[r#"","test":""#, r#"","directory":""#]),
    (OutputKind::Plan, r#"{"version":1,"#, &[r#""scenario":""#, r#","title":""#, r#","members":"#]),
    (OutputKind::SavedPlan, r#"{"version":2,"#, &[r#""scenario":""#, r#","seed":"#]),
    (
        OutputKind::Verdict,
        r#"{"version":1,"#,
        &[r#""scenario":""#, r#","seed":"#, r#","verdict":""#],
    ),
    (OutputKind::Journal, r#"{"build":""#, &[r#"","plan":""#, r#"","bucket":{"#]),
];

impl OutputKind {
    /// Returns the kind of a file, if Mettle has written it.
    pub fn of(path: &Path) -> Option<OutputKind> {
        // Opening a named pipe would block.
        let mut file = path.is_file().then(|| File::open(path).ok())??;
        let mut head = vec![0];
        file.read_exact(&mut head).ok().filter(|()| b"<{T".contains(&head[0]))?;
        file.take(HEAD_BYTES).read_to_end(&mut head).ok()?;
        head.retain(|byte| !byte.is_ascii_whitespace());
        let head = String::from_utf8_lossy(&head);
        let form = FORMS.into_iter().find(|(_, start, parts)| {
            head.starts_with(start) && parts.iter().all(|part| head.contains(part))
        });
        form.map(|(kind, ..)| kind)
    }
}
