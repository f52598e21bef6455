//! Finds the end of a JSON message and counts its values, in one pass and without allocating.
//!
//! The scanner does not validate; the parser rejects malformed JSON afterwards.

/// The scan state of one message, which may arrive in several chunks.
#[derive(Default)]
pub(super) struct Scanner {
    scanned: usize,
    depth: usize,
    values: usize,
    place: Place,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Place {
    /// At the start, or after a comma or an opening bracket.
    #[default]
    BeforeValue,
    InValue,
    InString,
    AfterBackslash,
}

impl Scanner {
    /// Returns the length of the message at the start of `json`, once its closing bracket has arrived. Between calls,
    /// `json` may only be appended to.
    pub(super) fn find_end(&mut self, json: &[u8]) -> Option<usize> {
        while let Some(&byte) = json.get(self.scanned) {
            self.scanned += 1;
            match (self.place, byte) {
                (Place::InString, b'"') => self.place = Place::InValue,
                (Place::InString, b'\\') => self.place = Place::AfterBackslash,
                (Place::InString | Place::AfterBackslash, _) => self.place = Place::InString,
                (_, b' ' | b'\t' | b'\r' | b'\n') => {}
                (_, b'}' | b']') => {
                    if self.depth <= 1 {
                        return Some(self.scanned);
                    }
                    self.depth -= 1;
                    self.place = Place::InValue;
                }
                _ => {
                    self.values += usize::from(self.place == Place::BeforeValue);
                    self.depth += usize::from(matches!(byte, b'{' | b'['));
                    self.place = match byte {
                        b'{' | b'[' | b',' => Place::BeforeValue,
                        b'"' => Place::InString,
                        _ => Place::InValue,
                    };
                }
            }
        }
        None
    }

    /// Returns the number of values so far: the message itself, and every field and array element at any depth.
    pub(super) fn values(&self) -> usize {
        self.values
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn end_and_values_are_found_byte_by_byte() {
        let messages =
            [("{}", 1), (r#" {"a": [1, {}, [ ]], "b": null}"#, 6), (r#"{"}],{":"\"}\\"}"#, 2)];
        for (message, values) in messages {
            let (json, mut scanner) = (format!("{message}{{}}"), Scanner::default());
            let end = (0..json.len()).find_map(|end| scanner.find_end(&json.as_bytes()[..end]));
            assert_eq!((end, scanner.values()), (Some(message.len()), values), "{message}");
        }
    }
}
