//! Builds the shell commands that reproduce and analyze a run.

use std::path::Path;

use mettle_cluster::target::executable::Programs;
use mettle_reports::commands::Commands;
pub(crate) use mettle_reports::commands::quoted;
use mettle_reports::commands::shell_word;
use mettle_scenarios::Plan;
use mettle_scenarios::invocation::command as sim;
use mettle_scenarios::planted::Plant;
use mettle_sweep::command_line;

use crate::args::RealArgs;
use crate::parent::Program;

/// Environment variable with the path of a plan that a library test runs instead of its seeds.
pub(crate) const PLAN: &str = "METTLE_SIM_PLAN";

/// Returns the `run` command for a scenario with the plan's seed and planted bugs.
pub(super) fn scenario(file: &Path, plan: &Plan, program: Program) -> String {
    planted(
        format!("{} --seed {}", with_faults(with_server(kept(file), program), program), plan.seed),
        &plan.plants,
    )
}

/// Appends `--faults`, if it was given.
pub(super) fn with_faults(command: String, program: Program) -> String {
    match program.faults.0 {
        "" => command,
        list => format!("{command} --faults {}", shell_word(list)),
    }
}

/// Appends a `--plant` flag for each planted bug.
pub(super) fn planted(command: String, plants: &[Plant]) -> String {
    plants.iter().fold(command, |command, plant| format!("{command} --plant {plant}"))
}

/// Returns the `real` command that repeats a run on real processes.
pub(super) fn real(file: &Path, args: &RealArgs, plan: &Plan) -> String {
    let mut words = vec![format!("{} real {}", sim(), quoted(file))];
    words.extend(args.server.iter().map(|server| format!("--server {}", quoted(server))));
    words.extend(args.server_flag.iter().map(|flag| shell_word(&format!("--server-flag={flag}"))));
    words.extend(args.mettle_promises.then(|| "--mettle-promises".to_owned()));
    format!("{} --members {} --seed {}", words.join(" "), plan.members, plan.seed)
}

/// Returns the command line of the current process.
pub(super) fn typed() -> String {
    command_line(sim(), std::env::args_os().skip(1))
}

/// Returns the `run` command for a saved plan, on the built-in server.
pub(super) fn kept(file: &Path) -> String {
    format!("{} run {}", sim(), quoted(file))
}

/// Appends the flags that select the program's executables and its known failures.
pub(crate) fn with_server(command: String, program: Program) -> String {
    let known = program.known.map(|(name, _)| format!("--known {}", quoted(name)));
    program.executables.map(flags).into_iter().chain(known).fold(command, |all, it| all + " " + &it)
}

/// Returns the flags that select these executables.
pub(super) fn flags(executables: &Programs) -> String {
    let words = executables.args().into_iter().map(|arg| shell_word(&arg.to_string_lossy()));
    words.collect::<Vec<_>>().join(" ")
}

/// Returns the `cargo test` command that runs a plan in a library test.
pub(super) fn test(name: &str, file: &Path) -> String {
    format!("{PLAN}={} cargo test {name} -- --exact", quoted(file))
}

/// Returns all follow-up commands for a report. `again` is the command that reproduces its run.
pub(super) fn commands(folder: &Path, again: &str) -> Commands {
    Commands { again: again.to_owned(), ..Commands::of(sim(), folder) }
}

/// Returns only the reproduce command. This is for runs of real or custom servers, which `shrink`, `why` and `replay`
/// do not support.
pub(super) fn only(again: &str) -> Commands {
    Commands { again: again.to_owned(), ..Commands::default() }
}

#[cfg(test)]
mod tests {
    use mettle_server::probe::NAMES;

    use super::*;
    use crate::planner;

    #[test]
    fn a_path_is_quoted_as_one_shell_argument() {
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
        assert_eq!(commands(Path::new("a b"), "").replay, "cargo sim replay 'a b'");
        assert_eq!(kept(Path::new("scenarios/x.json")), "cargo sim run scenarios/x.json");
    }

    #[test]
    fn seed_and_plants_are_named() {
        let text = "title = 't'\nwhy = 'w'\n[cluster]\n";
        let drawn = mettle_scenarios::parse("x", "faults/x", text, NAMES).unwrap();
        let plants = ["C1@m2".parse().unwrap(), "R2".parse().unwrap()];
        let plan = planner::plan(&drawn, 7, &plants);
        assert_eq!(
            scenario(Path::new("scenarios/faults/x.toml"), &plan, Program::SIMULATOR),
            "cargo sim run scenarios/faults/x.toml --seed 7 --plant R2 --plant C1@m2"
        );
    }
}
