//! `scenarios/KEYS.md` lists every key of a scenario file with what it means.
//!
//! Keys, usual values and allowed words come from the schema. What a key means is the comment at the
//! field that it is read into, so that no sentence stands in two places.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;

use serde_json::{Map, Value as Json};

const HEAD: &str = "\
# Keys of a scenario file

A test writes this page from the schema and the comments in the code
(`UPDATE_EXPECT=1 cargo test -p mettle-scenarios`). Faults have [a page of their own](FAULTS.md).

`title`, `why` and `[cluster]` are needed. A *time* is `\"250ms\"` or `\"4s\"`; where a range is allowed, such as
`\"5s..20s\"`, each seed draws from it. A *number* is `8`; where it may be open, `\"1..40\"` and `[1, 4, 16]` are drawn too.
`seeds` are the three seeds of `cargo ci all scenarios`; `unrestricted = true` lets faults damage a quorum of copies.
`[[operation]]` and `[[watch]]` say what clients do; [the guide](README.md#what-clients-do-step-by-step) lists their keys.
";

/// How many lines above a key the field may stand that it is read into.
const NEAR: usize = 4;

#[test]
fn the_page_of_keys_is_that_of_the_code() {
    let schema: Json = serde_json::from_str(&crate::schema()).unwrap();
    let own = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut sources = BTreeMap::new();
    read(&own.join("settings"), &mut sources);
    for file in ["scenario.rs", "swarm.rs"] {
        sources.insert(file.to_owned(), std::fs::read_to_string(own.join(file)).unwrap());
    }
    let mut page = HEAD.to_owned();
    for (name, section) in schema["properties"].as_object().unwrap() {
        write_section(name, section, &sources, &mut page);
    }
    expect_test::expect_file!["../../KEYS.md"].assert_eq(&page);
}

/// The files below a folder by their last two names.
fn read(folder: &Path, sources: &mut BTreeMap<String, String>) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            read(&path, sources);
            continue;
        }
        let within = folder.file_name().unwrap().to_string_lossy();
        let name = format!("{within}/{}", path.file_name().unwrap().to_string_lossy());
        sources.insert(name, std::fs::read_to_string(&path).unwrap());
    }
}

fn write_section(
    name: &str,
    section: &Json,
    sources: &BTreeMap<String, String>,
    page: &mut String,
) {
    let Some(keys) = section["properties"].as_object() else { return };
    let is_section = |key: &Json| key["properties"].is_object();
    write!(page, "\n## [{name}]\n\n").unwrap();
    if name == "traffic.weights" {
        page.push_str("How often each operation comes, beside the others. Once one is written here, those that are not are 0.\n\n");
    }
    page.push_str("| key | what | usually | may be |\n|---|---|---|---|\n");
    for (key, schema) in keys.iter().filter(|(_, schema)| !is_section(schema)) {
        let usual = schema["description"].as_str().unwrap_or_default();
        let usual = usual.trim_start_matches("Usually ").trim_end_matches('.');
        let what = meaning(name, key, sources);
        let what = what
            .unwrap_or_else(|| panic!("[{name}] {key}: no field with a comment is read from it"));
        writeln!(page, "| `{key}` | {what} | {usual} | {} |", form(schema.as_object().unwrap()))
            .unwrap();
    }
    for (key, schema) in keys.iter().filter(|(_, schema)| is_section(schema)) {
        write_section(&format!("{name}.{key}"), schema, sources, page);
    }
}

/// What may be written there, in words.
fn form(schema: &Map<String, Json>) -> String {
    let definition = schema.get("allOf").and_then(|all| all[0]["$ref"].as_str());
    let is_open = schema.get("type").is_some_and(Json::is_array);
    match definition.map(|name| name.rsplit('/').next().unwrap_or_default()) {
        Some("times") => return "a time or a range".to_owned(),
        Some("time") => return "a time".to_owned(),
        Some(name) => return name.to_owned(),
        None => {}
    }
    if let Some(words) = schema.get("enum").and_then(Json::as_array) {
        let words = words.iter().map(|word| format!("`{}`", word.as_str().unwrap_or_default()));
        return words.collect::<Vec<_>>().join(", ");
    }
    match (schema.get("minimum"), schema.get("maximum")) {
        (Some(least), Some(most)) => {
            format!("{least} to {most}{}", if is_open { ", open" } else { "" })
        }
        _ => schema["type"].as_str().unwrap_or("a list").replace("boolean", "true or false"),
    }
}

/// The comment at the field that a key is read into; the section's own file is looked at first.
fn meaning(section: &str, key: &str, sources: &BTreeMap<String, String>) -> Option<String> {
    let parts: Vec<&str> = section.split('.').collect();
    let is_own = |file: &&String| parts.iter().all(|part| file.contains(part));
    let is_near = |file: &&String| file.contains(parts[0]);
    let (own, rest): (Vec<&String>, Vec<&String>) = sources.keys().partition(is_own);
    let (near, far): (Vec<&String>, Vec<&String>) = rest.into_iter().partition(is_near);
    let comments: BTreeMap<&str, String> =
        sources.values().rev().flat_map(|text| comments(text)).collect();
    own.into_iter().chain(near).chain(far).find_map(|file| {
        let text = &sources[file];
        let own = self::comments(text);
        let fields = fields(text, key);
        fields.iter().find_map(|field| own.get(field).or_else(|| comments.get(field)).cloned())
    })
}

/// The fields and variants of a file with their comments.
fn comments(text: &str) -> BTreeMap<&str, String> {
    let (mut all, mut comment) = (BTreeMap::new(), String::new());
    for line in text.lines().map(str::trim) {
        if let Some(words) = line.strip_prefix("/// ") {
            comment += if comment.is_empty() { "" } else { " " };
            comment += words;
        } else if !line.starts_with("#[") {
            let line = line.trim_start_matches("pub(crate) ").trim_start_matches("pub ");
            let name = line.split([':', ',']).next().unwrap_or_default();
            if !comment.is_empty() && name.chars().all(|c| c.is_alphanumeric() || c == '_') {
                let words = comment.replace(" (ns)", "").replace("[`", "`").replace("`]", "`");
                all.entry(name).or_insert(words);
            }
            comment.clear();
        }
    }
    all
}

/// The names that stand right before a key: `FIELD: keys.draw("KEY"` and `Count::FIELD => "KEY"`.
fn fields<'a>(text: &'a str, key: &str) -> Vec<&'a str> {
    let lines: Vec<&str> = text.lines().map(str::trim).collect();
    let quoted = format!("\"{key}\"");
    let places = (0..lines.len()).filter(|place| lines[*place].contains(&quoted));
    let above = places.flat_map(|place| (place.saturating_sub(NEAR)..=place).rev());
    above
        .filter_map(|place| {
            let line = lines[place].trim_start_matches("let ");
            let end = [": ", " = ", " => "].iter().filter_map(|mark| line.find(mark)).min()?;
            line[..end].rsplit("::").next()
        })
        .collect()
}
