//! File names, which may be any bytes, and their form in messages.

use super::file::FileId;

/// Maximum length of a path in a message, in characters.
const PRINTED_MAX: usize = 120;

/// A name in a directory. It need not exist.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name {
    pub(super) directory: FileId,
    /// A byte that is not UTF-8 is stored as NUL, which no name contains, and the character with its number.
    pub(super) text: String,
}

impl Name {
    /// Creates a name from one component of a path.
    pub fn new(directory: FileId, bytes: &[u8]) -> Name {
        let mut text = String::new();
        for chunk in bytes.utf8_chunks() {
            text.push_str(chunk.valid());
            for byte in chunk.invalid() {
                text.extend(['\0', char::from(*byte)]);
            }
        }
        Name { directory, text }
    }

    /// Returns what [`Name::new`] was given.
    pub fn parts(&self) -> (FileId, Vec<u8>) {
        (self.directory, decode(&self.text))
    }
}

/// Returns the original bytes of a name or a path.
pub(super) fn decode(text: &str) -> Vec<u8> {
    let mut parts = text.split('\0');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for mut part in parts.map(str::chars) {
        bytes.extend(part.next().map(|escaped| escaped as u8));
        bytes.extend(part.as_str().bytes());
    }
    bytes
}

/// Returns the end of a path, without control characters.
pub(super) fn printable(path: &str) -> String {
    if path.is_empty() {
        return ".".to_owned();
    }
    if path.len() <= PRINTED_MAX
        && path.bytes().all(|byte| matches!(byte, b' '..=b'_' | b'a'..=b'~'))
    {
        return path.to_owned();
    }
    let text =
        String::from_utf8_lossy(&decode(path)).escape_debug().to_string().replace('`', "\\x60");
    match text.char_indices().nth_back(PRINTED_MAX - 1) {
        Some((at @ 1.., _)) => format!("…{}", &text[at..]),
        _ => text,
    }
}
