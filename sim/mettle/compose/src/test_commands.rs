//! Finds the commands of Antithesis's test templates in a container. The prefix of each name says when it runs.

use std::collections::BTreeSet;
use std::path::Path;

use mettle_scenarios::system::{CommandKind, Program, Schedule, Script};

/// It has a directory of commands for each test template.
const TEMPLATES: &str = "/opt/antithesis/test/v1";

/// A file with another prefix, such as `helper_`, is no command.
const PREFIXES: [(&str, CommandKind); 7] = [
    ("first_", CommandKind::First),
    ("parallel_driver_", CommandKind::Parallel),
    ("serial_driver_", CommandKind::Serial),
    ("singleton_driver_", CommandKind::Singleton),
    ("anytime_", CommandKind::Anytime),
    ("eventually_", CommandKind::Eventually),
    ("finally_", CommandKind::Finally),
];

/// Returns the names in a directory, as a program sees it.
fn entries(directory: &str, program: &Program) -> BTreeSet<String> {
    let mut real = program.image.as_ref().and_then(|image| {
        Some(image.root.join(&mettle_images::resolve(&image.root, directory).ok()?[1..]))
    });
    let mut names = BTreeSet::new();
    // A mount comes after those that hold it.
    for (target, source) in &program.mounts {
        if let Ok(rest) = Path::new(directory).strip_prefix(target) {
            real = Some(source.join(rest));
        } else if let Ok(rest) = Path::new(target).strip_prefix(directory) {
            names.extend(rest.iter().next().map(|name| name.to_string_lossy().into_owned()));
        }
    }
    let listed = real.and_then(|real| real.read_dir().ok()).into_iter().flatten().flatten();
    names.extend(listed.map(|entry| entry.file_name().to_string_lossy().into_owned()));
    names
}

/// Returns a script for each command that a service has.
pub(crate) fn scripts(service: &str, program: &Program) -> Vec<Script> {
    let mut scripts = Vec::new();
    for template in entries(TEMPLATES, program) {
        for name in entries(&format!("{TEMPLATES}/{template}"), program) {
            let Some((_, kind)) = PREFIXES.iter().find(|(prefix, _)| name.starts_with(prefix))
            else {
                continue;
            };
            let path = format!("{TEMPLATES}/{template}/{name}");
            scripts.push(Script {
                schedule: Schedule::TestCommand(*kind, template.clone()),
                on: Some(service.to_owned()),
                name,
                place: format!("{path} of {service}"),
                program: Program { command: vec![path], ..program.clone() },
            });
        }
    }
    scripts
}
