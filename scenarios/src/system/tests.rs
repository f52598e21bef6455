//! Tests the reader of system files, and its messages.

use super::*;

const ROLE: &str = "[[role]]\ncommand = ['server']\n";

/// Parses a file beside this crate's manifest.
fn parse(text: &str, settings: &[(&str, &str)]) -> Result<SystemFile, LoadError> {
    let settings = settings.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
    SystemFile::parse(&Path::new(env!("CARGO_MANIFEST_DIR")).join("system.toml"), text, &settings)
}

#[test]
fn variables_and_files_beside_it_are_resolved() {
    let text = "date = '2028-03-01'\nvariables = { a = '1', b = '2' }\nmachine.env.A = '{a}'\n\
                [[role]]\ncommand = ['x', '{b} {id} {c {a}}', './Cargo.toml', 'src']\nmount = { '/s/' = 'src' }";
    let file = parse(text, &[("b", "{a}")]).unwrap();
    let program = &file.roles[0].program;
    assert_eq!(program.command, ["x", "{a} {id} {c 1}", "/app/Cargo.toml", "src"]);
    assert_eq!(program.env["A"], "1");
    assert!(program.mounts["/app/Cargo.toml"].is_file() && program.mounts["/s"].is_dir());
    assert_eq!((file.date, file.faults), (Some(1_835_481_600), None));
}

#[test]
fn a_mistake_is_named_with_its_line() {
    for (before, after, line, problem) in [
        ("rol = 1\n", "", 1, "did you mean `role`?"),
        ("", "redy.port = 1", 3, "did you mean `ready`?"),
        ("", "ready = {}", 3, "`ready` is empty"),
        ("", "ready.port = 70000", 3, "65535"),
        ("", "mount = { '/a' = 'none' }", 3, "cannot mount"),
        ("", "files = { 'a' = '' }", 3, "\"a\" cannot be a path"),
        ("", "env.A = 1", 3, "must be a string"),
        ("", "[clients]\ncommand = ['./none']", 4, "there is no file"),
        ("", "[clients]\ncommand = ['c']\nrole = 'db'", 5, "unknown initial role `db`"),
        ("", "[[script]]\ncommand = ['s']", 3, "`phase` is missing"),
        ("", "[[script]]\ncommand = []", 4, "`command` names no program"),
        ("", "leader.until = 'x'", 3, "either a `line` or a `command`"),
        ("", "[clients]\ncommand = ['c']\nmodel = 'lst-append'", 5, "did you mean `list-append`?"),
        ("", "[clients]\ncommand = ['c']\ngenerator = ['g']", 3, "needs a `checker`"),
        ("", "[clients]\ncommand = ['c']\nfinal = []", 5, "only to the model `custom`"),
        ("", "[clients]\ncommand = ['c']\nlost_writes = '61m'", 5, "at most an hour"),
        ("", "[[script]]\ncommand = ['s']\nphase = 'restart'", 5, "add `on = "),
        ("", "[[script]]\ncommand = ['s']\non = 'db'", 5, "unknown role `db`"),
        ("", "[[action]]\ncommand = ['a']", 3, "`name` is missing"),
        ("", "[[action]]\ncommand = ['a']\nrun = 'restart'\nundo = ['b']", 6, "has no `undo`"),
        ("allow = ['exit']\n", "", 1, "did you mean `exits`?"),
        ("date = '2027-02-29'\n", "", 1, "is not a day"),
        ("recover_within = '0s'\n", "", 1, "out of range"),
        ("variables.id = ''\n", "", 1, "rename the variable"),
    ] {
        let error = parse(&[before, ROLE, after].concat(), &[]).unwrap_err().to_string();
        assert!(
            error.contains(&format!("system.toml:{line}:")) && error.contains(problem),
            "{error}"
        );
    }
    assert!(parse("", &[]).unwrap_err().to_string().contains("no `[[role]]`"));
    assert!(parse(ROLE, &[("a", "")]).unwrap_err().to_string().contains("no variable"));
}

#[test]
fn a_shell_variable_is_no_placeholder() {
    let value = |name: &str| (name == "id").then(|| "$".to_owned());
    assert_eq!(fill("${id} $${id} {id}{id} $ {id}", value), "${id} $${id} $$ $ $");
}

#[test]
fn a_word_without_a_dot_or_a_slash_is_at_first_no_file() {
    let file = parse("[[role]]\ncommand = ['LICENSE', 'LICENSE', './LICENSE']", &[]).unwrap();
    assert_eq!(file.roles[0].program.command, ["LICENSE", "LICENSE", "/app/LICENSE"]);
    let guesses: Vec<_> = file.file_words.iter().map(|it| (&*it.word, it.is_input)).collect();
    assert_eq!(guesses, [("LICENSE", false), ("./LICENSE", true)]);
}
