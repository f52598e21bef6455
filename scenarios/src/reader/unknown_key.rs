//! Finds the key that the author of an unknown key meant.
//!
//! Removing the key is never the remedy, since the run would then pass without testing what its file asks for.

use super::{Form, KeySpec};
use crate::error::Diagnostic;

/// The name of the top level in errors.
pub(crate) const TOP_LEVEL: &str = "the scenario";

/// Common words, and the keys or parts of keys that say the same.
const SYNONYMS: [(&str, &str); 22] = [
    (
        "auth authentication authorization rbac user users password roles permissions locks",
        "access",
    ),
    ("duration length lasts lasting time downtime", "for duration"),
    ("until end heal recover restart_after", "for"),
    ("backend storage", "redb"),
    ("qps", "rate"),
    ("concurrency threads", "clients"),
    ("set write", "put"),
    ("start time when begin at", "at delay"),
    ("wait", "delay after"),
    ("interval period repeat", "every pace"),
    ("count repeats repeat", "times"),
    (
        "node nodes servers size member members voters host on to target who victim",
        "members member target",
    ),
    ("type action fault", "kind"),
    ("timeout", "deadline"),
    ("witness witnesses", "arbiter"),
    ("learner learners", "replicas"),
    ("latency delay", "base"),
    ("get read", "range"),
    ("delete del", "delete_range"),
    ("workload load", "traffic"),
    ("nemesis faults steps", "fault then"),
    ("description name", "why title"),
];

/// Parts of a key that say nothing about its subject.
const FILLERS: [&str; 12] = [
    "permille", "percent", "bytes", "s", "ms", "max", "min", "num", "enable", "enabled", "use",
    "with",
];

/// A key that some table accepts.
pub(crate) struct KnownKey {
    /// The table's name in errors.
    table: String,
    key: &'static str,
    description: &'static str,
}

impl KnownKey {
    /// Returns the keys of a table and of the tables within it.
    pub(crate) fn all(table: &str, specs: &[KeySpec]) -> Vec<KnownKey> {
        let known = |spec: &KeySpec| KnownKey {
            table: table.to_owned(),
            key: spec.key,
            description: spec.description,
        };
        let mut all: Vec<KnownKey> = specs.iter().map(known).collect();
        for spec in specs {
            if let Form::Table(inner) = &spec.form {
                let outer = table.strip_suffix(']').map_or("[".to_owned(), |it| format!("{it}."));
                all.extend(KnownKey::all(&format!("{outer}{}]", spec.key), inner));
            }
        }
        all
    }
}

/// How closely a key matches an unknown one, weakest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Match {
    /// Its description has every part of the unknown key.
    Described,
    /// The two have this many parts in common.
    Parts(usize),
    /// The two are the same word, or synonyms.
    Meaning,
}

fn parts(text: &str) -> Vec<String> {
    let all = text.split(|it: char| !it.is_alphanumeric()).map(str::to_lowercase);
    all.filter(|it| !it.is_empty() && !FILLERS.contains(&it.as_str())).collect()
}

fn are_synonyms(guess: &str, key: &str) -> bool {
    let has = |words: &str, word| words.split(' ').any(|it| it == word);
    SYNONYMS.iter().any(|(guesses, keys)| has(guesses, guess) && has(keys, key))
}

/// Returns whether two words are equal, apart from their endings.
fn share_stem(one: &str, other: &str) -> bool {
    one == other
        || one.len().min(other.len()) >= 4 && (one.starts_with(other) || other.starts_with(one))
}

fn compare(wrong: &str, key: &str, description: &str) -> Option<Match> {
    let (guessed, own, described) = (parts(wrong), parts(key), parts(description));
    let subject = guessed.join("_");
    if wrong == key || subject == key || are_synonyms(&subject, key) {
        return Some(Match::Meaning);
    }
    let is_in = |words: &[String], part: &str| words.iter().any(|it| share_stem(part, it));
    let common = guessed.iter().filter(|it| is_in(&own, it) || are_synonyms(it, key)).count();
    let is_described = !guessed.is_empty() && guessed.iter().all(|it| is_in(&described, it));
    (common > 0).then_some(Match::Parts(common)).or(is_described.then_some(Match::Described))
}

/// Adds the `allowed` keys of `table` and a remedy to the complaint about the key `wrong`.
pub(super) fn explain(
    complaint: Diagnostic,
    wrong: &str,
    (table, allowed): (&str, &[&str]),
    known: &[KnownKey],
) -> Diagnostic {
    // It is compared with every known key, and may be as long as the file.
    let wrong = &wrong[..wrong.floor_char_boundary(200)];
    let complaint = complaint.allowed(wrong, allowed).remedy("replace it with an allowed key");
    let description = |key: &str| {
        known.iter().find(|it| it.table == table && it.key == key).map_or("", |it| it.description)
    };
    let here = allowed.iter().map(|key| (*key, None, description(key)));
    let elsewhere = known.iter().filter(|it| it.table != table && !allowed.contains(&it.key));
    let candidates = here.chain(elsewhere.map(|it| (it.key, Some(&*it.table), it.description)));
    let ranked = candidates.filter_map(|(key, other, description)| {
        // The keys of other tables, and above all those of faults, match many words by chance.
        let is_of_fault = other.is_some_and(|it| it.contains("fault")) && !table.contains("fault");
        let rank = match compare(wrong, key, description)? {
            Match::Described if other.is_some() => return None,
            Match::Parts(_) if is_of_fault => return None,
            Match::Meaning if is_of_fault => Match::Parts(0),
            rank => rank,
        };
        let order = (rank, other.is_none(), key == wrong);
        Some(((std::cmp::Reverse(order), parts(key).len()), rank, key, other))
    });
    let best = ranked.min_by_key(|it| it.0);
    // The right key in the wrong table is likelier than a similar spelling.
    let is_misplaced = best.is_some_and(|(_, rank, key, _)| rank == Match::Meaning && key == wrong);
    let complaint =
        if is_misplaced { Diagnostic { nearest: None, ..complaint } } else { complaint };
    match best {
        Some((_, rank, key, None)) if rank == Match::Meaning || complaint.nearest.is_none() => {
            Diagnostic { nearest: Some(key.to_owned()), ..complaint }
        }
        Some((.., key, Some(TOP_LEVEL))) => {
            complaint.remedy(format!("did you mean `{key}`, outside this table at the top level?"))
        }
        Some((.., key, Some(other))) => {
            complaint.remedy(format!("did you mean `{key}` in {other}?"))
        }
        _ => complaint,
    }
}
