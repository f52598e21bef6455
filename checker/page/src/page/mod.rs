//! The page: one file that needs no network.
//!
//! Rust prepares the data, and the assets beside this file draw it. Records are drawn on a canvas,
//! so that a hundred thousand of them move smoothly. Times stay in nanoseconds throughout.

use std::borrow::Cow;
use std::io::{self, Write};

use mettle_checker::words::{printable, xml};
use serde::Serialize;
use serde_json::ser::{CharEscape, CompactFormatter, Formatter, Serializer};

use crate::scene::Scene;

const FRAME: &str = include_str!("page.html");
const STYLE: &str = include_str!("page.css");
/// The scripts, in the order in which they run.
const SCRIPTS: [&str; 13] = [
    include_str!("model.js"),
    include_str!("axis.js"),
    include_str!("view.js"),
    include_str!("messages.js"),
    include_str!("latency.js"),
    include_str!("draw.js"),
    include_str!("mark.js"),
    include_str!("panel.js"),
    include_str!("why.js"),
    include_str!("tabs.js"),
    include_str!("log.js"),
    include_str!("share.js"),
    include_str!("main.js"),
];

/// The data of a page. A run of the simulator fills all fields; a history alone has no faults and
/// no run.
#[derive(Debug, Default, Serialize)]
pub struct Page<'a> {
    /// The headline.
    pub title: String,
    /// The line below the headline.
    pub subtitle: String,
    /// The verdict: `legal`, `pass`, `broken`, `unknown`, `no_convergence`.
    pub verdict: &'a str,
    /// The check that found the violation.
    pub checker: Option<&'a str>,
    /// The command that reproduces the run.
    pub repro: String,
    /// Figures: name, number, and a note in small print.
    pub figures: Vec<(String, String, String)>,
    /// Operations answered, failed and unknown.
    pub operations: [u64; 3],
    /// The findings, the decisive one first.
    pub findings: Vec<Finding<'a>>,
    /// The time of the first violation, counted from the scene's base.
    pub violation: Option<u64>,
    /// The revision of the violation.
    pub revision: Option<i64>,
    /// The faults, with their times.
    pub faults: Vec<Fault<'a>>,
    /// Further data about the run, whose shape the scripts know. Empty for a history alone.
    pub run: serde_json::Value,
    /// The scene.
    #[serde(flatten)]
    pub scene: Scene,
}

/// One finding.
#[derive(Debug, Serialize)]
pub struct Finding<'a> {
    /// The verdict of the finding.
    pub verdict: &'a str,
    /// The check behind the finding.
    pub checker: &'a str,
    /// The sentence of the finding.
    pub reason: &'a str,
    /// The time of the finding, if it has one, counted from the scene's base.
    pub at_ns: Option<u64>,
    /// The ids of the records that prove the finding.
    pub records: &'a [u64],
}

/// One period in which a fault was in effect.
#[derive(Debug, Serialize)]
pub struct Fault<'a> {
    /// The fault's number.
    pub id: u32,
    /// The fault's kind.
    pub name: &'a str,
    /// The family of the fault, which decides its colour: `network`, `process`, `disk` or `clock`,
    /// if known.
    pub family: Option<&'a str>,
    /// The state of the targeted members meanwhile.
    pub meanwhile: Meanwhile,
    /// The targeted members.
    pub target: &'a str,
    /// The start.
    pub start: u64,
    /// The end, if it lies before the end of the run.
    pub end: Option<u64>,
}

/// The state of a member while a fault targets it.
#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Meanwhile {
    /// The member runs.
    Running,
    /// The member stands still, and still believes that it leads if it did.
    Frozen,
    /// The member's process does not exist.
    Down,
}

impl Page<'_> {
    /// Renders the page as one file.
    pub fn render(&self) -> String {
        let title = format!("{}: {}", self.verdict, self.title);
        let (before, after) = FRAME.split_once("{{data}}").expect("a place for the data");
        let before = before.replace("{{plain}}", &self.plain());
        let page = before.replace("{{title}}", &xml(&title)).replace("{{style}}", STYLE);
        drop(before);
        let mut page = append(page, self);
        page += &after.replace("{{script}}", &SCRIPTS.concat());
        page
    }

    /// The findings for a reader without scripts.
    fn plain(&self) -> String {
        let told = |finding: &Finding<'_>| {
            format!("<p><b>{}</b> {}</p>\n", xml(finding.checker), xml(finding.reason))
        };
        self.findings.iter().map(told).collect()
    }
}

/// A page with another value in one of its places that are filled later: `why` and `shrunk`.
pub fn filled(page: &str, place: &str, value: &impl Serialize) -> Option<String> {
    let start = format!("<script type=\"application/json\" id=\"{place}\">");
    let (before, rest) = page.split_once(&start)?;
    let (_, after) = rest.split_once("</script>")?;
    Some(append(before.to_owned() + &start, value) + "</script>" + after)
}

/// Appends a value as JSON for a script element.
fn append(page: String, value: &impl Serialize) -> String {
    let mut bytes = page.into_bytes();
    value
        .serialize(&mut Serializer::with_formatter(&mut bytes, InScript))
        .expect("only string keys");
    String::from_utf8(bytes).expect("JSON is text")
}

/// Writes strings as [`printable`] text, and escapes `<`, which could end the script element early.
struct InScript;

impl Formatter for InScript {
    fn write_string_fragment<W: ?Sized + Write>(
        &mut self,
        to: &mut W,
        text: &str,
    ) -> io::Result<()> {
        match printable(text) {
            Cow::Borrowed(text) if !text.contains('<') => to.write_all(text.as_bytes()),
            // A fragment has no backslash of its own.
            text => to.write_all(text.replace('\\', "\\\\").replace('<', "\\u003c").as_bytes()),
        }
    }

    fn write_char_escape<W: ?Sized + Write>(
        &mut self,
        to: &mut W,
        escape: CharEscape,
    ) -> io::Result<()> {
        match escape {
            CharEscape::AsciiControl(byte) => write!(to, "\\\\u{byte:04x}"),
            other => CompactFormatter.write_char_escape(to, other),
        }
    }
}
