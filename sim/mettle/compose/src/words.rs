//! Splits a command that is written as one string, as Compose's library go-shellwords does.
//!
//! Unlike a shell, that has no comments, takes a backslash in double quotes for an escape of any character, and drops
//! all from the first operator on.

/// Returns `None` if a quote or a parenthesis is not closed.
pub(crate) fn split(line: &str) -> Option<Vec<String>> {
    let (mut words, mut word) = (Vec::new(), None::<String>);
    // What ends the quotation or the substitution that has begun.
    let mut closer = None;
    let mut letters = line.chars();
    while let Some(letter) = letters.next() {
        let kept = match (letter, closer) {
            ('\\', None | Some('"' | '`' | ')')) => Some(match letters.next()? {
                't' => '\t',
                'n' => '\n',
                other => other,
            }),
            (_, Some(end)) if letter == end => {
                closer = None;
                Some(letter).filter(|_| !matches!(letter, '"' | '\''))
            }
            ('"' | '\'' | '`', None) => {
                closer = Some(letter);
                Some(letter).filter(|_| letter == '`')
            }
            ('(', None) => {
                word.as_ref().filter(|word| word.ends_with('$'))?;
                closer = Some(')');
                Some(letter)
            }
            (' ' | '\t' | '\r' | '\n', None) => {
                words.extend(word.take());
                continue;
            }
            (';' | '&' | '|' | '<' | '>', None) => {
                word.take_if(|word| {
                    letter == '>' && word.starts_with(|c: char| c.is_ascii_digit())
                });
                break;
            }
            _ => Some(letter),
        };
        word.get_or_insert_default().extend(kept);
    }
    closer.is_none().then(|| words.into_iter().chain(word).collect())
}
