//! Extracts the console examples of a Markdown page, and compares real output with the output that they quote.

/// A command of a `console` block.
#[derive(Debug, PartialEq, Eq)]
pub struct Example<'p> {
    /// The command line, with its continuation lines and without the prompt.
    pub command: String,
    /// The lines of output that the page quotes below the command.
    pub quoted: Vec<&'p str>,
}

impl Example<'_> {
    /// Returns the exit code that a trailing `# exits N` states, or 0.
    pub fn exit_code(&self) -> i32 {
        let stated = self.command.rsplit_once("# exits ");
        stated.and_then(|(_, code)| code.trim().parse().ok()).unwrap_or(0)
    }

    /// Returns the first quoted line that `output` lacks. `…` matches any text. Numbers are ignored, because times and
    /// counts change with the server.
    pub fn missing_in(&self, output: &str) -> Option<&str> {
        let output = normalize(output);
        let is_shown = |line: &str| {
            let mut parts = line.split('…').map(normalize);
            parts.try_fold(output.as_str(), |rest, part| Some(rest.split_once(&part)?.1)).is_some()
        };
        self.quoted.iter().copied().find(|line| !is_shown(line))
    }
}

/// Returns each fenced block of `page` as its info string and its lines.
fn blocks(page: &str) -> Vec<(&str, Vec<&str>)> {
    let mut blocks = Vec::new();
    let mut lines = page.lines();
    while let Some(line) = lines.next() {
        let text = line.trim_start();
        let Some(info) = text.strip_prefix("```") else { continue };
        let indent = &line[..line.len() - text.len()];
        let body = lines.by_ref().take_while(|line| line.trim() != "```");
        blocks.push((info, body.map(|line| line.strip_prefix(indent).unwrap_or(line)).collect()));
    }
    blocks
}

/// Returns the commands of the `console` blocks of `page`, in order.
pub fn examples(page: &str) -> Vec<Example<'_>> {
    let mut examples: Vec<Example<'_>> = Vec::new();
    let console = blocks(page).into_iter().filter(|(info, _)| *info == "console");
    for line in console.flat_map(|(_, lines)| lines) {
        match (line.strip_prefix("$ "), examples.last_mut()) {
            (Some(command), _) => {
                examples.push(Example { command: command.to_owned(), quoted: Vec::new() });
            }
            (None, Some(last)) if last.command.ends_with('\\') => {
                last.command.push('\n');
                last.command.push_str(line);
            }
            (None, Some(last)) => last.quoted.push(line),
            (None, None) => {}
        }
    }
    examples
}

/// Returns the name and contents of each block whose info string has `title="NAME"`.
pub fn files(page: &str) -> Vec<(&str, String)> {
    let titled = blocks(page).into_iter().filter_map(|(info, lines)| {
        let name = info.split_once("title=\"")?.1.split('"').next()?;
        Some((name, lines.join("\n") + "\n"))
    });
    titled.collect()
}

/// Drops line breaks and numbers, and the units and plurals that depend on them.
fn normalize(text: &str) -> String {
    let word = |word: &str| {
        let has_digit = word.contains(|letter: char| letter.is_ascii_digit());
        let bare = word.trim_end_matches([',', 's']);
        let is_unit = ["", "m", "u", "n"].contains(&bare);
        if has_digit || is_unit { "N" } else { bare }.to_owned()
    };
    text.split_whitespace().map(word).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAGE: &str = "```json title=\"a.json\"\n{}\n```\n```sh\n$ skipped\n```\n\
        1. A step:\n   ```console\n   $ check \\\n     a.json # exits 1\n   took 3 ms … in 2 runs\n   $ true\n   ```\n";

    #[test]
    fn a_page_yields_its_files_and_console_commands() {
        assert_eq!(files(PAGE), [("a.json", "{}\n".to_owned())]);
        let examples = examples(PAGE);
        let commands: Vec<_> = examples.iter().map(|it| (&*it.command, it.exit_code())).collect();
        assert_eq!(commands, [("check \\\n  a.json # exits 1", 1), ("true", 0)]);
    }

    #[test]
    fn quoted_output_ignores_numbers_but_not_words() {
        let example = &examples(PAGE)[0];
        assert_eq!(example.missing_in("took 1.5 s, all legal,\nin 1 run"), None);
        assert_eq!(example.missing_in("took 3 ms in 2 steps"), Some("took 3 ms … in 2 runs"));
    }
}
