//! Runs real guests: system programs, and this program itself with `--guest NAME`.
#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "test code")]
#![allow(clippy::disallowed_methods, reason = "guests use ordinary threads and clocks")]
#![allow(unsafe_code, reason = "guests use single instructions and libc directly")]

#[cfg(all(target_os = "linux", target_env = "gnu", target_arch = "x86_64"))]
mod cases;
#[cfg(all(target_os = "linux", target_env = "gnu", target_arch = "x86_64"))]
mod programs;
#[cfg(all(target_os = "linux", target_env = "gnu", target_arch = "x86_64"))]
mod supervisor;

use std::process::ExitCode;

#[cfg(all(target_os = "linux", target_env = "gnu", target_arch = "x86_64"))]
fn main() -> ExitCode {
    match &std::env::args().collect::<Vec<_>>()[..] {
        [_, flag, name] if flag == "--guest" => programs::run(name),
        _ => return mettle_testing::main(),
    }
    ExitCode::SUCCESS
}

#[cfg(not(all(target_os = "linux", target_env = "gnu", target_arch = "x86_64")))]
fn main() -> ExitCode {
    mettle_testing::run(Vec::new())
}
