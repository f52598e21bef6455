//! What a sweep says that it has reached, and the runs that feedback adds.

use std::collections::BTreeMap;
use std::process::Command;

use mettle_testing::Need;

use crate::project::Project;
use crate::support::{PTRACE, assert_has};

const STEPS: &str = include_str!("steps.c");

const GENHTML: Need = Need {
    what: "genhtml, from the package lcov",
    is_met: || Command::new("genhtml").arg("--version").output().is_ok(),
    is_installed_by_ci: true,
};

fn steps(name: &str, kind: &str, source: &str) -> Project {
    let role = format!("[[role]]\ncommand = ['./program', '{kind}']\nready.port = 7000");
    let clients = "[clients]\ncount = 1\nmodel = 'register'\ncommand = ['./program', 'client']";
    let keys = "faults = ['kill', 'pause']\nrecover_within = '1s'\nholds = false";
    let project = Project::new(name, keys, &[&role, clients]);
    project.compile(source);
    project
}

fn read(project: &Project, file: &str) -> String {
    std::fs::read_to_string(project.0.join(file)).unwrap()
}

/// Returns the items of a list on a page.
fn listed<'a>(page: &'a str, title: &str) -> &'a str {
    page.split_once(title).and_then(|(_, rest)| rest.split("</details>").next()).unwrap_or_default()
}

#[test(needs(PTRACE), slow)]
fn a_sweep_says_what_it_has_reached_and_changes_no_run() {
    let project = steps("coverage", "sound", STEPS);
    let parts =
        ["% of the code of program", "continued an earlier one", "with an identical result"];
    project.prints("sweep s.toml --seeds 1..11 --jobs 1 --twice", 0, &parts);
    let page = read(&project, "target/simulations/s/sweep.html");
    let never = listed(&page, "Functions that never ran");
    assert!(never.contains("<li>never_called</li>") && !never.contains("<li>save</li>"), "{never}");
    assert!(!listed(&page, "only after a fault").contains("<li>main</li>"));
}

#[test(needs(PTRACE), slow)]
fn shards_merge_what_they_have_reached() {
    let project = steps("coverage-shards", "sound", STEPS);
    let sweep = "sweep s.toml --seeds 0..24 --no-feedback --json";
    let whole = project.json(sweep, 0);
    for shard in [1, 2] {
        project.json(&format!("{sweep} --shard {shard}/2 --checkpoint {shard}.ndjson"), 0);
    }
    let merged = project.json("merge 1.ndjson 2.ndjson --json --lcov merged.info", 0);
    assert_eq!(merged["reached"]["programs"], whole["reached"]["programs"]);
    assert_has(&read(&project, "merged.info"), &["FNDA:1,main", "FNDA:0,never_called"]);
}

#[test(needs(PTRACE), slow)]
fn feedback_finds_a_bug_behind_four_steps_that_the_seeds_alone_miss() {
    let project = steps("feedback", "phase", STEPS);
    let sweep = "sweep s.toml --seeds 0..300 --jobs 1 --shrink-seconds 0 --json";
    assert_eq!(project.json(&format!("{sweep} --no-feedback"), 0)["runs"], 300);
    let [first, second] = [(); 2].map(|()| project.json(sweep, 1));
    assert_eq!((&first["runs"], &first["failures"]), (&second["runs"], &second["failures"]));
    let example = &first["groups"][0]["messages"][0];
    let (report, repro) = (example["report"].as_str().unwrap(), example["repro"].as_str().unwrap());
    assert!(report.contains("-continued-"), "{report}");
    project.prints(&format!("replay {report}"), 1, &["the process aborted"]);
    project.prints(repro.strip_prefix("mettle ").unwrap(), 1, &["the process aborted"]);
}

#[test(needs(PTRACE), slow)]
fn a_program_that_checks_its_own_code_is_not_blamed_for_the_breakpoints() {
    let check = "assert(*(volatile unsigned char *)never_called != 0xcc);\n    file = open(";
    let project = steps("self-check", "sound", &STEPS.replace("file = open(", check));
    project.prints("sweep s.toml --seeds 1..3", 0, &["reads its own code", "2 runs passed"]);
}

#[test(needs(PTRACE))]
fn a_library_is_covered_if_it_is_named() {
    let project = steps("library", "sound", STEPS);
    let parts = ["% of the code of libc.so", "no node has loaded a file for --cover libabsent"];
    project.prints("sweep s.toml --seeds 1 --twice --cover libc.so --cover libabsent", 0, &parts);
}

/// Each statement has a line of its own.
const BRANCHES: &str = r#"#include <stdlib.h>
    #include <unistd.h>
    static int unused(int x) {
        return x * 3;
    }
    static int classify(int x) {
        switch (x) {
        case 0:
            return 7;
        case 1:
            x += 2;
        case 2:
            return x;
        case 3:
        case 4:
            return 9;
        default:
            return unused(x);
        }
    }
    int main(int count, char **words) {
        int sum = 0;
        for (int x = 0; x < 3; x += 2)
            sum += classify(x);
        if (sum > 99)
            abort();
        while (!getenv("ONCE"))
            sleep(1);
        return 0;
    }"#;

#[test(needs(PTRACE, GENHTML))]
fn the_lines_of_the_tracefile_agree_with_gcov() {
    let tables =
        ["[[role]]\ncommand = ['./program']", "[[script]]\nphase = 'final'\ncommand = ['true']"];
    let project = Project::new("lcov", "faults = []", &tables);
    let shell = |script: &str| {
        let output =
            Command::new("sh").args(["-ec", script]).current_dir(&project.0).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    std::fs::write(project.0.join("program.c"), BRANCHES).unwrap();
    shell("cc program.c -o program");
    project.prints(
        "sweep s.toml --seeds 0 --lcov out.info",
        4,
        &["--lcov needs debug information"],
    );
    shell("cc -g program.c -o program");
    project.prints("sweep s.toml --seeds 0 --lcov out.info", 0, &[]);
    shell("genhtml out.info -o html");
    let tracefile = read(&project, "out.info");
    let counts = tracefile.lines().filter_map(|line| line.strip_prefix("DA:")?.split_once(','));
    let has_run: BTreeMap<&str, bool> = counts.map(|(line, count)| (line, count != "0")).collect();
    let gcov = shell(
        "cc --coverage -c program.c; cc --coverage program.o -o counted; ONCE=1 ./counted; gcov -t program.c",
    );
    let rows = gcov.lines().map(|row| row.splitn(3, ':').map(str::trim).collect::<Vec<_>>());
    // A label has no code, and only the real run ends.
    let is_compared = |row: &Vec<&str>| {
        row[0] != "-" && !row[2].ends_with(':') && !["sleep(1);", "return 0;"].contains(&row[2])
    };
    let rows: Vec<_> = rows.filter(is_compared).collect();
    assert_eq!(rows.len(), 16, "{gcov}");
    for row in rows {
        assert_eq!(has_run.get(row[1]), Some(&(row[0] != "#####")), "{row:?}");
    }
}
