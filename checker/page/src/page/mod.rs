//! Renders the timeline as a single HTML file that works offline.
//!
//! Rust prepares the data, and the scripts in this directory draw it. They use a canvas, so that panning and zooming
//! stay smooth with 100,000 records. All times are in nanoseconds.

use std::borrow::Cow;
use std::io::{self, Write};

use mettle_checker::display::{printable, xml};
use serde::Serialize;
use serde_json::ser::{CharEscape, CompactFormatter, Formatter, Serializer};

use crate::scene::Scene;
use crate::verdict::VerdictView;

const FRAME: &str = include_str!("page.html");
const STYLE: &str = include_str!("page.css");
/// The scripts, in the order in which they run.
const SCRIPTS: [&str; 15] = [
    include_str!("model.js"),
    include_str!("annotations.js"),
    include_str!("axis.js"),
    include_str!("view.js"),
    include_str!("messages.js"),
    include_str!("latency.js"),
    include_str!("draw.js"),
    include_str!("mark.js"),
    include_str!("panel.js"),
    include_str!("cycle.js"),
    include_str!("why.js"),
    include_str!("tabs.js"),
    include_str!("log.js"),
    include_str!("share.js"),
    include_str!("main.js"),
];

/// The data of an HTML page. A simulator run fills all fields; a standalone history leaves `run` empty.
#[derive(Debug, Serialize)]
pub struct Page<'a> {
    /// The headline.
    pub title: String,

    /// What the terminal says too. Its times are relative to [`Scene::base`].
    pub view: VerdictView,
    /// The command that reproduces the run.
    pub repro: String,
    /// Summary statistics, each as (label, value, note in small print).
    pub figures: Vec<(String, String, String)>,
    /// The number of operations with outcome ok, fail and unknown.
    pub operations: [u64; 3],
    /// Time of the first violation, relative to [`Scene::base`].
    pub violation: Option<u64>,
    /// The revision of the violation.
    pub revision: Option<i64>,
    /// The faults, with their times.
    pub faults: Vec<Fault<'a>>,
    /// Additional data about a simulator run, in the shape that `model.js` expects. Empty for a standalone history.
    pub run: serde_json::Value,
    /// The timeline's records and lanes.
    #[serde(flatten)]
    pub scene: Scene,
}

/// One period in which a fault was in effect.
#[derive(Debug, Serialize)]
pub struct Fault<'a> {
    /// The fault's id.
    pub id: u32,
    /// The fault's kind.
    pub name: &'a str,
    /// The family of the fault, which decides its colour: `network`, `process`, `disk` or `clock`,
    /// if known.
    pub family: Option<&'a str>,
    /// The state of the targeted members while the fault is active.
    pub meanwhile: Meanwhile,
    /// The targeted members.
    pub target: &'a str,
    /// Start time, relative to [`Scene::base`].
    pub start: u64,
    /// End time, or `None` if the fault lasted until the end of the run.
    pub end: Option<u64>,
}

/// The state of a member while a fault targets it.
#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Meanwhile {
    /// The member keeps running.
    Running,
    /// The member's process is paused. A paused leader still considers itself the leader.
    Frozen,
    /// The member's process is not running.
    Down,
}

impl Page<'_> {
    /// Renders the page as a self-contained HTML document.
    pub fn render(&self) -> String {
        let title = format!("{}: {}", self.view.verdict, self.title);
        let (before, after) =
            FRAME.split_once("{{data}}").expect("page.html has a data placeholder");
        let before =
            before.replace("{{plain}}", &format!("<pre>{}</pre>", xml(&self.view.to_string())));
        let page = before.replace("{{title}}", &xml(&title)).replace("{{style}}", STYLE);
        drop(before);
        let mut page = append(page, self);
        page += &after.replace("{{script}}", &SCRIPTS.concat());
        page
    }
}

/// Returns `page` with `value` stored in the data slot `place` (`why` or `shrunk`), or `None` if it has no such slot.
pub fn filled(page: &str, place: &str, value: &impl Serialize) -> Option<String> {
    let start = format!("<script type=\"application/json\" id=\"{place}\">");
    let (before, rest) = page.split_once(&start)?;
    let (_, after) = rest.split_once("</script>")?;
    Some(append(before.to_owned() + &start, value) + "</script>" + after)
}

/// Appends `value` as JSON that is safe inside a `<script>` element.
fn append(page: String, value: &impl Serialize) -> String {
    let mut bytes = page.into_bytes();
    value
        .serialize(&mut Serializer::with_formatter(&mut bytes, InScript))
        .expect("page data serializes to JSON");
    String::from_utf8(bytes).expect("JSON is valid UTF-8")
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
            // serde_json escapes the input's backslashes separately, so these all come from `printable`.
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
