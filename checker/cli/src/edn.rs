//! Parses EDN. Tags (`#jepsen.history.Op{…}`) and forms discarded by `#_` are skipped.
//!
//! JSON is read as EDN in which a colon is a blank and `null` is `nil`.

mod value;

pub(crate) use value::Edn;

/// Nesting limit.
const DEEPEST: u32 = 64;

/// Size limit of one top-level form, in bytes.
const LONGEST: usize = 64 << 20;

/// Size limit of one string or word, in bytes.
const LONGEST_TOKEN: usize = 1 << 20;

/// Parses the first value in `text`, and returns it with the remaining text.
pub(crate) fn first(text: &str) -> Result<(Edn, &str), String> {
    let mut parser = Parser::new(text);
    Ok((parser.form()?, &text[parser.at..]))
}

pub(crate) struct Parser<'a> {
    text: &'a str,
    at: usize,
    pub(crate) line: u64,
    /// The byte offset by which the current form must end to stay within `LONGEST`.
    until: usize,
    pub(crate) is_json: bool,
    /// The elements of the open lists. Each list is then allocated once, which keeps the heap from fragmenting.
    elements: Vec<Edn>,
}

impl<'a> Parser<'a> {
    pub(crate) fn new(text: &'a str) -> Self {
        Parser { text, at: 0, line: 1, until: usize::MAX, is_json: false, elements: Vec::new() }
    }

    /// Parses the next form.
    pub(crate) fn form(&mut self) -> Result<Edn, String> {
        self.until = self.at + LONGEST;
        let form = self.value(0)?;
        self.within_limit().map(|()| form)
    }

    fn within_limit(&self) -> Result<(), String> {
        if self.at > self.until {
            return Err(format!("an operation is longer than {LONGEST} bytes"));
        }
        Ok(())
    }

    pub(crate) fn peek(&self) -> Option<char> {
        self.text[self.at..].chars().next()
    }

    pub(crate) fn next(&mut self) -> Option<char> {
        let next = self.peek()?;
        self.at += next.len_utf8();
        self.line += u64::from(next == '\n');
        Some(next)
    }

    /// Skips blanks, commas, comments, tags, and discarded forms.
    pub(crate) fn skip(&mut self) -> Result<(), String> {
        while let Some(next) = self.peek() {
            if next == ';' {
                while self.peek().is_some_and(|next| next != '\n') {
                    self.next();
                }
            } else if next.is_whitespace()
                || next == ','
                || next == '\u{feff}'
                || self.is_json && next == ':'
            {
                self.next();
            } else if next == '#' && self.text[self.at..].starts_with("#_") {
                self.at += 2;
                self.taken_out()?;
            } else if next == '#' && !self.text[self.at + 1..].starts_with(['{', '#']) {
                self.word();
            } else {
                return Ok(());
            }
        }
        Ok(())
    }

    /// Skips the form that follows `#_`. Its brackets are only counted, not parsed.
    fn taken_out(&mut self) -> Result<(), String> {
        let mut open = 0u64;
        loop {
            match self.peek() {
                None => return Err("the file ends in the middle of a value".to_owned()),
                Some(next) if next.is_whitespace() || next == ',' => {
                    self.next();
                    continue;
                }
                Some('#') if self.text[self.at..].starts_with("#{") => {
                    self.next();
                    continue;
                }
                Some('#') => {
                    self.word();
                    continue;
                }
                Some('"') => drop(self.string()?),
                Some('{' | '[' | '(') => {
                    self.next();
                    open += 1;
                    continue;
                }
                Some('}' | ']' | ')') if open > 0 => {
                    self.next();
                    open -= 1;
                }
                Some('}' | ']' | ')') => return Err("unmatched closing bracket".to_owned()),
                Some(_) => drop(self.word()),
            }
            if open == 0 {
                return Ok(());
            }
        }
    }

    /// Returns whether the list that starts here is a list of operations, rather than a single operation.
    pub(crate) fn holds_others(&self) -> bool {
        let rest =
            self.text[self.at + 1..].trim_start_matches(|c: char| c.is_whitespace() || c == ',');
        rest.starts_with(['{', '[', '(', '#', ';', ']', ')']) || rest.is_empty()
    }

