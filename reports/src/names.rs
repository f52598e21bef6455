//! Shows each node under its role's name. Plans, reports and lists of known failures keep `m1`, `m2` and so on.

use crate::verdict::Verdict;

impl Verdict {
    /// Returns each node that has a name of its own, with its number.
    pub(crate) fn named_nodes(&self) -> impl Iterator<Item = (usize, &str)> {
        let all = (1..).zip(self.nodes.iter().map(String::as_str));
        all.filter(|(number, name)| *name != format!("m{number}"))
    }

    /// Replaces each `m2` in Mettle's own text with that node's name. It leaves `quoted`, the system's words, alone.
    pub fn with_names(&self, text: &str, quoted: Option<&str>) -> String {
        if let Some((quoted, (before, after))) =
            quoted.filter(|it| !it.is_empty()).and_then(|it| Some((it, text.split_once(it)?)))
        {
            return self.with_names(before, None) + quoted + &self.with_names(after, None);
        }
        let rename = |token: &str| {
            let word = token
                .trim_start_matches('(')
                .trim_end_matches([' ', '\n', ',', ':', ';', ')', '.']);
            let word = word.strip_suffix("'s").unwrap_or(word);
            let name = word
                .strip_prefix('m')
                .and_then(|it| self.nodes.get(it.parse::<usize>().ok()?.checked_sub(1)?));
            name.map_or_else(|| token.to_owned(), |name| token.replacen(word, name, 1))
        };
        text.split_inclusive([' ', '\n']).map(rename).collect()
    }
}
