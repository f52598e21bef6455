//! The files that are to be written, and the values in their TOML.

/// The system file that is written.
pub(crate) const SYSTEM_FILE: &str = "system.toml";

/// The files to write, and what the user should know about them.
#[derive(Debug, Default)]
pub(crate) struct Draft {
    pub(crate) files: Vec<(&'static str, String)>,
    /// What the user should know about the Compose project.
    pub(crate) notes: Vec<String>,
    /// The commands to run before the first sweep.
    pub(crate) steps: Vec<String>,
}

/// Returns a text as a TOML string.
pub(crate) fn string(text: &str) -> String {
    toml::Value::from(text).to_string()
}

pub(crate) fn list<T: AsRef<str>>(texts: impl IntoIterator<Item = T>) -> String {
    let strings: Vec<String> = texts.into_iter().map(|text| string(text.as_ref())).collect();
    format!("[{}]", strings.join(", "))
}
