//! A short notation for histories.

use mettle_transactions::{History, Model, Outcome, Step, Symbol, Transaction};

/// Parses transactions that are separated by `|`. Each is a list of words:
///
/// - `x+1` writes 1 to the key x, and `x=12` reads the list of 1 and 2;
/// - `abort`, `unknown` and `final` say how it ends;
/// - `p3` is its client, which is otherwise its own, and `c3` its position among the commits;
/// - `later` makes it and the following ones begin after all earlier ones have ended. Otherwise they overlap.
pub(crate) fn history(model: Model, text: &str) -> Result<History, String> {
    let mut history = History::new(model);
    let mut round = 0;
    let digit = |digit: char| Symbol::from(i64::from(digit.to_digit(10).unwrap()));
    for (id, words) in (1..).zip(text.split('|')) {
        let mut head = Transaction::new(id, 100 + id, Outcome::Committed);
        let mut steps = Vec::new();
        for word in words.split_whitespace() {
            if let Some((key, value)) = word.split_once('+') {
                steps.push(Step::Write(history.name(key), digit(value.parse().unwrap())));
            } else if let Some((key, values)) = word.split_once('=') {
                steps.push(Step::Read(history.name(key), values.chars().map(digit).collect()));
            } else {
                match word {
                    "abort" => head.outcome = Outcome::Aborted,
                    "unknown" => head.outcome = Outcome::Unknown,
                    "final" => head.is_final = true,
                    "later" => round += 10,
                    _ if word.starts_with('c') => head.commit = word[1..].parse().ok(),
                    _ => head.process = word[1..].parse().unwrap(),
                }
            }
        }
        head.call = Some(round);
        head.end = round + 1;
        history.push(head, &steps)?;
    }
    Ok(history)
}
