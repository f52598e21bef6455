//! Runs the comparison on a small workspace, in which `outer` depends on `inner`.

use std::fs;

use crate::crates::Crates;
use crate::tree::{Build, Tree};

/// The released `inner`.
const ITEMS: &str = r#"
pub enum Kind { A, B { size: u8 } }
#[non_exhaustive] pub enum Open { First }
#[derive(Clone)] pub struct Point { pub x: u8 }
pub struct Sealed { pub y: u8 }
pub struct Handle(u16);
impl Handle {
    pub fn open<T: Into<u8>>(size: T, kind: Option<Kind>) -> Handle { loop {} }
    pub async fn wait(&self) { /* body */ }
}
pub trait Model { fn step(&self, at: Point); }
pub const SIZES: [u8; 1] = [0];
pub use Point as Spot;
#[derive(clap::Parser)] enum Cli { Run { #[arg(long, alias = "keep")] seed: u8, #[arg(long)] quiet: bool } }
#[derive(serde::Serialize)] struct Line { errors: Vec<Cause> }
#[derive(serde::Serialize)] struct Cause { file: u8 }
"#;

/// The released `outer`.
const EXPORTS: &str = "pub use inner::{Kind, Model}; pub fn origin() -> inner::Point { loop {} }";

fn document(name: &str, [base, inner, outer]: [&str; 3]) -> Crates {
    let program = std::env::current_exe().unwrap();
    let target = program.ancestors().nth(3).unwrap();
    let directory = target.join("api/tests").join(name);
    let _ = fs::remove_dir_all(&directory);
    let source = directory.join("source");
    let derives = "clap = { version = '4', default-features = false, features = ['std', 'derive'] }
                   serde = { version = '1', features = ['derive'] }";
    for (package, code, dependency) in [
        ("base", base, ""),
        ("inner", inner, "base.path = '../base'"),
        ("outer", outer, "inner.path = '../inner'"),
    ] {
        let manifest = format!(
            "[package]\nname = '{package}'\nversion = '0.1.0'\nedition = '2024'\n[dependencies]\n{dependency}\n{derives}"
        );
        fs::create_dir_all(source.join(package).join("src")).unwrap();
        fs::write(source.join(package).join("Cargo.toml"), manifest).unwrap();
        fs::write(source.join(package).join("src/lib.rs"), code).unwrap();
    }
    fs::write(source.join("Cargo.toml"), "[workspace]\nresolver = '3'\nmembers = ['outer']")
        .unwrap();
    fs::copy(concat!(env!("CARGO_MANIFEST_DIR"), "/../../Cargo.lock"), source.join("Cargo.lock"))
        .unwrap();
    Tree::release(&directory, target).document(Build::Plain).unwrap()
}

fn release(name: &str) -> Crates {
    document(&format!("{name}-release"), ["#![doc(hidden)]", ITEMS, EXPORTS])
}

fn findings(name: &str, crates: [&str; 3]) -> String {
    crate::compare(&release(name), None, &document(name, crates)).unwrap().breaks.join("\n")
}

fn edited<'a>(edits: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    edits.into_iter().fold(ITEMS.to_owned(), |code, (from, to)| {
        assert!(code.contains(from), "{from}");
        code.replace(from, to)
    })
}

#[test]
fn moves_renames_and_additions_pass() {
    let items = edited([
        ("pub use Point", "#[doc(hidden)] pub use Point"),
        ("Point", "Position"),
        ("First", "First, Second"),
        ("(u16)", "(u32, u32)"),
        (
            "fn open<T: Into<u8>>(size: T, kind: Option<Kind>) -> Handle",
            "const fn open<S: Into<u8>>(n: S, kind: Maybe<Kind>) -> Self",
        ),
        ("Model {", "Model { fn name(&self) {}"),
        ("Cli", "Arguments"),
        ("(long)] quiet", "(long, alias = \"quiet\")] silent"),
        ("Line", "Row"),
        ("file: u8", "#[serde(rename = \"file\")] path: u8, line: u8"),
    ]);
    let base = format!(
        "#![doc(hidden)] pub enum Internal {{}} pub mod moved {{ pub type Maybe<T> = Option<T>; {items} }}"
    );
    let inner = "pub use base::moved::{*, Position as Point}; #[non_exhaustive] pub struct Added { pub a: u8 }";
    assert_eq!(findings("compatible", [&base, inner, EXPORTS]), "");
}

