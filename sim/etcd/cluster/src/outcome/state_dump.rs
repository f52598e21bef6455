//! The state dump of a stopped run, formatted to fit one terminal screen with a column per member.

use std::fmt;

use mettle_checker::display::fitted;
use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;

/// Terminal width, in columns.
const WIDTH: usize = 80;
/// Terminal height, minus one line for the prompt.
const HEIGHT: usize = 23;
/// Width of the column of row labels.
const NAMES: usize = 10;
/// Minimum number of client lines, even if they overflow the screen.
const CLIENTS_LEAST: usize = 4;

/// The state of the cluster and its clients when the run was stopped.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StateDump {
    /// Time of the stop (ns).
    pub at_ns: u64,
    /// Number of events before the stop.
    pub events: u64,
    /// The state of each member, in ascending order.
    pub members: Vec<MemberDump>,
    /// A description of each active fault.
    pub faults: Vec<String>,
    /// A description of each client, longest-waiting first.
    pub clients: Vec<String>,
}

/// The state of one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberDump {
    /// The member.
    pub member: Member,
    /// The member's column of the table. All members have the same row labels.
    pub rows: Vec<Row>,
    /// The replication progress of each follower, if this member is the leader.
    pub followers: Vec<String>,
}

/// One labelled value in a member's column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// The row label.
    pub name: &'static str,
    /// The value. A row that is empty for all members is omitted.
    pub value: String,
}

impl fmt::Display for StateDump {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (seconds, nanos) = (self.at_ns / SECOND, self.at_ns % SECOND);
        let mut lines = vec![format!("at {seconds}.{nanos:09} s, after event {}", self.events)];
        lines.extend(self.table());
        for leader in self.members.iter().filter(|member| !member.followers.is_empty()) {
            let name = format!("{} peers", leader.member);
            lines.extend(listed(&name, &leader.followers));
        }
        lines.extend(listed("faults", &self.faults));
        let free_lines = HEIGHT.saturating_sub(lines.len()).max(CLIENTS_LEAST);
        let shown = if self.clients.len() > free_lines { free_lines - 1 } else { free_lines };
        lines.extend(self.clients.iter().take(shown).cloned());
        if let Some(more) = self.clients.len().checked_sub(shown).filter(|more| *more > 0) {
            lines.push(format!("and {more} more clients"));
        }
        lines.iter().try_for_each(|line| writeln!(f, "{}", fitted(line.trim_end(), WIDTH)))
    }
}

impl StateDump {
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

/// Formats `parts` as a comma-separated list after the label `name`, wrapped to the terminal width.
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

    fn member(number: u8, role: &str, followers: &[&str]) -> MemberDump {
        let row = |name, value: &str| Row { name, value: value.to_owned() };
        let rows = vec![row("role", role), row("log", "1..343"), row("damaged", "")];
        let followers = followers.iter().map(ToString::to_string).collect();
        MemberDump { member: Member::new(number), rows, followers }
    }

    #[test]
    fn a_dump_has_aligned_columns_and_no_empty_rows() {
        let still = StateDump {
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
m1 peers  m2 at 343
faults    partition m1
c3 waits
";
        assert_eq!(still.to_string(), expected);
    }

    #[test]
    fn however_many_clients_there_are_the_screen_holds_them() {
        let clients = (0..90).map(|client| format!("c{client} {}", "x".repeat(90))).collect();
        let members = vec![member(1, "leader t7", &[])];
        let page = StateDump { members, clients, ..StateDump::default() }.to_string();
        assert_eq!(page.lines().count(), HEIGHT);
        assert!(page.lines().all(|line| line.chars().count() <= WIDTH));
        assert!(page.ends_with("and 72 more clients\n"), "{page}");
    }
}
