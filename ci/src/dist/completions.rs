//! Writes a program's shell completions. Its grammar is read from its help, so that no program carries a generator.

use std::path::Path;

use clap::builder::PossibleValuesParser;
use clap::{Arg, ArgAction, Command, ValueHint};
use clap_complete::{Generator as _, Shell};

/// Writes `SHELL/FILE` in `directory`, for each shell.
pub(super) fn write(program: &Path, directory: &Path) -> Result<(), String> {
    // Clap takes static names, so they and the help texts are leaked.
    let name = &*program.file_name().unwrap_or_default().to_string_lossy().into_owned().leak();
    let help = |words: &[&str]| {
        // The help shows the values of environment variables.
        let output = std::process::Command::new(program).env_clear().args(words).arg("-h").output();
        let output = output.ok().filter(|it| it.status.success());
        let output = output.ok_or_else(|| format!("`{name} {} -h` failed", words.join(" ")))?;
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    };
    let mut command = grammar(Command::new(name), &[], &help)?;
    for shell in [Shell::Bash, Shell::Fish, Shell::Zsh] {
        let directory = directory.join(shell.to_string());
        std::fs::create_dir_all(&directory)
            .and_then(|()| {
                std::fs::write(directory.join(shell.file_name(name)), script(shell, &mut command))
            })
            .map_err(|cause| format!("{}: {cause}", directory.display()))?;
    }
    Ok(())
}

fn script(shell: Shell, command: &mut Command) -> String {
    let (name, mut bytes) = (command.get_name().to_owned(), Vec::new());
    clap_complete::generate(shell, command, &name, &mut bytes);
    let script = String::from_utf8_lossy(&bytes);
    // For bash, clap_complete 4.6 spells a hyphen of the program's name in two ways, which never match.
    script.replace(&name.replace('-', "__subcmd__"), &name.replace('-', "__"))
}

/// Adds what the help of the subcommand `words` lists.
fn grammar(
    command: Command,
    words: &[&str],
    help: &dyn Fn(&[&str]) -> Result<String, String>,
) -> Result<Command, String> {
    let mut command = command.disable_help_flag(true).disable_help_subcommand(true);
    for (section, term, about) in entries(help(words)?.leak()) {
        if term.starts_with('-') {
            command = command.arg(option(term, about));
        } else if section == "Arguments:" {
            let count = if term.ends_with("...") { usize::MAX } else { 1 };
            let positional = Arg::new(term).num_args(1..=count).help(about);
            command = command.arg(positional.value_hint(ValueHint::AnyPath));
        } else if section == "Commands:" && term != "help" {
            let inner = Command::new(term).about(about);
            command = command.subcommand(grammar(inner, &[words, &[term]].concat(), help)?);
        }
    }
    Ok(command)
}

/// Returns the heading, the term and the unwrapped description of each entry of a help text.
fn entries(help: &str) -> Vec<(&str, &str, String)> {
    let (mut section, mut found) = ("", Vec::<(_, _, String)>::new());
    for line in help.lines().filter(|line| !line.is_empty()) {
        let text = line.trim_start();
        let is_listed = ["Commands:", "Arguments:"].contains(&section) || text.starts_with('-');
        match (line.len() - text.len(), found.last_mut()) {
            (0, _) => section = line,
            (2 | 6, _) if is_listed => {
                let (term, about) = text.split_once("  ").unwrap_or((text, ""));
                found.push((section, term, about.trim_start().to_owned()));
            }
            (_, Some((heading, _, about))) if *heading == section => {
                format!("{about} {text}").trim_start().clone_into(about);
            }
            _ => {}
        }
    }
    found
}

/// Reads a term such as `-s, --seed <N>`.
fn option(term: &'static str, about: String) -> Arg {
    let about = &*about.leak();
    let words = || term.split([' ', ',', '[', '=', '.']);
    let long = words().find_map(|word| word.strip_prefix("--"));
    let short = words().find_map(|word| word.strip_prefix('-')?.parse::<char>().ok());
    let values = about.split_once("[possible values: ").and_then(|(_, it)| it.split_once(']'));
    let arg = long.into_iter().fold(Arg::new(term), Arg::long).short(short);
    let arg = arg.help(about.split(" [").next().unwrap_or_default());
    match values {
        // An optional value follows `=`, so the next word is not one.
        _ if !term.contains(" <") => arg.action(ArgAction::SetTrue),
        Some((list, _)) => arg.value_parser(PossibleValuesParser::new(list.split(", "))),
        None => arg.value_hint(ValueHint::AnyPath),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bash_completes_a_flag_of_a_program_with_a_hyphen() {
        let run = Command::new("run").arg(Arg::new("seed").long("seed"));
        let script = script(Shell::Bash, &mut Command::new("a-b").subcommand(run));
        let ask = "COMP_WORDS=(a-b run --s) COMP_CWORD=2; _a__b a-b --s run; echo $COMPREPLY";
        let output = std::process::Command::new("bash").arg("-c").arg(script + ask).output();
        assert_eq!(output.unwrap().stdout, b"--seed\n");
    }

    #[test]
    fn commands_flags_and_values_are_read_back_from_the_help() {
        let about = "A description that is long enough to be wrapped. ".repeat(4);
        let run = Command::new("run").about(about.clone()).args([
            Arg::new("FILE").required(true),
            Arg::new("format").long("format").value_parser(["json", "text"]).help(about.clone()),
            Arg::new("quiet").short('q').long("quiet").action(ArgAction::SetTrue),
        ]);
        let original = Command::new("tool").term_width(80).subcommand(run);
        let help = |words: &[&str]| {
            let words = [&["tool"], words, &["-h"]].concat();
            Ok(original.clone().try_get_matches_from(words).unwrap_err().to_string())
        };
        let read = grammar(Command::new("tool"), &[], &help).unwrap();
        let run = read.find_subcommand("run").unwrap();
        assert_eq!(run.get_about().unwrap().to_string(), about.trim_end());
        let parses = |line: &str| read.clone().try_get_matches_from(line.split(' ')).is_ok();
        assert!(parses("tool run a --format json -q") && parses("tool run --quiet a"));
        assert!(!parses("tool run a --format xml") && !parses("tool run a --other"));
    }
}
