//! Translates a Compose file. Each service becomes a role.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;

use mettle_scenarios::file::read_text;
use serde_json::{Map, Value};

use crate::draft::{Draft, SYSTEM_FILE, list, string};
use crate::project::Project;
use crate::service::{Condition, Service};
use crate::template::Client;
use crate::variables::Variables;

/// The most nodes of a simulation.
const NODES_MAX: u64 = 128;

const NO_CHECK: &str = r#"
# So far, only crashes, exits and the health checks fail a run. To check what clients see, replace this script with
# `[clients]`: `mettle init --model map` writes one. See "Test any program" in the manual.
[[script]]
phase = "final"
command = ["true"]
"#;

fn parse(path: &Path, variables: &mut Variables) -> Result<Map<String, Value>, String> {
    let text = read_text(path).map_err(|error| error.to_string())?;
    // YAML 1.2, which Compose follows, has only `true` and `false`.
    let options = serde_saphyr::options! { strict_booleans: true };
    let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n");
    let mut document: Value = serde_saphyr::from_str_with_options(&text, options)
        .map_err(|error| error.render_with_formatter(&serde_saphyr::UserMessageFormatter))?;
    variables.fill(&mut document)?;
    match document {
        Value::Object(fields) => Ok(fields),
        _ => Err("it is no Compose file: it has no `services`".to_owned()),
    }
}

/// Puts each service after those that it depends on.
fn in_order(mut waiting: Vec<Service>) -> Result<Vec<Service>, String> {
    let mut ordered = Vec::new();
    while !waiting.is_empty() {
        let names: Vec<String> = waiting.iter().map(|service| service.name.clone()).collect();
        let is_free =
            |service: &mut Service| !service.dependencies.keys().any(|name| names.contains(name));
        let before = ordered.len();
        ordered.extend(waiting.extract_if(.., is_free));
        if ordered.len() == before {
            return Err(format!("these services depend on each other: {}", names.join(", ")));
        }
    }
    Ok(ordered)
}

/// Returns `/etc/hosts`, which gives each node the names of its service.
fn hosts(roles: &[&Service]) -> String {
    let nodes = roles.iter().flat_map(|role| (0..role.replicas).map(|_| role.host_names.join(" ")));
    let lines =
        (1..).zip(nodes).map(|(number, names)| format!("10.0.0.{number} m{number} {names}\n"));
    format!("127.0.0.1 localhost\n{}{{ip}} {{name}}\n", lines.collect::<Vec<_>>().concat())
}

fn role_table(service: &Service, roles: &[&Service], ignored: &mut Vec<String>) -> String {
    let mut after = Vec::new();
    for (name, condition) in &service.dependencies {
        let other = roles.iter().find(|other| other.name == *name);
        let problem = match (condition, other) {
            (Condition::Started, Some(_)) => continue,
            (Condition::Healthy, Some(other)) if other.health_check.is_some() => {
                after.push(name);
                continue;
            }
            (Condition::Healthy, Some(_)) => "that has no `healthcheck` here",
            (Condition::Completed, _) => {
                "that is a setup script, which runs once all nodes are ready"
            }
            (_, None) => "that is no node",
        };
        ignored.push(format!("`depends_on` {name} of {}, because {problem}", service.name));
    }
    let mut table = format!("\n[[role]]\nname = {}\n", string(&service.name));
    if service.replicas > 1 {
        let _ = writeln!(table, "nodes = {}", service.replicas);
    }
    if !after.is_empty() {
        let _ = writeln!(table, "after = {}", list(after));
    }
    table += &service.keys;
    if let Some(command) = &service.health_check {
        let _ = writeln!(table, "ready.command = {}\nready.on_node = true", list(command));
    }
    table
}

fn system_file(
    name: &str,
    services: &[Service],
    clients: Option<String>,
    ignored: &mut Vec<String>,
) -> Result<String, String> {
    let is_setup = |service: &&Service| {
        services
            .iter()
            .any(|other| other.dependencies.get(&service.name) == Some(&Condition::Completed))
    };
    let (setups, roles): (Vec<_>, Vec<_>) = services.iter().partition(is_setup);
    let nodes = roles.iter().map(|role| role.replicas).fold(0, u64::saturating_add);
    if !(1..=NODES_MAX).contains(&nodes) {
        return Err(format!(
            "it has {nodes} containers, and a simulation has 1 to {NODES_MAX} nodes"
        ));
    }
    let mut text = format!(
        "title = {}\nwhy = \"The services must survive the default faults.\"\n\n[machine]\nfiles.\"/etc/hosts\" = {}\n",
        string(&format!("The services of {name}")),
        string(&hosts(&roles))
    );
    text.extend(roles.iter().map(|role| role_table(role, &roles, ignored)));
    for setup in &setups {
        let _ = write!(
            text,
            "\n[[script]]\nphase = \"setup\"\nname = {}\n{}",
            string(&setup.name),
            setup.keys
        );
    }
    let scripts: String = roles.iter().map(|role| &*role.scripts).collect();
    let has_check = clients.is_some() || !scripts.is_empty();
    Ok(text + &scripts + &clients.unwrap_or_default() + if has_check { "" } else { NO_CHECK })
}

pub(crate) fn translate(path: &Path, client: Option<&Client>) -> Result<Draft, String> {
    let directory =
        std::path::absolute(path).map_err(|error| error.to_string())?.with_file_name("");
    let mut variables = Variables::of(&directory)?;
    let mut document = parse(path, &mut variables)?;
    let Some(Value::Object(written)) = document.remove("services") else {
        return Err("it has no `services`".to_owned());
    };
    let own_name = document.remove("name").and_then(|name| Some(name.as_str()?.to_owned()));
    let name = own_name.unwrap_or_else(|| {
        directory.file_name().unwrap_or_default().to_string_lossy().to_lowercase()
    });
    let mut draft = Draft::default();
    // These only declare names, or hold what anchors have copied.
    document.retain(|key, _| !key.starts_with("x-") && !["version", "volumes"].contains(&&**key));
    draft.ignored.extend(document.keys().map(|key| format!("`{key}`")));
    draft.ignored.extend(
        variables.missing.iter().map(|name| format!("the variable {name}, which has no value")),
    );
    let mut project = Project {
        name,
        directory,
        variables,
        draft,
        unknown_keys: BTreeMap::new(),
        volume_users: BTreeMap::new(),
    };
    let mut services = Vec::new();
    for (name, definition) in written {
        services.extend(
            Service::read(&name, definition, &mut project)
                .map_err(|error| format!("in the service {name}: {error}"))?,
        );
    }
    let Project { name, mut draft, unknown_keys, volume_users, .. } = project;
    draft.ignored.extend(
        unknown_keys.iter().map(|(key, services)| format!("`{key}` of {}", services.join(", "))),
    );
    let shared = volume_users.iter().filter(|(_, services)| services.len() > 1);
    draft.ignored.extend(shared.map(|(volume, services)| {
        let services = services.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
        format!("that {services} share the volume {volume}: each has its own copy")
    }));
    let clients = client.map(|client| client.add_to(&mut draft));
    let text = system_file(&name, &in_order(services)?, clients, &mut draft.ignored)?;
    let notes = draft
        .ignored
        .iter()
        .map(|what| format!("# Ignored: {}\n", what.replace(char::is_control, " ")));
    draft.files.insert(0, (SYSTEM_FILE, notes.chain([text]).collect()));
    Ok(draft)
}
