//! Generates `docs/reference/scenario-keys.md` from the declarations of the settings.

use std::fmt::Write as _;

use crate::reader::{Form, KeySpec};

const HEAD: &str = "\
# Scenario keys

<!-- Generated from scenarios/src/settings: UPDATE_EXPECT=1 cargo test -p mettle-scenarios -->

`title`, `why` and `[cluster]` are required. A *time* is a Go duration such as `\"250ms\"`. Where a value may be *drawn*, it can
also be a range (`\"5s..20s\"`, `\"1..40\"`) or, for a number, a list (`[1, 4, 16]`), and each seed draws from it.

| top-level key | meaning |
|---|---|
| `title`, `why` | What the scenario shows, and why it is worth running. |
| `extends` | The name or relative path of a scenario whose keys this one [inherits](../scenarios.md#extend-a-scenario). |
| `seeds` | The three seeds that `cargo ci all scenarios` runs. Default: `[1, 2, 3]`. |
| `unrestricted` | Whether faults may damage a quorum of disks. Members may then stop, but must not return wrong data. |
| `directed_tests` | `\"none\"` (default), `\"basic\"`, `\"all\"`, or a list of [directed tests](directed-tests.md). |
| `[[fault]]` | A [fault](faults.md). |
| `[[operation]]`, `[[watch]]` | A [scripted workload](../scenarios.md#scripted-workloads). |
";

#[test]
fn the_page_of_keys_is_current() {
    let mut page = HEAD.to_owned();
    for table in crate::scenario::keys() {
        section(table.key, &table, &mut page);
    }
    expect_test::expect_file!["../../../docs/reference/scenario-keys.md"].assert_eq(&page);
}

fn section(name: &str, table: &KeySpec, page: &mut String) {
    let Form::Table(keys) = &table.form else { return };
    let about = if table.description.is_empty() {
        String::new()
    } else {
        format!("{}\n\n", table.description)
    };
    write!(
        page,
        "\n## [{name}]\n\n{about}| key | meaning | default | values |\n|---|---|---|---|\n"
    )
    .unwrap();
    for KeySpec { key, description, default, form, .. } in keys {
        let values = match form {
            Form::Table(_) => continue,
            Form::Flag => "true, false".to_owned(),
            Form::Word(words) => words.join(", "),
            Form::Whole(limits) => format!("{} to {}", limits.start(), limits.end()),
            Form::Number(limits) => format!("{} to {}, drawn", limits.start(), limits.end()),
            Form::Bytes => "a size such as `4KiB`, drawn".to_owned(),
            Form::Time => "a time".to_owned(),
            Form::Times => "a time, drawn".to_owned(),
            Form::Text | Form::Texts(_) | Form::Defined(_) => "a list".to_owned(),
        };
        assert!(!description.is_empty(), "[{name}] {key} has no description");
        writeln!(
            page,
            "| `{key}` | {description} | {} | {values} |",
            default.as_deref().unwrap_or("")
        )
        .unwrap();
    }
    for inner in keys {
        section(&format!("{name}.{}", inner.key), inner, page);
    }
}
