//! The commands, flags, aliases, environment variables and values that clap derives.

use std::collections::BTreeSet;

use clap::Args as _;
use mettle_sweep::flags::{MergeFlags, SweepFlags};
use rustdoc_types::ItemEnum;

use crate::attributes::{Options, rename};
use crate::crates::{Crates, Key};
use crate::shapes::{self, Shapes};
use crate::signatures::mentioned;

const ATTRIBUTES: [&str; 4] = ["arg", "command", "value", "clap"];
const ALIASES: [&str; 4] = ["alias", "aliases", "visible_alias", "visible_aliases"];

/// The subcommand with which a program starts its own child processes.
const INTERNAL: &str = "child";

/// The released parser of `cargo mettle`, which now uses clap's builder.
const CARGO_METTLE: &str = "mettle::tools::command::Command";

pub(crate) fn compare(old: &Crates, new: &Crates) -> Vec<String> {
    let mut current = all(new);
    current.insert(CARGO_METTLE.to_owned(), built(&crate::cargo_mettle::grammar()));
    // The derived parsers include these flags, which are built by hand.
    let shared = clap::Command::new("").subcommands([
        SweepFlags::augment_args(clap::Command::new("sweep")),
        MergeFlags::augment_args(clap::Command::new("merge")),
    ]);
    for parser in current.values_mut().filter(|parser| parser.contains("merge")) {
        parser.extend(built(&shared));
    }
    shapes::compare("argument", &all(old), &current)
}

/// Like [`arguments`], for a command that is not derived.
fn built(command: &clap::Command) -> BTreeSet<String> {
    let spellings = command.get_arguments().flat_map(|argument| {
        argument.get_long().into_iter().chain(argument.get_all_aliases().into_iter().flatten())
    });
    let flags = spellings.map(|name| format!("--{name}"));
    let positional = (1..=command.get_positionals().count()).map(|it| format!("<{it}>"));
    let mut found: BTreeSet<String> = flags.chain(positional).collect();
    for inner in command.get_subcommands() {
        found.extend(built(inner).iter().map(|it| format!("{} {it}", inner.get_name())));
        found.insert(inner.get_name().to_owned());
    }
    found
}

pub(crate) fn all(crates: &Crates) -> Shapes {
    let parsers = crates.keys().filter(|key| crates.derives(*key, "Parser"));
    parsers.map(|key| (crates.path(key), arguments(crates, key))).collect()
}

/// Returns what a struct, enum or variant accepts, such as `run --seed`.
fn arguments(crates: &Crates, key: Key) -> BTreeSet<String> {
    let container = Options::of(crates.item(key), &ATTRIBUTES);
    let (mut found, mut positional) = (BTreeSet::new(), 0);
    for member in crates.members(key) {
        let options = Options::of(crates.item(member), &ATTRIBUTES);
        let name = rename(crates.name(member), container.get("rename_all").unwrap_or("kebab-case"));
        let name = options.get("name").or(options.get("id")).unwrap_or(&name);
        if options.has("skip") || (options.has("hide") && name == INTERNAL) {
            continue;
        }
        let is_variant = matches!(crates.item(member).inner, ItemEnum::Variant(_));
        let is_flat =
            options.has("flatten") || name == "0" || (!is_variant && options.has("subcommand"));
        let mut inner =
            if is_variant { BTreeSet::from([member]) } else { mentioned(crates, member) };
        inner.retain(|it| is_variant || is_flat || crates.derives(*it, "ValueEnum"));
        let inner: Vec<String> = inner.into_iter().flat_map(|it| arguments(crates, it)).collect();
        if is_flat {
            found.extend(inner);
            continue;
        }
        let mut spellings = if is_variant {
            [options.all(&ALIASES), vec![name.to_owned()]].concat()
        } else {
            flags(name, &options)
        };
        if spellings.is_empty() {
            positional += 1;
            spellings.push(format!("<{positional}>"));
        }
        for spelling in spellings {
            found.extend(inner.iter().map(|it| format!("{spelling} {it}")));
            found.insert(spelling);
        }
    }
    found
}

fn flags(name: &str, options: &Options) -> Vec<String> {
    let variable = rename(name, "SCREAMING_SNAKE_CASE");
    let mut flags = Vec::new();
    for (keys, prefix, default) in [
        (&["long"][..], "--", name),
        (&ALIASES[..], "--", ""),
        (&["short", "short_alias", "visible_short_alias"][..], "-", &name[..1]),
        (&["env"][..], "$", variable.as_str()),
    ] {
        for value in options.all(keys) {
            flags.push(format!("{prefix}{}", if value.is_empty() { default } else { &value }));
        }
    }
    flags
}
