//! Writes the few lines that a system file needs beside a Compose project. It copies nothing from the project.

use std::collections::BTreeMap;
use std::path::Path;

use mettle_compose::{IMAGES, Project};

use crate::draft::{Draft, SYSTEM_FILE, string};
use crate::template::Client;

const NO_CHECK: &str = r#"
# So far, only crashes, exits, health checks and test commands fail a run. To check what clients see, replace this
# script with your own tests as a `suite`, or with `[clients]`: `mettle init --model map` writes one.
[[script]]
phase = "final"
command = ["true"]
"#;

/// `path` is a file in `directory`, or `.` for those that Compose finds there.
pub(crate) fn draft(
    directory: &Path,
    path: &str,
    client: Option<&Client>,
) -> Result<Draft, String> {
    let directory = std::path::absolute(directory.join(".")).map_err(|error| error.to_string())?;
    let project = Project::load(&directory, &[path.to_owned()], &[], &Project::shell())?;
    let mut draft = Draft { notes: project.notes.clone(), ..Draft::default() };
    draft.notes.extend(project.check_sharing()?);
    let mut groups = BTreeMap::<_, Vec<&str>>::new();
    for service in &project.services {
        groups.entry(project.group(service)).or_default().push(&service.name);
    }
    let groups = groups.iter().filter(|(_, services)| services.len() > 1);
    draft.notes.extend(
        groups.map(|(group, all)| format!("{} are replicas, in the group {group}", all.join(", "))),
    );

    let mut missing = project.archives()?;
    missing.retain(|file, _| !directory.join(file).exists());
    if !missing.is_empty() {
        let quoted = shlex::try_quote(path).map_err(|error| error.to_string())?;
        let compose = if path == "." {
            "docker compose".to_owned()
        } else {
            format!("docker compose -f {quoted}")
        };
        if project.services.iter().any(|service| service.is_built) {
            draft.steps.push(format!("{compose} build"));
        }
        draft.steps.push(format!("{compose} pull --policy missing --ignore-buildable"));
        draft.steps.push(format!("mkdir -p {IMAGES}"));
        draft
            .steps
            .extend(missing.iter().map(|(file, image)| mettle_images::save_command(image, file)));
    }
    let check = client.map_or_else(|| NO_CHECK.to_owned(), |client| client.add_to(&mut draft));
    let text = format!(
        "title = \"The services of the Compose project\"\nwhy = \"They must survive the default faults.\"\ncompose = {}\n{check}",
        string(path)
    );
    draft.files.insert(0, (SYSTEM_FILE, text));
    Ok(draft)
}
