//! A system file with a toy server, and a client for each model and language.

use crate::draft::{Draft, SYSTEM_FILE, list};

/// The line of a client's template that the requests of its model replace.
const REQUESTS: &str = "REQUESTS";

/// Each model, with its requests and their results.
const MODELS: [(&str, &[&str]); 11] = [
    ("map", &["put [key,value]", "get key: the value, or null"]),
    (
        "register",
        &["write value", "read: the value, or null", "cas [old,new]: whether it set the value"],
    ),
    ("log", &["append value", "read: the list of all values, oldest first"]),
    (
        "list-append",
        &[
            r#"txn [["append",key,value],["r",key,null],...]: the same steps, with the list for each null"#,
        ],
    ),
    (
        "rw-register",
        &[
            r#"txn [["w",key,value],["r",key,null],...]: the same steps, with the value for each null"#,
        ],
    ),
    ("set", &["add value", "read: the list of all values"]),
    ("counter", &["add amount", "read: the sum"]),
    (
        "bank",
        &[
            r#"transfer {"from":0,"to":3,"amount":20}"#,
            "read: the balances of the accounts 0 to 4, which begin with 100",
        ],
    ),
    (
        "queue",
        &[
            "enqueue value",
            "dequeue: one value, or null",
            "drain: the list of all values that were left",
        ],
    ),
    ("lock", &["acquire: the fencing token, or null if another client has the lock", "release"]),
    (
        "kafka",
        &[
            "send [key,value]: the offset",
            "poll [key,...]: this consumer's next records, each [key,offset,value]",
            "read [key,...]: all records of those keys",
        ],
    ),
];

struct Language {
    name: &'static str,
    file: &'static str,
    source: &'static str,
    build: Option<&'static str>,
    command: &'static [&'static str],
    /// Further keys of `[clients]`.
    keys: &'static str,
}

const LANGUAGES: [Language; 5] = [
    Language {
        name: "python",
        file: "client.py",
        source: include_str!("../templates/client.py"),
        build: None,
        command: &["python3", "client.py"],
        keys: "",
    },
    Language {
        name: "go",
        file: "client.go",
        source: include_str!("../templates/client.go"),
        build: Some("go build -o client client.go"),
        command: &["./client"],
        keys: "",
    },
    Language {
        name: "java",
        file: "Client.java",
        source: include_str!("../templates/Client.java"),
        build: Some("javac -d classes Client.java"),
        command: &[
            "java",
            "-Xshare:auto",
            "-XX:+UseSerialGC",
            "-XX:TieredStopAtLevel=1",
            "-cp",
            "/classes",
            "Client",
        ],
        keys: "mount.\"/classes\" = \"classes\"\n",
    },
    Language {
        name: "node",
        file: "client.js",
        source: include_str!("../templates/client.js"),
        build: None,
        command: &["node", "client.js"],
        keys: "",
    },
    Language {
        name: "rust",
        file: "client.rs",
        source: include_str!("../templates/client.rs"),
        build: Some("rustc --edition 2021 -O client.rs"),
        command: &["./client"],
        keys: "",
    },
];

pub(crate) struct Client {
    model: &'static (&'static str, &'static [&'static str]),
    language: &'static Language,
}

/// Returns the choice with a name, or the first.
fn choose<T>(
    what: &str,
    all: &'static [T],
    name_of: fn(&T) -> &str,
    name: Option<&str>,
) -> Result<&'static T, String> {
    all.iter().find(|choice| name.is_none_or(|name| name == name_of(choice))).ok_or_else(|| {
        let names: Vec<&str> = all.iter().map(name_of).collect();
        format!("unknown {what} {:?}: write one of {}", name.unwrap_or_default(), names.join(", "))
    })
}

impl Client {
    pub(crate) fn choose(model: Option<&str>, language: Option<&str>) -> Result<Client, String> {
        Ok(Client {
            model: choose("model", &MODELS, |model| model.0, model)?,
            language: choose("language", &LANGUAGES, |language| language.name, language)?,
        })
    }

    /// Adds the client's source to a draft, and returns its table.
    pub(crate) fn add_to(&self, draft: &mut Draft) -> String {
        let Language { file, source, build, command, keys, .. } = self.language;
        let (model, requests) = self.model;
        let lines = source.lines().flat_map(|line| match line.strip_suffix(REQUESTS) {
            Some(prefix) => requests.iter().map(|request| format!("{prefix}{request}\n")).collect(),
            None => vec![format!("{line}\n")],
        });
        draft.files.push((file, lines.collect()));
        draft.steps.extend(build.map(str::to_owned));
        format!(
            "\n# The clients perform the operations that Mettle draws, and the model checks their history.\n\
             [clients]\nmodel = \"{model}\"\ncommand = {}\n{keys}",
            list(*command)
        )
    }
}

pub(crate) fn draft(client: &Client) -> Draft {
    let mut draft = Draft::default();
    let table = client.add_to(&mut draft);
    let system = include_str!("../templates/system.toml").replace("MODEL", client.model.0) + &table;
    draft.files.insert(0, (SYSTEM_FILE, system));
    draft.files.push(("server.py", include_str!("../templates/server.py").to_owned()));
    draft
}
