//! Tells a system file from a scenario.

use std::path::Path;

use crate::reader::Layers;

/// Returns whether a file describes programs to run, and so is no scenario of `mettled` or etcd.
pub fn is_system_file(path: &Path) -> bool {
    let is_toml = path.extension().is_some_and(|it| it.eq_ignore_ascii_case("toml"));
    let Some(Ok(text)) = is_toml.then(|| crate::file::read_text(path)) else { return false };
    // A file with a mistake still belongs to the program that can explain it.
    let has_own_table = |line: &str| {
        let name = line.trim().strip_prefix('[').map(|it| it.trim_start_matches(['[', ' ']));
        name.is_some_and(|name| {
            ["role", "clients", "script", "machine", "services"]
                .iter()
                .any(|it| name.starts_with(it))
        })
    };
    let layers = Layers::load(&path.display().to_string(), &text, &crate::file::read_text).ok();
    let has_role = layers.is_some_and(|layers| {
        layers
            .merged()
            .is_ok_and(|table| table.contains_key("role") || table.contains_key("compose"))
    });
    has_role || text.lines().any(has_own_table)
}
