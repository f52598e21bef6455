//! `mettle`: tests the programs that a system file describes.
//!
//! The command is implemented in the `mettle` crate. This package adds what a Rust test never needs.

fn main() -> std::process::ExitCode {
    let extras = mettle::CommandExtras {
        open_image: mettle_images::open,
        init: |compose, model, language| {
            mettle_init::init(&mettle_init::Request { compose, model, language })
        },
    };
    mettle::mettle_command(extras).into()
}
