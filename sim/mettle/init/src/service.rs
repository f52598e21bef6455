//! Reads one service of a Compose file. Each key that is taken is removed, so the rest can be named as ignored.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use mettle_scenarios::system::Image;
use serde_json::{Map, Value};

use crate::draft::{list, string};
use crate::project::{Project, items, text};
use crate::volumes::Volumes;
use crate::{composer, variables};

/// Where the archives of the images are expected, beside the Compose file.
const IMAGES: &str = "images";

/// What a service waits for in another.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Condition {
    Started,
    Healthy,
    Completed,
}

pub(crate) struct Service {
    pub(crate) name: String,
    pub(crate) replicas: u64,
    pub(crate) host_names: Vec<String>,
    pub(crate) dependencies: BTreeMap<String, Condition>,
    pub(crate) health_check: Option<Vec<String>>,
    /// The lines of its table that describe its program and its machine.
    pub(crate) keys: String,
    /// The tables of the test commands that it has.
    pub(crate) scripts: String,
}

/// A service that is being read, with the keys that are left.
struct Reader<'a> {
    name: &'a str,
    fields: Map<String, Value>,
    project: &'a mut Project,
}

impl Reader<'_> {
    fn take(&mut self, key: &str) -> Option<Value> {
        self.fields.remove(key).filter(|value| !value.is_null())
    }

    /// Removes one key from a table of the service, and names its others as ignored.
    fn take_within(&mut self, table: &str, key: &str) -> Option<Value> {
        let Value::Object(mut fields) = self.take(table)? else { return None };
        let value = fields.remove(key);
        for other in fields.keys() {
            self.project.ignore(&format!("{table}.{other}"), self.name);
        }
        value
    }

    fn words(&mut self, key: &str) -> Result<Option<Vec<String>>, String> {
        match self.take(key) {
            None => Ok(None),
            Some(Value::Array(words)) => Ok(Some(words.iter().map(text).collect())),
            Some(line) => shlex::split(&text(&line))
                .map(Some)
                .ok_or_else(|| format!("`{key}` has an unmatched quote")),
        }
    }

    /// Returns the path of the image's archive, and the image if that exists.
    fn image(&mut self) -> Result<(String, Option<Image>), String> {
        let is_built = self.take("build").is_some();
        let name = match self.take("image") {
            Some(name) => text(&name),
            None if is_built => format!("{}-{}", self.project.name, self.name),
            None if self.fields.contains_key("extends") => {
                return Err("`extends` is not followed: use the output of `docker compose config`"
                    .to_owned());
            }
            None => return Err("it has neither `image` nor `build`".to_owned()),
        };
        let file = format!("{IMAGES}/{}", mettle_images::archive_name(&name));
        let Project { directory, draft, .. } = &mut *self.project;
        if directory.join(&file).exists() {
            let image = mettle_images::open(directory, &file).map_err(|(problem, _)| problem)?;
            return Ok((file, Some(image)));
        }
        let save = mettle_images::save_command(&name, &file, is_built);
        for step in [format!("mkdir -p {IMAGES}"), save] {
            if !draft.steps.contains(&step) {
                draft.steps.push(step);
            }
        }
        Ok((file, None))
    }

    fn command(&mut self) -> Result<String, String> {
        Ok(match (self.words("entrypoint")?, self.words("command")?) {
            (None, None) => String::new(),
            (None, Some(arguments)) => format!("arguments = {}\n", list(arguments)),
            (Some(program), arguments) => {
                let words = program.into_iter().chain(arguments.unwrap_or_default());
                format!("command = {}\n", list(words.skip_while(String::is_empty)))
            }
        })
    }

    fn environment(&mut self) -> Result<BTreeMap<String, String>, String> {
        let mut environment = BTreeMap::new();
        for file in items(self.take("env_file")) {
            let path = self.project.directory.join(text(file.get("path").unwrap_or(&file)));
            if file["required"] != false || path.exists() {
                environment.extend(variables::read_file(&path)?);
            }
        }
        let pairs: Vec<(String, Option<String>)> = match self.take("environment") {
            Some(Value::Object(fields)) => fields
                .into_iter()
                .map(|(name, value)| (name, (!value.is_null()).then(|| text(&value))))
                .collect(),
            lines => {
                let split = |line: String| match line.split_once('=') {
                    Some((name, value)) => (name.to_owned(), Some(value.to_owned())),
                    None => (line, None),
                };
                items(lines).iter().map(text).map(split).collect()
            }
        };
        for (name, value) in pairs {
            let value = value.or_else(|| self.project.variables.get(&name).cloned());
            environment.extend(value.map(|value| (name, value)));
        }
        Ok(environment)
    }

    fn user(&mut self, image: Option<&Image>) -> Option<u32> {
        let user = text(&self.take("user")?);
        let id = mettle_images::user_id(image.map(|image| &*image.root), &user).ok();
        if id.is_none() {
            self.project.ignore("user", self.name);
        }
        id
    }

    fn host_names(&mut self) -> Vec<String> {
        let mut names = vec![self.name.to_owned()];
        names.extend(
            ["hostname", "container_name"]
                .into_iter()
                .filter_map(|key| self.take(key))
                .map(|name| text(&name)),
        );
        // All nodes are on one network.
        if let Some(Value::Object(networks)) = self.take("networks") {
            for (key, value) in
                networks.into_values().filter_map(|network| network.as_object().cloned()).flatten()
            {
                if key == "aliases" {
                    names.extend(items(Some(value)).iter().map(text));
                } else {
                    self.project.ignore(&format!("networks.{key}"), self.name);
                }
            }
        }
        let mut seen = BTreeSet::new();
        names.retain(|name| {
            !name.is_empty() && !name.contains(char::is_whitespace) && seen.insert(name.clone())
        });
        names
    }

    fn dependencies(&mut self) -> BTreeMap<String, Condition> {
        let condition = |value: &Value| match value["condition"].as_str() {
            Some("service_healthy") => Condition::Healthy,
            Some("service_completed_successfully") => Condition::Completed,
            _ => Condition::Started,
        };
        match self.take("depends_on") {
            Some(Value::Object(services)) => {
                services.iter().map(|(name, value)| (name.clone(), condition(value))).collect()
            }
            names => items(names).iter().map(|name| (text(name), Condition::Started)).collect(),
        }
    }

    fn health_check(&mut self) -> Option<Vec<String>> {
        let in_shell = |line: String| vec!["/bin/sh".to_owned(), "-c".to_owned(), line];
        match self.take_within("healthcheck", "test")? {
            Value::Array(words) => {
                let words: Vec<String> = words.iter().map(text).collect();
                match words.split_first()? {
                    (kind, rest @ [_, ..]) if kind == "CMD" => Some(rest.to_vec()),
                    (kind, rest @ [_, ..]) if kind == "CMD-SHELL" => Some(in_shell(rest.join(" "))),
                    _ => None,
                }
            }
            line => Some(in_shell(text(&line))),
        }
    }

    fn replicas(&mut self) -> Result<u64, String> {
        let written = self.take_within("deploy", "replicas").or(self.take("scale"));
        written.map_or(Ok(1), |count| {
            text(&count).parse().map_err(|_| format!("{count} is no number of replicas"))
        })
    }
}

