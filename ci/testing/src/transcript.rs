//! Extracts the console examples of a Markdown page, and compares real output with the output that they quote.

const OMISSION: &str = "…";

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

    /// Describes where the quoted lines differ from `output`, if any are quoted. They must be the whole output: a line
    /// of only `…` stands for any lines, and `…` within a line for a part of that line.
    ///
    /// Blank lines are ignored, and so are numbers, because times and counts change with the server.
    pub fn difference_from(&self, output: &str) -> Option<String> {
        let is_text = |line: &&str| !line.trim().is_empty();
        let quoted: Vec<&str> = self.quoted.iter().copied().filter(is_text).collect();
        let printed: Vec<&str> = output.lines().filter(is_text).collect();
        if quoted.is_empty() {
            return None;
        }
        // The numbers of printed lines that the quoted lines so far can stand for.
        let mut covered = vec![0];
        for line in quoted {
            let first = covered[0];
            if line.trim() == OMISSION {
                covered = (first..=printed.len()).collect();
                continue;
            }
            let shows = |index: &usize| printed.get(*index).is_some_and(|text| fits(line, text));
            covered = covered.into_iter().filter(shows).map(|index| index + 1).collect();
            if covered.is_empty() {
                let is_later = (first..printed.len()).any(|index| shows(&index));
                return Some(if is_later {
                    format!("prints lines before `{line}` that are left out without a line of `…`")
                } else {
                    format!("does not print `{line}`")
                });
            }
        }
        let rest = printed.get(*covered.last()?)?;
        Some(format!("also prints `{rest}`, which is left out without a line of `…`"))
    }
}

fn fits(quoted: &str, printed: &str) -> bool {
    let printed = normalize(printed);
    let parts: Vec<String> = quoted.split(OMISSION).map(normalize).collect();
    let [first, middle @ .., last] = &parts[..] else { return parts[0] == printed };
    let rest = printed
        .strip_prefix(first)
        .and_then(|rest| middle.iter().try_fold(rest, |rest, part| Some(rest.split_once(part)?.1)));
    rest.is_some_and(|rest| rest.ends_with(last))
}

/// Returns each fenced block of `page` as its info string and its lines.
pub fn blocks(page: &str) -> Vec<(&str, Vec<&str>)> {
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

/// Drops numbers, and the units and plurals that depend on them.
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
        assert_eq!(example.difference_from("took 1.5 s, all legal, in 1 run\n"), None);
        let difference = example.difference_from("took 3 ms in 2 steps").unwrap();
        assert_eq!(difference, "does not print `took 3 ms … in 2 runs`");
    }

    #[test]
    fn a_line_may_be_left_out_only_with_a_mark() {
        let difference = |quoted: &str| {
            let example = Example { command: String::new(), quoted: quoted.lines().collect() };
            example.difference_from("PASS\n  exempt 68 %\n\n  report here\n")
        };
        for whole in ["", "PASS\nexempt …\nreport here", "PASS\n…\nreport here", "…\nexempt 1 %\n…"]
        {
            assert_eq!(difference(whole), None, "{whole}");
        }
        for cut in ["PASS\nreport here", "PASS …\nreport here", "exempt 68 %\n…", "PASS\nexempt …"]
        {
            assert!(difference(cut).unwrap().contains("left out"), "{cut}");
        }
        assert!(difference("PASS\nexempt\n…").is_some());
    }
}
