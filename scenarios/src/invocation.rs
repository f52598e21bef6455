//! Tracks the command that started the simulator, so that printed commands can be copied and run.

use std::sync::OnceLock;

/// The command that starts the simulator in a source checkout.
pub const CARGO_SIM: &str = "cargo sim";

static COMMAND: OnceLock<String> = OnceLock::new();

/// Records the command, such as `mettle-sim`. Only the first call counts.
pub fn set(command: String) {
    COMMAND.get_or_init(|| command);
}

/// Returns the command that starts the simulator: [`CARGO_SIM`], unless [`set`] was called.
pub fn command() -> &'static str {
    COMMAND.get().map_or(CARGO_SIM, String::as_str)
}

/// Returns whether Cargo started the simulator, from a source checkout.
pub fn is_cargo() -> bool {
    command().starts_with(CARGO_SIM)
}

/// Replaces `cargo sim` with [`command`] in a built-in text. Do not use it on text that contains user input.
pub fn adapt(text: &str) -> String {
    text.replace(CARGO_SIM, command())
}
