//! `cargo mettle`: replays, shrinks and explains the reports of simulation tests.

fn main() -> std::process::ExitCode {
    mettle::cargo_mettle().into()
}
