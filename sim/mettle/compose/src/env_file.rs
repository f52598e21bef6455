//! Parses `.env` and the files of `env_file`. Compose's syntax differs from a shell's, and from that of other libraries.

use std::path::Path;

use crate::interpolate::Scope;
use crate::reader::{Reader, Variables};

/// Adds the variables of a file to `values`. Their texts may use those of `project`, and the earlier ones.
pub(crate) fn read(
    path: &Path,
    is_raw: bool,
    reader: &mut Reader,
    project: &Variables,
    values: &mut Variables,
) -> Result<Vec<String>, String> {
    let (text, mut names) = (reader.text(path)?, Vec::new());
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        let mut scope = Scope { reader, project, local: values };
        let (entry, after) = statement(rest, is_raw, &mut scope).map_err(|problem| {
            let line = 1 + text[..text.len() - rest.len()].matches('\n').count();
            format!("{}:{line}: {problem}", reader.shown(path))
        })?;
        if let Some((name, value)) = entry {
            names.push(name.to_owned());
            values.insert(name.to_owned(), value);
        }
        rest = after.trim_start();
    }
    Ok(names)
}

type Entry<'t> = Option<(&'t str, String)>;

/// Returns the first entry of a text, unless that begins with a comment or an unset name, and the rest.
fn statement<'t>(
    text: &'t str,
    is_raw: bool,
    scope: &mut Scope<'_>,
) -> Result<(Entry<'t>, &'t str), String> {
    let (line, next) = text.split_once('\n').unwrap_or((text, ""));
    if line.starts_with('#') {
        return Ok((None, next));
    }
    let end = if is_raw { line.find('=') } else { line.find(['=', ':']) };
    let name = line[..end.unwrap_or(line.len())].trim_end();
    let exported = name.strip_prefix("export").filter(|rest| rest.starts_with([' ', '\t']));
    let name = exported.map_or(name, str::trim_start);
    if name.is_empty() || !name.chars().all(|c| c.is_alphanumeric() || "_.-[]".contains(c)) {
        return Err("the line does not begin with the name of a variable".to_owned());
    }
    let Some(end) = end else {
        return Ok((scope.get(name).map(|value| (name, value.to_owned())), next));
    };
    let written = text[end + 1..].trim_start_matches([' ', '\t']);
    let (value, rest) = match written.chars().next() {
        _ if is_raw => (line[end + 1..].to_owned(), next),
        Some(quote @ ('"' | '\'')) => {
            let (value, rest) = quoted(&written[1..], quote).ok_or("its quote is not closed")?;
            (if quote == '"' { scope.expand(&value)? } else { value }, rest)
        }
        _ => {
            let value = line[end + 1..].trim_start();
            (scope.expand(value.split(" #").next().unwrap_or(value).trim_end())?, next)
        }
    };
    Ok((Some((name, value)), rest))
}

/// Returns what precedes the closing quote, and what follows it. Only double quotes have escapes besides their own.
fn quoted(text: &str, quote: char) -> Option<(String, &str)> {
    const ESCAPES: [(char, &str); 9] = [
        ('a', "\x07"),
        ('b', "\x08"),
        ('f', "\x0c"),
        ('n', "\n"),
        ('r', "\r"),
        ('t', "\t"),
        ('v', "\x0b"),
        ('\\', "\\"),
        ('$', "$$"),
    ];
    let (mut value, mut rest) = (String::new(), text.chars());
    loop {
        match rest.next()? {
            '\\' => {
                let escaped = rest.next()?;
                match ESCAPES.iter().find(|(letter, _)| *letter == escaped && quote == '"') {
                    Some((_, meaning)) => value.push_str(meaning),
                    None if escaped == quote => value.push(quote),
                    None => value.extend(['\\', escaped]),
                }
            }
            letter if letter == quote => return Some((value, rest.as_str())),
            letter => value.push(letter),
        }
    }
}