impl Service {
    /// Returns `None` for a service that Compose would not start by default.
    pub(crate) fn read(
        name: &str,
        definition: Value,
        project: &mut Project,
    ) -> Result<Option<Service>, String> {
        let Value::Object(mut fields) = definition else { return Err("it is no table".to_owned()) };
        fields.retain(|key, _| !key.starts_with("x-"));
        let mut reader = Reader { name, fields, project };
        let replicas = reader.replicas()?;
        if replicas == 0 || !items(reader.take("profiles")).is_empty() {
            reader
                .project
                .draft
                .ignored
                .push(format!("the service {name}, which does not start by default"));
            return Ok(None);
        }
        let (file, image) = reader.image()?;
        let mut keys = format!("image = {}\n{}", string(&file), reader.command()?);
        if let Some(directory) = reader.take("working_dir") {
            let _ = writeln!(keys, "directory = {}", string(&text(&directory)));
        }
        if let Some(user) = reader.user(image.as_ref()) {
            let _ = writeln!(keys, "user = {user}");
        }
        for (name, value) in reader.environment()? {
            let is_bare =
                !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
            let _ = writeln!(
                keys,
                "env.{} = {}",
                if is_bare { name } else { string(&name) },
                string(&value)
            );
        }
        let volumes =
            Volumes::read(items(reader.take("volumes")), name, image.as_ref(), reader.project)?;
        keys += &volumes.keys();
        let service = Service {
            name: name.to_owned(),
            replicas,
            host_names: reader.host_names(),
            dependencies: reader.dependencies(),
            health_check: reader.health_check(),
            keys,
            scripts: composer::scripts(name, image.as_ref(), &volumes, reader.project),
        };
        for key in reader.fields.keys() {
            reader.project.ignore(key, name);
        }
        Ok(Some(service))
    }
}
