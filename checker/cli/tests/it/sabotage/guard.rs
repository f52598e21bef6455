//! Checks that a golden test covers every message of the checker. The fixed text of each string literal in [`SCANNED`]
//! must appear in a golden file or in [`UNREACHED`].

use std::path::{Path, PathBuf};

/// Files and directories, relative to `checker/`, whose string literals appear in the checker's output.
const SCANNED: [&str; 24] = [
    "cli/src/judge.rs",
    "cli/src/log/search.rs",
    "cli/src/rows.rs",
    "search/src",
    "src/assumptions.rs",
    "src/budget.rs",
    "src/check.rs",
    "src/early_expiry.rs",
    "src/follow",
    "src/fallback_search",
    "src/header.rs",
    "src/lease",
    "src/lease_timeline",
    "src/rejection",
    "src/serializable.rs",
    "src/model/compare.rs",
    "src/model/mismatch.rs",
    "src/linearizability",
    "src/session.rs",
    "src/minimize.rs",
    "src/initial_store",
    "src/streams",
    "src/watch",
    "src/display",
];

/// Returns the string literals of `source`, except those in comments, tests, assertions and check descriptions.
fn literals(source: &str) -> Vec<String> {
    let source = source.split("#[cfg(test)]").next().unwrap_or_default();
    let source = without_assertions(source);
    let mut found = Vec::new();
    let mut left = source.as_str();
    while let Some(at) = left.find(['"', '/', '\'']) {
        let (before, rest) = left.split_at(at);
        if rest.starts_with("//") {
            left = rest.split_once('\n').map_or("", |(_, after)| after);
        } else if let Some(quoted) = rest.strip_prefix('\'') {
            // A character literal or a lifetime.
            let escaped = quoted.starts_with('\\');
            let length = quoted.char_indices().nth(if escaped { 2 } else { 1 });
            let end = length.map(|(end, _)| end).filter(|end| quoted[*end..].starts_with('\''));
            left = end.map_or(quoted, |end| &quoted[end + 1..]);
        } else if let Some(quoted) = rest.strip_prefix('"') {
            let end = closing(quoted);
            let bug =
                ["expect(", "reason = ", "unreachable!("].iter().any(|by| before.ends_with(by));
            let is_message = !before.trim_end().ends_with("question:");
            if is_message && !bug {
                found.push(unescaped(&quoted[..end]));
            }
            left = &quoted[end + 1..];
        } else {
            left = &rest[1..];
        }
    }
    found
}

/// Removes assertions from `source`. Their messages report bugs in the checker and never appear in a verdict.
fn without_assertions(source: &str) -> String {
    let mut kept = String::new();
    let mut left = source;
    let begins =
        |text: &str| ["assert!(", "assert_eq!(", "assert_ne!("].map(|word| text.find(word));
    while let Some(start) = begins(left).into_iter().flatten().min() {
        kept.push_str(&left[..start]);
        left = &left[start..];
        let open = left.find('(').expect("an assertion has an argument");
        left = &left[open + parenthesis(&left[open..])..];
    }
    kept.push_str(left);
    kept
}

/// Returns the length of the parenthesized group that starts `text`, ignoring parentheses in string literals.
fn parenthesis(text: &str) -> usize {
    let (mut depth, mut at) = (0_i32, 0);
    while let Some(character) = text[at..].chars().next() {
        at += character.len_utf8();
        match character {
            '(' => depth += 1,
            ')' => depth -= 1,
            '"' => at += closing(&text[at..]) + 1,
            _ => {}
        }
        if depth == 0 {
            return at;
        }
    }
    text.len()
}

/// Returns the offset of the quote that closes a string literal.
fn closing(quoted: &str) -> usize {
    let mut escaped = false;
    let end = quoted.char_indices().find(|(_, character)| {
        let ends = *character == '"' && !escaped;
        escaped = *character == '\\' && !escaped;
        ends
    });
    end.map_or(quoted.len() - 1, |(end, _)| end)
}

fn unescaped(literal: &str) -> String {
    let joined: Vec<&str> = literal.split("\\\n").collect();
    let mut text = joined[0].to_owned();
    for line in &joined[1..] {
        text += line.trim_start();
    }
    text.replace("\\\"", "\"")
}

/// Splits `literal` at its placeholders, and returns the parts that have at least two words.
fn fragments(literal: &str) -> Vec<String> {
    let mut parts = vec![String::new()];
    let mut depth = 0;
    for character in literal.chars() {
        match character {
            '{' => {
                depth += 1;
                parts.push(String::new());
            }
            '}' => depth -= 1,
            _ if depth == 0 => parts.last_mut().expect("`parts` is never empty").push(character),
            _ => {}
        }
    }
    let trimmed = parts.iter().map(|part| part.trim());
    let words = trimmed.filter(|part| {
        part.split(' ').filter(|word| word.chars().any(char::is_alphabetic)).count() > 1
    });
    words.map(str::to_owned).collect()
}

fn sources(path: &Path, into: &mut Vec<PathBuf>) {
    if path.is_file() {
        let rust = path.extension().is_some_and(|extension| extension == "rs");
        if rust && !path.ends_with("tests.rs") {
            into.push(path.to_owned());
        }
        return;
    }
    let mut inside: Vec<PathBuf> = std::fs::read_dir(path)
        .expect("every scanned path exists")
        .map(|entry| entry.expect("the directory can be listed").path())
        .collect();
    inside.sort();
    for path in inside {
        sources(&path, into);
    }
}

