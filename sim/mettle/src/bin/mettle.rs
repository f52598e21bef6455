//! `mettle`: tests the programs that a system file describes.

fn main() -> std::process::ExitCode {
    mettle::mettle_command().into()
}
