//! A fault explains only an exit that reports the fault's own error.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::time::Duration;
use std::{fmt, io};

use mettle::{Error, Node, Sim};

use crate::engine_checks::{fails, with_faults};

/// An error whose text hides its source.
#[derive(Debug)]
struct StorageError(io::Error);

impl fmt::Display for StorageError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the storage has failed")
    }
}

impl std::error::Error for StorageError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        Some(&self.0)
    }
}

/// Checks a file and extends it, until that fails.
fn use_disk() -> io::Result<()> {
    let file = File::options().read(true).write(true).create(true).truncate(false).open("data")?;
    loop {
        let bytes = fs::read("data")?;
        if bytes.iter().any(|byte| *byte != 7) {
            fs::remove_file("data")?;
            return Err(io::Error::other("wrong checksum"));
        }
        file.write_all_at(&[7; 512], bytes.len() as u64)?;
        file.sync_data()?;
        std::thread::sleep(Duration::from_millis(400));
    }
}

/// Each node ends in its own way when its disk fails.
fn main(node: Node) -> Result<(), Error> {
    let Err(error) = use_disk() else { return Ok(()) };
    // The test's own `eprintln!` would be captured.
    io::Write::write_all(&mut io::stderr(), format!("{error}\n").as_bytes())?;
    match node.id() {
        1 => Err(StorageError(error).into()),
        2 => std::process::exit(1),
        3 => Err("the lease has expired".into()),
        4 => Err("Input/output error".into()),
        _ => {
            std::thread::sleep(Duration::from_secs(2));
            std::process::exit(1)
        }
    }
}

fn with_fault(kind: &str, node: u32) -> Sim {
    let fault = format!("{{ kind = {kind}, target = 'm{node}', at = '1s' }}");
    let sim = Sim::processes(5, main).without_model().blocking_final_check(|_| Ok(()));
    sim.single_process()
        .scenario(&with_faults(5, &fault))
        .duration(Duration::from_secs(4))
        .seeds(0..1)
}

#[track_caller]
fn uses(sim: Sim, excuse: &str) {
    let summary = sim.try_run().unwrap().to_string();
    assert!(summary.contains(&format!("{excuse} ×")), "{summary}");
}

#[test]
fn a_disk_error_explains_only_an_exit_that_reports_it() {
    for node in [1, 2] {
        uses(with_fault("'sync_error'", node), "exit_eio");
    }
    for node in [3, 5] {
        fails(with_fault("'sync_error'", node), "no_exit", &["does not report", "allow_exits"]);
    }
    let full = "'disk_full', room = 0, for = '500ms'";
    uses(with_fault(full, 1), "exit_no_space");
    fails(with_fault(full, 4), "no_exit", &["m4 exited: Input/output error"]);
}

#[test]
fn damage_explains_only_an_exit_that_reports_it() {
    uses(with_fault("'bit_rot'", 1), "exit_damage");
    fails(with_fault("'bit_rot'", 3), "no_exit", &["m3 exited: the lease has expired"]);
}

#[test]
fn a_known_exit_is_counted_and_any_other_still_fails() {
    let list = std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join("known-exit.toml");
    if !list.exists() {
        let entry = "name = 'lease'\ndiagnosis = 'd'\nreleases = ['1.0.0..']";
        let signature = "check = 'no_exit'\nmessage = '*the lease has expired*'";
        fs::write(&list, format!("[[failure]]\n{entry}\n[[failure.signature]]\n{signature}"))
            .unwrap();
    }
    let with_list = |node| with_fault("'sync_error'", node).known(&list);
    uses(with_list(3), "runs with a known failure: lease");
    fails(with_list(5), "no_exit", &["m5 exited"]);
}