/// Collapses whitespace, to undo the line wrapping of the terminal output.
fn flat(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn assertion_messages_are_not_scanned() {
    let source = "f(\"one two\"); assert_eq!(a(1), 2, \"bug (three {four}\", x); g(\"five six\")";
    assert_eq!(literals(source), ["one two", "five six"]);
}

#[test]
fn every_message_has_a_sample() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut golden = String::new();
    let dir = root.join("tests/it/sabotage/words");
    for entry in std::fs::read_dir(dir).expect("the golden files exist") {
        let text = std::fs::read_to_string(entry.expect("the directory can be listed").path())
            .expect("valid UTF-8");
        // The names of the samples are not output of the checker.
        let output: Vec<&str> = text.lines().filter(|line| !line.starts_with("## ")).collect();
        golden += &flat(&output.join("\n"));
        golden.push('\n');
    }
    let mut unshown = Vec::new();
    let mut listed = vec![false; UNREACHED.len()];
    let mut examined = 0;
    for scanned in SCANNED {
        let mut files = Vec::new();
        sources(&root.join("..").join(scanned), &mut files);
        for file in files {
            let source = std::fs::read_to_string(&file).expect("the source is readable");
            let all = literals(&source);
            for fragment in all.iter().flat_map(|literal| fragments(literal)) {
                examined += 1;
                let shown = golden.contains(&flat(&fragment));
                match UNREACHED.iter().position(|(text, _)| *text == fragment) {
                    Some(at) if !shown => listed[at] = true,
                    None if !shown => unshown.push(format!("{}: {fragment}", file.display())),
                    _ => {}
                }
            }
        }
    }
    assert!(examined > 200, "only {examined} fragments were found: the scan is broken");
    assert!(
        unshown.is_empty(),
        "add a sample for these messages, or list them in UNREACHED:\n{}",
        unshown.join("\n")
    );
    let stale: Vec<&str> =
        UNREACHED.iter().zip(&listed).filter(|(_, seen)| !**seen).map(|(one, _)| one.0).collect();
    assert!(
        stale.is_empty(),
        "remove these from UNREACHED; a sample shows them or they no longer exist:\n{}",
        stale.join("\n")
    );
}

/// The message fragments that appear in no golden file, each with the reason.
const UNREACHED: &[(&str, &str)] = &[
    // Only the simulator knows that a server catches up before it serves.
    ("another connection", "library only"),
    ("member, even across a restart", "library only"),
    // Only a caller of the library can build such a record. The readers parse each response by its request type, and
    // have their own error for a return before the call.
    ("the response type does not match the request type", "library only"),
    ("record the response that belongs to this request", "library only"),
    ("the operation returned before it was called", "library only"),
    ("record both times with one monotonic clock", "library only"),
    ("the request's type", "library only"),
    (", must be", "library only"),
    ("a response of another type", "library only"),
    // The command prints logs through `cli/src/log`, which has its own rows and messages.
    ("cas from", "library only"),
    ("found another value", "library only"),
    ("it read", "library only"),
    ("bytes, but the string held a different value of", "library only"),
    (", but the register held", "library only"),
    ("it expected", "library only"),
    ("and succeeded, but the register held", "library only"),
    ("and failed, but the register held", "library only"),
    ("it fits nowhere in the order", "library only"),
    // These need a signal, or a history that is too long for a sample.
    (
        "the checker guessed which write of unknown outcome produced revision",
        "follow mode, 200,000 records",
    ),
    (", so this violation is not proven:", "follow mode, after a guess or an interrupt"),
    (
        "the recording was interrupted and omits the requests in flight",
        "tested in follow_command.rs",
    ),
    ("follow mode would have to keep more than", "follow mode, a million records"),
    (
        "records, because the history does not give the initial store or a response has no header; \
         check the complete history instead",
        "follow mode, a million records",
    ),
    (
        "; a smaller contradiction may exist, but the search for it ran out of steps",
        "2,000,000 steps",
    ),
    ("(a smaller counterexample may exist: minimization reached its step limit)", "400,000 steps"),
    // The lowest `--memory` is 1 MB, which no sample exceeds. `tests/memory.rs` tests the limit.
    ("checking the history needs up to", "memory limit"),
    ("MB of memory, but the limit is", "memory limit"),
    ("MB; raise it with --memory", "memory limit"),
    ("the search ran out of memory (it needs more than", "memory limit"),
    ("MB, and the limit is", "memory limit"),
    ("the search ran out of memory (it used", "memory limit"),
    // These report the use of a lease that ended in records that follow mode has already discarded.
    ("successfully, but lease", "follow mode, a discarded lease"),
    ("had expired", "follow mode, a discarded lease"),
    ("had been revoked", "follow mode, a discarded lease"),
    ("by revision", "follow mode, a discarded lease"),
    // The search runs only if the history has a lease or a write with an unknown outcome.
    ("; this holds", "a search with nothing to place"),
    // Internal markers that `words::mismatch` turns into messages, and an internal key.
    ("an answer", "printed as: with success, or: as if it changed nothing"),
    ("without it", "printed as: without K=V"),
    ("each once", "printed as: with a key twice"),
    ("a response of the operation's type", "printed as: with a response of the wrong type"),
    ("\\0the end of lease \\0", "the internal key for the end of a lease"),
    // Fallbacks: an earlier check rejects every known history that would reach these.
    (
        "was acknowledged as a write at revision",
        "a delete of nothing is first reported for its count",
    ),
    (
        ", but it would have changed nothing at that revision",
        "a delete of nothing is first reported for its count",
    ),
    (
        "succeeded, but it cannot be ordered: it must come after all compactions at lower revisions \
         and before all at higher ones, and no time during its call satisfies both",
        "such compactions are first reported for violating real-time order",
    ),
    (
        "after a change that the transaction applied later",
        "the event that arrived too early is reported first",
    ),
    ("operations, then", "needs a minimal contradiction of nine operations"),
    (
        "the search for an order was stopped, because the history breaks another guarantee",
        "the terminal shows that other violation",
    ),
];