#[test]
fn what_a_facade_releases_is_listed() {
    let items = edited([
        ("impl Handle {", "impl Handle { pub fn shared(&self) -> Unnamed { loop {} }"),
        ("pub struct Sealed", "#[derive(Default)] pub struct Sealed"),
    ]);
    let base = format!(
        "#![doc(hidden)] {items} pub struct Unnamed(u8); pub struct Internal; pub fn helper() {{}}"
    );
    let inner = "pub use base::{Handle, Kind, Model, Open, Point, SIZES, Sealed, Spot, helper};";
    let found =
        crate::compare(&release("facade"), None, &document("facade", [&base, inner, EXPORTS]))
            .unwrap();
    assert_eq!(found.breaks, [""; 0]);
    let default = "`inner::Sealed`: impl core::default::Default for inner::Sealed";
    assert_eq!(found.added, ["`Unnamed`", "`inner::Handle::shared`", default, "`inner::helper`"]);
}

#[test]
fn an_item_that_is_hidden_from_the_start_is_not_released() {
    let with_hidden = |name, body| {
        let items = edited([(
            "impl Handle {",
            "impl Handle { #[doc(hidden)] pub fn tune(&self, _: Knob) {}",
        )]);
        let base = format!("#![doc(hidden)] {items} pub struct Knob {{ {body} }}");
        let inner = "pub use base::{Handle, Kind, Model, Open, Point, SIZES, Sealed, Spot};
            #[doc(hidden)] pub use base::Knob; #[doc(hidden)] pub mod support { pub enum Mode {} }";
        document(name, [&base, inner, EXPORTS])
    };
    let added = with_hidden("hidden-added", "pub low: u8");
    let found = crate::compare(&release("hidden"), None, &added).unwrap();
    assert_eq!([found.breaks, found.added].concat(), [""; 0]);
    let changed = with_hidden("hidden-changed", "pub high: u8");
    assert_eq!(crate::compare(&added, None, &changed).unwrap().breaks, [""; 0]);
}

#[test]
fn where_releases_conflict_the_later_wins() {
    let items = edited([
        ("{ A,", "{ A, C,"),
        ("wait(&self)", "wait(&self, limit: u8)"),
        ("as Spot", "as Dot"),
    ]);
    let later = document("later", ["#![doc(hidden)]", &items, EXPORTS]);
    let found = crate::compare(&release("later"), Some(&later), &later).unwrap();
    assert_eq!(found.breaks, ["`inner::Spot` was removed"], "a lost path can be restored");
}

#[test]
fn each_break_is_named() {
    let breaks = [
        ("{ A,", "{ A, C,", "`inner::Kind` has the new variant `C`"),
        ("size: u8", "size: u8, more: u8", "`inner::Kind::B` has the new field `more`"),
        ("pub x: u8", "pub x: u8, pub z: u8", "`inner::Point` has the new field `z`"),
        ("pub y: u8", "pub y: u8, z: u8", "`inner::Sealed` changed\n    was: can be built"),
        ("#[derive(Clone)]", "", "was: impl core::clone::Clone for inner::Point"),
        (
            "(u16)",
            "(std::marker::PhantomPinned)",
            "was: impl core::marker::Unpin for inner::Handle",
        ),
        ("Option<Kind>", "Option<Open>", "`inner::Handle::open` changed"),
        (
            "/* body */",
            "let _held = std::rc::Rc::new(0); async {}.await",
            "`inner::Handle::wait` no longer",
        ),
        ("Model {", "Model { fn name(&self);", "`inner::Model` has the new required item `name`"),
        ("1] = [0]", "2] = [0, 0]", "`inner::SIZES` changed"),
        ("as Spot", "as Dot", "`inner::Spot` was removed"),
        ("First }", "First } pub enum Added {}", "`inner::Added` is a new closed type"),
        (", alias = \"keep\"", "", "argument `run --keep`"),
        ("quiet", "silent", "argument `run --quiet`"),
        ("file: u8", "#[serde(skip)] file: u8", "JSON field `errors.file`"),
    ];
    let inner = edited(breaks.map(|(from, to, _)| (from, to)));
    let outer = EXPORTS.replace("pub use inner::{Kind, Model};", "pub trait Model {}");
    let found = findings("broken", ["#![doc(hidden)]", &inner, &outer]);
    let exports = ["`outer::Kind` was removed", "`outer::Model` changed"];
    for expected in breaks.map(|it| it.2).into_iter().chain(exports) {
        assert!(found.contains(expected), "{expected} is not in:\n{found}");
    }
}
