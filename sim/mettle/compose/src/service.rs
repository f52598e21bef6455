//! What one service runs, as far as its Compose file says.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use mettle_scenarios::system::{Condition, HealthCheck, Restart};
use serde_json::Value;

use crate::mounts::Mount;
use crate::reader::{ServiceReader, Variables};
use crate::yaml::{entries, flag, items, optional, text};
use crate::{env_file, words};

/// The longest time that a key may have (ns).
const TIME_NS_MAX: u128 = 3_600_000_000_000;

/// A service. What it leaves unset comes from its image.
#[derive(Debug, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct Service {
    pub name: String,
    /// The name of its image.
    pub image: String,
    pub is_built: bool,
    pub(crate) replicas: u32,
    /// Whether another service waits for it to complete.
    pub(crate) is_job: bool,
    pub(crate) entry_point: Option<Vec<String>>,
    pub(crate) command: Vec<String>,
    /// A variable without a value is removed from those of the image.
    pub(crate) environment: BTreeMap<String, Option<String>>,
    pub(crate) user: Option<String>,
    pub(crate) directory: Option<String>,
    pub(crate) host_name: Option<String>,
    pub(crate) domain_name: Option<String>,
    pub(crate) container_name: Option<String>,
    /// Its networks, with its aliases on each.
    pub(crate) networks: BTreeMap<String, BTreeSet<String>>,
    /// The further names by which it reaches other services, after their own.
    pub(crate) links: BTreeSet<(String, String)>,
    /// Further names, before their addresses.
    pub(crate) extra_hosts: BTreeSet<(String, String)>,
    pub(crate) dependencies: BTreeMap<String, Dependency>,
    pub(crate) health_check: HealthCheck,
    pub(crate) restart: Restart,
    pub(crate) has_init: bool,
    pub(crate) stop_signal: Option<String>,
    pub(crate) stop_ns: Option<u64>,
    /// By their paths in the container.
    pub(crate) mounts: BTreeMap<String, Mount>,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Dependency {
    pub(crate) condition: Condition,
    pub(crate) is_required: bool,
}

fn command(fields: &Value, key: &str) -> Result<Option<Vec<String>>, String> {
    match &fields[key] {
        Value::Null => Ok(None),
        Value::Array(words) => Ok(Some(words.iter().map(text).collect())),
        line => words::split(&text(line))
            .map(Some)
            .ok_or_else(|| format!("`{key}` has an unmatched quote or parenthesis")),
    }
}

/// Reads a duration such as `1m30s`. Zero is the same as none.
fn time_ns(fields: &Value, key: &str) -> Result<Option<u64>, String> {
    let Some(text) = optional(&fields[key]) else { return Ok(None) };
    let time = humantime::parse_duration(&text).map_err(|error| format!("`{key}`: {error}"))?;
    Ok(Some(time.as_nanos().min(TIME_NS_MAX) as u64).filter(|ns| *ns > 0))
}

fn health_check(fields: &Value) -> Result<HealthCheck, String> {
    let test = match &fields["test"] {
        _ if flag(&fields["disable"]) == Some(true) => vec!["NONE".to_owned()],
        Value::String(line) => vec!["CMD-SHELL".to_owned(), line.clone()],
        words => items(words).iter().map(text).collect(),
    };
    if test.first().is_some_and(|kind| !["CMD", "CMD-SHELL", "NONE"].contains(&kind.as_str())) {
        return Err("`healthcheck.test` must begin with CMD, CMD-SHELL or NONE".to_owned());
    }
    Ok(HealthCheck {
        test,
        timeout_ns: time_ns(fields, "timeout")?,
        interval_ns: time_ns(fields, "interval")?,
    })
}

fn restart(fields: &Value) -> Result<Restart, String> {
    let policy = &fields["deploy"]["restart_policy"];
    let written =
        optional(&policy["condition"]).or_else(|| policy.is_object().then(|| "any".to_owned()));
    let written = written.unwrap_or_else(|| text(&fields["restart"]));
    match written.split(':').next().unwrap_or_default() {
        "" | "no" | "none" | "false" => Ok(Restart::Never),
        "on-failure" => Ok(Restart::OnFailure),
        "always" | "unless-stopped" | "any" => Ok(Restart::Always),
        _ => Err(format!("{written:?} is no restart policy")),
    }
}

