//! Escapes output so that an untrusted key, title or file name cannot inject terminal controls or markup.

use std::borrow::Cow;
use std::fmt::Write as _;

/// Returns whether `c` is a control character (except line feed and tab), a bidirectional mark, or invalid in XML.
fn is_unsafe(c: char) -> bool {
    let reorders = matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    reorders
        || matches!(c, '\u{fffe}' | '\u{ffff}')
        || (c.is_control() && !matches!(c, '\n' | '\t'))
}

/// Replaces each unsafe character with an escape such as `\u001b`. Applied to JSON, this preserves the value.
pub fn printable(text: &str) -> Cow<'_, str> {
    if !text.chars().any(is_unsafe) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len() + 8);
    for c in text.chars() {
        if is_unsafe(c) {
            let _ = write!(escaped, "\\u{:04x}", u32::from(c));
        } else {
            escaped.push(c);
        }
    }
    Cow::Owned(escaped)
}

/// Escapes text for an XML or HTML element or double-quoted attribute, after applying [`printable`].
pub fn xml(text: &str) -> String {
    let text = printable(text);
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn controls_become_text_and_json_keeps_its_value() {
        let text = "a\u{1b}[2J\r\u{9b}\u{202e}é\n";
        assert_eq!(printable(text), "a\\u001b[2J\\u000d\\u009b\\u202eé\n");
        let json = serde_json::to_string(text).unwrap();
        assert_eq!(serde_json::from_str::<String>(&printable(&json)).unwrap(), text);
        assert_eq!(xml("<a b=\"c\">&\u{ffff}"), "&lt;a b=&quot;c&quot;&gt;&amp;\\uffff");
    }
}
