//! Tests of reading projects: against Docker Compose itself, and with bad input.
#![allow(clippy::unwrap_used, reason = "the helpers are test code too")]

#[macro_use]
extern crate mettle_testing;

use std::fs;
use std::path::Path;
use std::process::Command;

use mettle_compose::{Project, Variables};
use mettle_testing::Need;

fn main() -> std::process::ExitCode {
    mettle_testing::main()
}

const COMPOSE: Need = Need {
    what: "docker-compose 2.24 or later, such as conda-forge's",
    is_met: || {
        let output = Command::new("docker-compose").args(["version", "--short"]).output();
        output.is_ok_and(|it| it.status.success() && !it.stdout.starts_with(b"1."))
    },
    is_installed_by_ci: false,
};

const SHELL: [(&str, &str); 3] =
    [("FROM_SHELL", "shell"), ("BOTH", "shell"), ("HOME", "/home/nobody")];

/// The projects in `tests/projects`. Each has the output of `docker-compose config` in `expected.json`.
const PROJECTS: [&str; 4] = ["variables", "overrides", "extends", "syntax"];

/// Copies a project to a directory with a name that needs normalising.
fn copy(name: &str, change: fn(String) -> String) -> (tempfile::TempDir, std::path::PathBuf) {
    fn copy_all(from: &Path, to: &Path, change: fn(String) -> String) {
        if from.is_dir() {
            fs::create_dir(to).unwrap();
            for entry in from.read_dir().unwrap().flatten() {
                copy_all(&entry.path(), &to.join(entry.file_name()), change);
            }
        } else {
            fs::write(to, change(fs::read_to_string(from).unwrap())).unwrap();
        }
    }
    let scratch = tempfile::tempdir().unwrap();
    let directory = scratch.path().join("My.App");
    copy_all(
        &Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/projects").join(name),
        &directory,
        change,
    );
    (scratch, directory)
}

fn load(directory: &Path, path: &str) -> Result<Project, String> {
    let shell: Variables = SHELL.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    Project::load(directory, &[path.to_owned()], &[], &shell)
}

/// Compose's output has no variables, short forms or further files, so reading it checks how those were resolved.
fn assert_same(directory: &Path, output: &str) {
    let resolved = directory.join("resolved");
    fs::create_dir(&resolved).unwrap();
    fs::write(
        resolved.join("compose.yaml"),
        output.replace("PROJECT_DIRECTORY", directory.to_str().unwrap()),
    )
    .unwrap();
    let profiles = ["*".to_owned()];
    let expected =
        Project::load(&resolved, &[".".to_owned()], &profiles, &Variables::new()).unwrap();
    let found = load(directory, ".").unwrap();
    assert_eq!((found.name, found.services.len()), (expected.name, expected.services.len()));
    for (found, expected) in found.services.iter().zip(&expected.services) {
        assert_eq!(found, expected);
    }
}

#[test]
fn a_project_means_what_compose_has_made_of_it_however_it_is_saved() {
    let changes: [fn(String) -> String; 3] = [
        |text| text,
        |text| format!("\u{feff}{}", text.replace('\n', "\r\n")),
        |text| text.trim_end().to_owned(),
    ];
    for (name, change) in PROJECTS.into_iter().flat_map(|name| changes.map(|change| (name, change)))
    {
        let (_scratch, directory) = copy(name, change);
        assert_same(&directory, &fs::read_to_string(directory.join("expected.json")).unwrap());
    }
}

#[test(needs(COMPOSE))]
fn a_project_means_what_compose_makes_of_it() {
    for name in PROJECTS {
        let (_scratch, directory) = copy(name, |text| text);
        let mut compose = Command::new("docker-compose");
        compose
            .env_clear()
            .envs(SHELL)
            .env("PATH", std::env::var_os("PATH").unwrap())
            .env("PWD", &directory);
        let output =
            compose.args(["config", "--format", "json"]).current_dir(&directory).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        assert_same(&directory, &String::from_utf8(output.stdout).unwrap());
    }
}

fn load_text(compose: &str, env: &str) -> Result<Project, String> {
    let scratch = tempfile::tempdir().unwrap();
    fs::write(scratch.path().join("compose.yaml"), compose).unwrap();
    fs::write(scratch.path().join(".env"), env).unwrap();
    load(scratch.path(), ".")
}

#[test]
fn bad_input_names_its_cause() {
    let of_service = [
        ("command: \"'\"", "unmatched quote"),
        ("user: '${UNSET:?set it}'", "the variable UNSET is missing: set it"),
        ("user: '${1}'", "no valid variable"),
        ("scale: 999", "999 containers"),
        ("depends_on: [a]", "depend on each other: a"),
        ("depends_on: [b]", "depends on b, which does not start"),
        ("extends: a", "extends itself"),
        ("extends: { file: compose.yaml, service: a }", "extends itself"),
        ("volumes: ['state:/data']", "`volumes` has no state"),
        ("volumes: ['/var/run/docker.sock:/run/docker.sock']", "docker.sock is not simulated"),
        ("network_mode: host", "`network_mode` is not simulated"),
        ("cap_add: [NET_ADMIN]", "`cap_add` is not simulated"),
        ("ulimits: { nofile: 64 }", "`ulimits` is not simulated"),
        ("networks: { default: { ipv4_address: 172.20.0.2 } }", "ipv4_address` is not simulated"),
        ("imgae: x", "`imgae`"),
        ("stop_grace_period: soon", "`stop_grace_period`"),
    ];
    let files = of_service
        .map(|(keys, cause)| (format!("services: {{ a: {{ image: x, {keys} }} }}"), cause));
    let others = [
        ("- a list", "no `services`"),
        ("services: [", "line 1"),
        ("services: { a: 1 }", "`services.a` is no mapping"),
        ("services: { a: { command: x } }", "in the service a: it has neither `image` nor `build`"),
        ("include: [compose.yaml]", "includes itself"),
    ];
    for (compose, cause) in
        files.into_iter().chain(others.map(|(text, cause)| (text.to_owned(), cause)))
    {
        let error = load_text(&compose, "").unwrap_err();
        assert!(error.contains(cause), "{compose}: {error}");
    }
    let plain = "services: { a: { image: x } }";
    assert_eq!(load_text(plain, "A=1\nB='secret").unwrap_err(), ".env:2: its quote is not closed");
    let doubling = format!("A=x\n{}", "A=$A$A$A$A$A$A$A$A\n".repeat(20));
    assert!(load_text(plain, &doubling).unwrap_err().contains("exceeds the limit of 32 MiB"));
}

#[test]
fn only_namesakes_with_one_image_are_replicas() {
    let images = [
        ("db1", "x"),
        ("db-2", "x"),
        ("db", "x"),
        ("cache1", "x"),
        ("cache2", "y"),
        ("web_a", "z"),
        ("web_b", "z"),
    ];
    let services = images.map(|(name, image)| format!("{name}: {{ image: {image} }}"));
    let project = load_text(&format!("services: {{ {} }}", services.join(", ")), "").unwrap();
    let groups: Vec<String> =
        project.services.iter().map(|service| project.group(service)).collect();
    assert_eq!(groups, ["cache1", "cache2", "db", "db", "db", "web", "web"]);
}
