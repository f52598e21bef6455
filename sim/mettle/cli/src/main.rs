//! `mettle`: the one command that users type.
//!
//! The `mettle` crate carries out the commands for system files and Rust tests. This package adds what a Rust test never
//! needs, and starts `mettle-sim` or `mettle-check` for the rest.

mod route;

use std::ffi::OsString;
use std::process::ExitCode;

use mettle_scenarios::system::Openers;
use route::Route;

fn main() -> ExitCode {
    let mut words: Vec<OsString> = std::env::args_os().skip(1).collect();
    let route = if mettle_reports::program::arguments().is_some() {
        Route::Here
    } else {
        Route::of(&mut words)
    };
    let problem = match route {
        Route::Here => {
            let extras = mettle::CommandExtras {
                openers: Openers { image: mettle_images::open, stack: mettle_compose::open },
                init: |compose, model, language| {
                    mettle_init::init(&mettle_init::Request { compose, model, language })
                },
            };
            return mettle::mettle_command(&words, extras).into();
        }
        Route::To(program) => program.exec(&words),
        Route::Nowhere(problem) => problem,
    };
    mettle_sweep::console::warn(&format!("error: {problem}"));
    mettle_sweep::driver::EXIT_ERROR.into()
}