    fn value(&mut self, depth: u32) -> Result<Edn, String> {
        if depth > DEEPEST {
            return Err("nested too deeply".to_owned());
        }
        self.within_limit()?;
        self.skip()?;
        match self.peek() {
            None => Err("the file ends in the middle of a value".to_owned()),
            Some('{') => {
                let list = self.list('}', depth)?;
                if !list.len().is_multiple_of(2) {
                    return Err("a map has a key without a value".to_owned());
                }
                let mut list = list.into_iter();
                let mut map = Vec::new();
                while let (Some(key), Some(value)) = (list.next(), list.next()) {
                    map.push((key, value));
                }
                map.sort_unstable();
                Ok(Edn::Map(map.into()))
            }
            Some('[') => self.list(']', depth).map(|list| Edn::List(list.into())),
            Some('(') => self.list(')', depth).map(|list| Edn::List(list.into())),
            Some('#') if self.text[self.at..].starts_with("#{") => {
                self.next();
                let mut set = self.list('}', depth)?;
                set.sort_unstable();
                Ok(Edn::Set(set.into()))
            }
            Some('}' | ']' | ')') => Err("unmatched closing bracket".to_owned()),
            Some(first) => {
                let from = self.at;
                let token = if first == '"' { self.string()? } else { self.word() };
                if self.at - from > LONGEST_TOKEN {
                    return Err(format!("a string or word is longer than {LONGEST_TOKEN} bytes"));
                }
                Ok(token)
            }
        }
    }

    fn list(&mut self, close: char, depth: u32) -> Result<Vec<Edn>, String> {
        self.next();
        let first = self.elements.len();
        loop {
            self.skip()?;
            if self.peek() == Some(close) {
                self.next();
                return Ok(self.elements.drain(first..).collect());
            }
            let element = self.value(depth + 1)?;
            self.elements.push(element);
        }
    }

    fn string(&mut self) -> Result<Edn, String> {
        self.next();
        let rest = &self.text[self.at..];
        let mut text = String::with_capacity(rest.find(['"', '\\']).unwrap_or(0));
        loop {
            match self.next() {
                None => return Err("a string is not closed".to_owned()),
                Some('"') => return Ok(Edn::Text(text.into())),
                Some('\\') => match self.next() {
                    Some('n') => text.push('\n'),
                    Some('t') => text.push('\t'),
                    Some('r') => text.push('\r'),
                    Some('b') => text.push('\u{8}'),
                    Some('f') => text.push('\u{c}'),
                    Some('u') => self.code_point(&mut text),
                    Some(other) => text.push(other),
                    None => return Err("a string is not closed".to_owned()),
                },
                Some(other) => text.push(other),
            }
        }
    }

    /// Reads the four hex digits after `\u`. A surrogate escape is kept as literal text.
    fn code_point(&mut self, text: &mut String) {
        let digits = self.text.get(self.at..self.at + 4);
        match digits.and_then(|it| char::from_u32(u32::from_str_radix(it, 16).ok()?)) {
            Some(c) => {
                text.push(c);
                self.at += 4;
            }
            None => text.push_str("\\u"),
        }
    }

    fn word(&mut self) -> Edn {
        let from = self.at;
        let ends = |next: char| next.is_whitespace() || ",;{}[]()\"".contains(next);
        if self.next() == Some('\\') {
            self.next(); // a character, whatever it is
        }
        while self.peek().is_some_and(|next| !ends(next)) {
            self.next();
        }
        let word = &self.text[from..self.at];
        match word.strip_prefix(':') {
            Some(keyword) => Edn::Keyword(keyword.into()),
            None if word == "nil" || self.is_json && word == "null" => Edn::Nil,
            None => word
                .trim_end_matches('N')
                .parse()
                .map_or_else(|_| Edn::Symbol(word.into()), Edn::Number),
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_collection_may_be_longer_than_a_token() {
        let text = format!("#{{{}}}", "1234567890123456 ".repeat(70_000));
        assert!(text.len() > super::LONGEST_TOKEN);
        assert_eq!(super::first(&text).unwrap().0.elements().unwrap().len(), 70_000);
    }
}