fn dependencies(
    fields: &Value,
    links: &BTreeSet<(String, String)>,
) -> Result<BTreeMap<String, Dependency>, String> {
    let linked = links.iter().map(|(name, _)| {
        (name.clone(), Dependency { condition: Condition::Started, is_required: true })
    });
    let mut all: BTreeMap<_, _> = linked.collect();
    for (name, dependency) in entries(&fields["depends_on"]) {
        let condition = match text(&dependency["condition"]).as_str() {
            "" | "service_started" => Condition::Started,
            "service_healthy" => Condition::Ready,
            "service_completed_successfully" => Condition::Completed,
            other => return Err(format!("{other:?} is no condition of `depends_on`")),
        };
        all.insert(
            name.clone(),
            Dependency { condition, is_required: flag(&dependency["required"]).unwrap_or(true) },
        );
    }
    Ok(all)
}

/// Splits each text of a list in two. One without the separator is both halves.
fn halves(list: &Value, separator: char) -> BTreeSet<(String, String)> {
    let split = |line: String| {
        let (first, second) = line.split_once(separator).unwrap_or((&line, &line));
        (first.to_owned(), second.trim_matches(['[', ']']).to_owned())
    };
    items(list).iter().map(text).map(split).collect()
}

impl ServiceReader<'_> {
    pub(crate) fn read(&mut self, name: &str, fields: &Value) -> Result<Service, String> {
        let is_built = !fields["build"].is_null();
        let image = optional(&fields["image"])
            .or_else(|| is_built.then(|| format!("{}-{name}", self.project)));
        let replicas =
            optional(&fields["scale"]).or_else(|| optional(&fields["deploy"]["replicas"]));
        let replicas = replicas.map_or(Ok(1), |count| {
            count.parse().map_err(|_| format!("{count:?} is no number of replicas"))
        })?;
        let aliases = |network: &Value| items(&network["aliases"]).iter().map(text).collect();
        let mut networks: BTreeMap<_, _> =
            entries(&fields["networks"]).map(|(name, it)| (name.clone(), aliases(it))).collect();
        if networks.is_empty() {
            networks.insert("default".to_owned(), BTreeSet::new());
        }
        let links = halves(&fields["links"], ':');
        Ok(Service {
            name: name.to_owned(),
            image: image.ok_or("it has neither `image` nor `build`")?,
            is_built,
            replicas,
            is_job: false,
            entry_point: command(fields, "entrypoint")?,
            command: command(fields, "command")?.unwrap_or_default(),
            environment: self.environment(fields)?,
            user: optional(&fields["user"]),
            directory: optional(&fields["working_dir"]),
            host_name: optional(&fields["hostname"]),
            domain_name: optional(&fields["domainname"]),
            container_name: optional(&fields["container_name"]),
            networks,
            extra_hosts: halves(&fields["extra_hosts"], '='),
            dependencies: dependencies(fields, &links)?,
            links,
            health_check: health_check(&fields["healthcheck"])?,
            restart: restart(fields)?,
            has_init: flag(&fields["init"]) == Some(true),
            stop_signal: optional(&fields["stop_signal"]),
            stop_ns: time_ns(fields, "stop_grace_period")?,
            mounts: self.mounts(fields)?,
        })
    }

    fn environment(&mut self, fields: &Value) -> Result<BTreeMap<String, Option<String>>, String> {
        let own = entries(&fields["environment"])
            .map(|(name, value)| (name.clone(), value.as_str().map(str::to_owned)));
        let own: BTreeMap<String, Option<String>> = own.collect();
        let (mut values, mut visible) = (Variables::new(), Variables::new());
        if !fields["env_file"].is_null() {
            // A file's texts see the project's variables first, then the service's own, and then the earlier lines.
            visible.extend(
                own.iter().filter_map(|(name, value)| Some((name.clone(), value.clone()?))),
            );
            visible.extend(self.variables.clone());
            self.reader.spend(visible.values().map(String::len).sum())?;
        }
        for file in items(&fields["env_file"]) {
            let path = text(&file["path"]);
            let path = Path::new(&path);
            if flag(&file["required"]) != Some(false) || path.exists() {
                for name in env_file::read(
                    path,
                    file["format"] == "raw",
                    self.reader,
                    &visible,
                    &mut values,
                )? {
                    let description = format!("the variable {name} of {}", self.reader.shown(path));
                    self.reader.record(description, Some(values[&name].as_bytes()));
                }
            }
        }
        let all: BTreeMap<_, _> =
            values.into_iter().map(|(name, value)| (name, Some(value))).chain(own).collect();
        match all.iter().find(|(name, value)| {
            name.is_empty()
                || name.contains(['=', '\0'])
                || value.iter().any(|it| it.contains('\0'))
        }) {
            Some((name, _)) => Err(format!("{name:?} cannot be an environment variable")),
            None => Ok(all),
        }
    }
}
