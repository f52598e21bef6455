//! Finds the commands of Antithesis's test composer in a service. The prefix of each name says when it runs.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::Path;

use mettle_scenarios::system::Image;

use crate::draft::{list, string};
use crate::project::Project;
use crate::volumes::Volumes;

/// It has a directory of commands for each test template.
const TEMPLATES: &str = "/opt/antithesis/test/v1";

/// Each prefix, its phase, and whether a run may have only one command with it.
const PREFIXES: [(&str, &str, bool); 7] = [
    ("first_", "setup", true),
    ("parallel_driver_", "traffic", false),
    ("serial_driver_", "traffic", true),
    ("singleton_driver_", "traffic", true),
    ("anytime_", "traffic", false),
    ("eventually_", "final", false),
    ("finally_", "final", false),
];
/// The prefix of the files that the commands use.
const HELPER: &str = "helper_";

/// Returns the names in a directory, as the service sees it.
fn entries(
    directory: &str,
    image: Option<&Image>,
    volumes: &Volumes,
    project: &Project,
) -> BTreeSet<String> {
    let in_image = image.and_then(|image| {
        Some(image.root.join(&mettle_images::resolve(&image.root, directory).ok()?[1..]))
    });
    let mut reals = Vec::from_iter(in_image);
    let mut entries = BTreeSet::new();
    for (target, source) in &volumes.mounts {
        let source = project.directory.join(source);
        if let Ok(rest) = Path::new(directory).strip_prefix(target) {
            reals.push(source.join(rest));
        } else if let Some(name) =
            Path::new(target).strip_prefix(directory).ok().and_then(|rest| rest.iter().next())
        {
            entries.insert(name.to_string_lossy().into_owned());
        }
    }
    let listed = reals.into_iter().filter_map(|real| real.read_dir().ok()).flatten().flatten();
    entries.extend(listed.map(|entry| entry.file_name().to_string_lossy().into_owned()));
    entries
}

/// Returns a script for each command of the service's first template.
pub(crate) fn scripts(
    service: &str,
    image: Option<&Image>,
    volumes: &Volumes,
    project: &mut Project,
) -> String {
    let mut templates = entries(TEMPLATES, image, volumes, project).into_iter();
    let Some(first) = templates.next() else { return String::new() };
    let directory = format!("{TEMPLATES}/{first}");
    let names = entries(&directory, image, volumes, project)
        .into_iter()
        .filter(|name| !name.starts_with(HELPER));
    let mut names: Vec<String> = names.collect();
    let ignored = &mut project.draft.ignored;
    ignored.extend(
        templates
            .map(|name| format!("the test template {name} of {service}: a system file has one")),
    );
    let mut tables = String::new();
    let mut has_driver = false;
    for (prefix, phase, is_exclusive) in PREFIXES {
        let is_driver = prefix.ends_with("driver_");
        for (index, name) in names.extract_if(.., |name| name.starts_with(prefix)).enumerate() {
            if is_exclusive && (index > 0 || is_driver && has_driver) {
                ignored.push(format!(
                    "the command {name} of {service}, which must not run with an earlier one"
                ));
                continue;
            }
            has_driver |= is_driver;
            let command = list([format!("{directory}/{name}")]);
            let _ = write!(
                tables,
                "\n[[script]]\nphase = \"{phase}\"\non = {}\nname = {}\ncommand = {command}\n",
                string(service),
                string(&name)
            );
        }
    }
    ignored.extend(
        names
            .iter()
            .map(|name| format!("{directory}/{name} of {service}, whose prefix is unknown")),
    );
    tables
}
