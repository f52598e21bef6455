//! The world where a run was stopped: one screen, a column for each member.

use std::fmt;

use mettle_checker::words::fitted;

use crate::member::Member;

/// Columns of a terminal.
const WIDTH: usize = 80;
/// Lines of a terminal, but for the one of the prompt.
const HEIGHT: usize = 23;
/// Columns of the names of rows.
const NAMES: usize = 10;
/// Clients are shown however long the rest is.
const CLIENTS_LEAST: usize = 4;

/// What was there when the run was stopped.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Still {
    /// When (ns).
    pub at_ns: u64,
    /// After so many events.
    pub events: u64,
    /// Each member, ascending.
    pub members: Vec<MemberStill>,
    /// Faults that hold, in words.
    pub faults: Vec<String>,
    /// Clients, who waits longest first.
    pub clients: Vec<String>,
}

/// One member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberStill {
    /// Which.
    pub member: Member,
    /// What there is to say of it, the same names for each member.
    pub rows: Vec<Row>,
    /// Followers, where it leads: who, and how far.
    pub followers: Vec<String>,
}

/// A name and its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// What.
    pub name: &'static str,
    /// Nothing to say when empty; a row without any value is left out.
    pub value: String,
}

impl fmt::Display for Still {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (seconds, nanos) = (self.at_ns / 1_000_000_000, self.at_ns % 1_000_000_000);
        let mut lines = vec![format!("at {seconds}.{nanos:09} s, after event {}", self.events)];
        lines.extend(self.table());
        for leader in self.members.iter().filter(|member| !member.followers.is_empty()) {
            let name = format!("of {}", leader.member);
            lines.extend(listed(&name, &leader.followers));
        }
        lines.extend(listed("faults", &self.faults));
        let room = HEIGHT.saturating_sub(lines.len()).max(CLIENTS_LEAST);
        let shown = if self.clients.len() > room { room - 1 } else { room };
        lines.extend(self.clients.iter().take(shown).cloned());
        if let Some(more) = self.clients.len().checked_sub(shown).filter(|more| *more > 0) {
            lines.push(format!("and {more} more clients"));
        }
        lines.iter().try_for_each(|line| writeln!(f, "{}", fitted(line.trim_end(), WIDTH)))
    }
}

impl Still {
    fn table(&self) -> Vec<String> {
        let Some(first) = self.members.first() else { return Vec::new() };
        let width = (WIDTH - NAMES) / self.members.len().max(3);
        let line = |name: &str, values: &mut dyn Iterator<Item = String>| {
            values.fold(format!("{name:<NAMES$}"), |line, value| line + &format!("{value:<width$}"))
        };
        let names = &mut self.members.iter().map(|member| member.member.to_string());
        let mut lines = vec![line("", names)];
        for (place, row) in first.rows.iter().enumerate() {
            let values = self.members.iter().map(|member| member.rows[place].value.clone());
            if values.clone().any(|value| !value.is_empty()) {
                lines.push(line(row.name, &mut values.into_iter()));
            }
        }
        lines
    }
}

/// Parts after a name, on as many lines as they need.
fn listed(name: &str, parts: &[String]) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for part in parts {
        match lines.last_mut() {
            Some(line) if line.chars().count() + 2 + part.chars().count() <= WIDTH => {
                line.push_str(", ");
                line.push_str(part);
            }
            _ => {
                let name = if lines.is_empty() { name } else { "" };
                lines.push(format!("{name:<NAMES$}{part}"));
            }
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(number: u8, role: &str, followers: &[&str]) -> MemberStill {
        let row = |name, value: &str| Row { name, value: value.to_owned() };
        let rows = vec![row("role", role), row("log", "1..343"), row("damaged", "")];
        let followers = followers.iter().map(ToString::to_string).collect();
        MemberStill { member: Member::new(number), rows, followers }
    }

    #[test]
    fn a_still_has_aligned_columns_and_no_empty_rows() {
        let still = Still {
            at_ns: 1_698_213_004,
            events: 40_210,
            members: vec![member(1, "leader t7", &["m2 at 343"]), member(2, "follower t7", &[])],
            faults: vec!["partition m1".to_owned()],
            clients: vec!["c3 waits".to_owned()],
        };
        let expected = "\
at 1.698213004 s, after event 40210
          m1                     m2
role      leader t7              follower t7
log       1..343                 1..343
of m1     m2 at 343
faults    partition m1
c3 waits
";
        assert_eq!(still.to_string(), expected);
    }

    #[test]
    fn however_many_clients_there_are_the_screen_holds_them() {
        let clients = (0..90).map(|client| format!("c{client} {}", "x".repeat(90))).collect();
        let members = vec![member(1, "leader t7", &[])];
        let page = Still { members, clients, ..Still::default() }.to_string();
        assert_eq!(page.lines().count(), HEIGHT);
        assert!(page.lines().all(|line| line.chars().count() <= WIDTH));
        assert!(page.ends_with("and 72 more clients\n"), "{page}");
    }
}
