//! How the user started the simulator, so that printed commands can be typed as they are.

use std::sync::OnceLock;

/// The command in a checkout.
pub const CARGO_SIM: &str = "cargo sim";

static COMMAND: OnceLock<String> = OnceLock::new();

/// Records the command, such as `mettle-sim`. Only the first call counts.
pub fn set(command: String) {
    COMMAND.get_or_init(|| command);
}

/// The command that starts the simulator. [`CARGO_SIM`] unless [`set`] was called.
pub fn command() -> &'static str {
    COMMAND.get().map_or(CARGO_SIM, String::as_str)
}

/// Whether Cargo started the simulator, from a checkout.
pub fn is_cargo() -> bool {
    command().starts_with(CARGO_SIM)
}

/// A built-in text with [`command`] in place of `cargo sim`. Not for text that holds user input.
pub fn adapt(text: &str) -> String {
    text.replace(CARGO_SIM, command())
}
