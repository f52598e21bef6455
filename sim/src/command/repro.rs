//! The commands that make the same run again, as a shell takes them.

use std::path::Path;

use mettle_reports::commands::Commands;
use mettle_scenarios::Plan;
use mettle_scenarios::invocation::command as sim;
use mettle_scenarios::planted::Plant;

use crate::args::RealArgs;

/// Names a plan to a test, which then runs it instead of its seeds.
pub(crate) const PLAN: &str = "METTLE_SIM_PLAN";

/// Of a scenario, its seed and its plants.
pub(super) fn scenario(file: &Path, plan: &Plan) -> String {
    planted(format!("{} run {} --seed {}", sim(), quoted(file), plan.seed), &plan.plants)
}

/// The same command with these bugs awake.
pub(super) fn planted(command: String, plants: &[Plant]) -> String {
    plants.iter().fold(command, |command, plant| format!("{command} --plant {plant}"))
}

/// Of a run of real processes.
pub(super) fn real(file: &Path, args: &RealArgs, plan: &Plan) -> String {
    let mut words = vec![format!("{} real {}", sim(), quoted(file))];
    words.extend(args.server.iter().map(|server| format!("--server {}", quoted(server))));
    words.extend(args.server_flag.iter().map(|flag| shell_word(&format!("--server-flag={flag}"))));
    words.extend(args.mettle_promises.then(|| "--mettle-promises".to_owned()));
    format!("{} --members {} --seed {}", words.join(" "), plan.members, plan.seed)
}

/// The command of this process.
pub(super) fn typed() -> String {
    let words = std::env::args_os().skip(1).map(|word| shell_word(&word.to_string_lossy()));
    std::iter::once(sim().to_owned()).chain(words).collect::<Vec<_>>().join(" ")
}

/// Of a plan that was kept.
pub(super) fn kept(file: &Path) -> String {
    format!("{} run {}", sim(), quoted(file))
}

/// Of a plan that a test runs by itself.
pub(super) fn test(name: &str, file: &Path) -> String {
    format!("{PLAN}={} cargo test {name} -- --exact", quoted(file))
}

/// Of a report folder.
pub(super) fn replay(folder: &Path) -> String {
    format!("{} replay {}", sim(), quoted(folder))
}

/// Of a search for a smaller run than that of a report folder.
pub(super) fn shrink(folder: &Path) -> String {
    format!("{} shrink {}", sim(), quoted(folder))
}

/// Of the question why a report's run failed.
pub(super) fn why(folder: &Path) -> String {
    format!("{} why {}", sim(), quoted(folder))
}

/// The same command about what this checker found.
pub(super) fn about(command: &str, checker: &str) -> String {
    format!("{command} --checker {}", mettle_scenarios::checks::id(checker))
}

/// All that can be done with a report. `again` makes its run again.
pub(super) fn commands(folder: &Path, again: &str) -> Commands {
    let (replay, shrink, why) = (replay(folder), shrink(folder), why(folder));
    Commands { again: again.to_owned(), shrink, why, replay }
}

/// For a run of another server than the simulated Mettle: `shrink`, `why` and `replay` would run that one instead.
pub(super) fn only(again: &str) -> Commands {
    Commands { again: again.to_owned(), ..Commands::default() }
}

/// A path as one word of a shell, and not as an option.
pub(crate) fn quoted(path: &Path) -> String {
    let mut path = path.display().to_string();
    if path.starts_with('-') {
        path.insert_str(0, "./");
    }
    shell_word(&path)
}

fn shell_word(word: &str) -> String {
    let plain = |c: char| c.is_alphanumeric() || "/._-+=:,@%".contains(c);
    if !word.is_empty() && word.chars().all(plain) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use mettle_server::probe::NAMES;

    use super::*;
    use crate::planner;

    #[test]
    fn a_path_is_one_word_of_a_shell() {
        let words = [
            "target/reports/x-7",
            "a b",
            "it's",
            "$HOME/`x`",
            "a\nb",
            "",
            "~/x",
            "*",
            "--json",
            "größe",
            "a'b\"c\\d;e",
        ];
        for word in words {
            let script = format!("printf %s {}", quoted(Path::new(word)));
            let shell = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
            let seen = String::from_utf8(shell.stdout).unwrap();
            assert_eq!(seen.trim_start_matches("./"), word, "{script}");
        }
        assert_eq!(replay(Path::new("a b")), "cargo sim replay 'a b'");
        assert_eq!(kept(Path::new("scenarios/x.json")), "cargo sim run scenarios/x.json");
    }

    #[test]
    fn seed_and_plants_are_named() {
        let text = "title = 't'\nwhy = 'w'\n[cluster]\n";
        let drawn = mettle_scenarios::parse("x", "faults/x", text, NAMES).unwrap();
        let plants = ["C1@m2".parse().unwrap(), "R2".parse().unwrap()];
        let plan = planner::plan(&drawn, 7, &plants);
        assert_eq!(
            scenario(Path::new("scenarios/faults/x.toml"), &plan),
            "cargo sim run scenarios/faults/x.toml --seed 7 --plant R2 --plant C1@m2"
        );
    }
}
