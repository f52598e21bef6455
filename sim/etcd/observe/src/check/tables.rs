//! Predicts each entry's change to the replicated tables that clients cannot read.
//!
//! A mistake in one of them is the same on every member, so the digests agree, and few runs ever use the wrong row.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt::Write as _;

use mettle_platform::hook::{StorageEvent, TableCommand, Tables};
use mettle_scenarios::declare_checks;

use crate::check::{Check, Context, Event, register};
use crate::violation::MaybeViolation;

declare_checks! {
    /// Applied proposals, incarnations, removed members, tokens and lease versions change as a model predicts.
    TABLES: "state.tables", Protocol, "internal tables match their model";
}

/// A proposal this far behind its proposer's newest counts as applied.
const PROPOSALS_KEPT: u64 = 1 << 16;

#[derive(Debug, Default)]
struct TableModel;

register!(TableModel, Run);

impl Check for TableModel {
    fn on(&mut self, event: Event<'_>, at: &mut Context<'_>) -> MaybeViolation {
        let Event::Storage(&StorageEvent::Applied { entry, proposal, command, before, after }) =
            event
        else {
            return None;
        };
        at.cases.add(TABLES, true);
        let mut expected = before.clone();
        let is_new = proposal.is_none_or(|it| admit(&mut expected, it));
        // Raft already uses a new configuration, so it applies even if its proposer has restarted.
        if is_new || matches!(command, TableCommand::Remove(_)) {
            apply(&mut expected, command, entry, after.tokens.len());
        }
        let difference = (expected != *after).then(|| difference(after, &expected))?;
        Some((TABLES, format!("after entry {}, {} has {difference}", entry.0, at.member)))
    }

    fn reports_once(&self) -> bool {
        true
    }
}

/// Records a proposal. Returns whether it is neither a duplicate nor from an earlier boot.
fn admit(tables: &mut Tables, (member, boot, sequence): (u64, u64, u64)) -> bool {
    let row = tables.proposals.entry(member).or_insert((0, vec![(0, 0)]));
    if boot > row.0 {
        *row = (boot, vec![(0, 0)]);
    }
    let (latest, ranges) = row;
    if boot < *latest || ranges.iter().any(|it| (it.0..=it.1).contains(&sequence)) {
        return false;
    }
    ranges.extend([(sequence, sequence), (0, sequence.saturating_sub(PROPOSALS_KEPT))]);
    ranges.sort_unstable();
    ranges.dedup_by(|next, merged| {
        let touches = next.0 <= merged.1 + 1;
        if touches {
            merged.1 = merged.1.max(next.1);
        }
        touches
    });
    true
}

/// `tokens` is their actual number afterwards, since a run may lower their limit.
fn apply(tables: &mut Tables, command: &TableCommand, (index, term): (u64, u64), tokens: usize) {
    let attributes = |member| tables.attributes.get(member).copied().unwrap_or_default();
    match command {
        TableCommand::Publish(member, row) if !tables.removed.contains(member) => {
            let (incarnation, boot, _) = attributes(member);
            if (incarnation == 0 || incarnation == row.0) && boot <= row.1 {
                tables.attributes.insert(*member, *row);
            }
        }
        TableCommand::Rejoin(member, (incarnation, boot)) if !tables.removed.contains(member) => {
            // The upper half of a boot count is the number of lost disks.
            let (_, known, published) = attributes(member);
            if known >> 32 < boot >> 32 {
                tables.attributes.insert(*member, (*incarnation, *boot, published));
            }
        }
        TableCommand::Remove(members) => {
            tables.removed.extend(members);
            tables.attributes.retain(|member, _| !members.contains(member));
        }
        TableCommand::LogIn(user) => {
            if tokens == tables.tokens.len() {
                evict(&mut tables.tokens);
            }
            tables.tokens.insert(index, *user);
        }
        TableCommand::LogOut(user) => tables.tokens.retain(|_, owner| owner != user),
        TableCommand::LogOutAll => tables.tokens.clear(),
        TableCommand::Grant(id) => drop(tables.leases.insert(*id, ((index, 0), 0))),
        TableCommand::Revoke(id) => drop(tables.leases.remove(id)),
        TableCommand::Expire(leader_term, id, seen) if *leader_term == term => {
            tables.leases.retain(|it, (version, _)| (it, &*version) != (id, seen));
        }
        TableCommand::Checkpoint(leader_term, rows) if *leader_term == term => {
            for (id, seen, ttl) in rows {
                if let Some(lease) = tables.leases.get_mut(id).filter(|it| it.0 == *seen) {
                    *lease = ((seen.0, index), *ttl);
                }
            }
        }
        _ => {}
    }
}

/// Removes the oldest token of the users who have the most.
fn evict(tokens: &mut BTreeMap<u64, u32>) {
    let mut counts = BTreeMap::<u32, usize>::new();
    for user in tokens.values() {
        *counts.entry(*user).or_default() += 1;
    }
    if let Some((&index, _)) = tokens.iter().min_by_key(|(_, user)| Reverse(counts[user])) {
        tokens.remove(&index);
    }
}

/// Describes the first row that differs.
fn difference(actual: &Tables, expected: &Tables) -> String {
    let (actual, expected) = (rows(actual), rows(expected));
    let mut names = actual.keys().chain(expected.keys());
    let name = names.find(|it| actual.get(*it) != expected.get(*it)).expect("the tables differ");
    let [actual, expected] = [&actual, &expected].map(|it| it.get(name).map_or("nothing", |it| it));
    format!("a wrong row for {name}: {actual}; expected {expected}")
}

fn rows(tables: &Tables) -> BTreeMap<String, String> {
    let mut rows = BTreeMap::new();
    for (member, (boot, ranges)) in &tables.proposals {
        let mut text = format!("boot {boot}");
        for (first, last) in ranges {
            write!(text, ", {first} to {last}").expect("a String takes any text");
        }
        rows.insert(format!("the applied proposals of member {member:x}"), text);
    }
    for (member, (incarnation, boot, checksum)) in &tables.attributes {
        let text = format!("incarnation {incarnation:x}, boot {boot}, checksum {checksum:x}");
        rows.insert(format!("the attributes of member {member:x}"), text);
    }
    for member in &tables.removed {
        rows.insert(format!("the removal of member {member:x}"), "removed".to_owned());
    }
    for (index, user) in &tables.tokens {
        rows.insert(format!("the token of entry {index}"), format!("user {user:x}"));
    }
    for (id, ((granted, checkpoint), ttl)) in &tables.leases {
        let text = format!("granted by entry {granted}, {ttl} s left by entry {checkpoint}");
        rows.insert(format!("lease {id:x}"), text);
    }
    rows
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::Fixture;

    /// Returns whether entry 9 of term 2, which is proposal 5 of boot 3, may make this change besides being recorded.
    fn allows(command: &TableCommand, change: impl Fn(&mut Tables)) -> bool {
        let mut before = Tables::default();
        before.proposals.insert(1, (3, vec![(0, 3), (6, 6)]));
        before.attributes.insert(1, (7, 3, 1));
        before.tokens.extend([(2, 10), (3, 11), (4, 11)]);
        before.leases.insert(1, ((5, 0), 0));
        let mut after = before.clone();
        after.proposals.insert(1, (3, vec![(0, 3), (5, 6)]));
        change(&mut after);
        let (before, after, proposal) = (&before, &after, Some((1, 3, 5)));
        let event = StorageEvent::Applied { entry: (9, 2), proposal, command, before, after };
        Fixture::of::<TableModel>().check([Event::Storage(&event)]).is_empty()
    }

    #[test]
    fn a_proposal_marks_only_itself_as_applied() {
        assert!(allows(&TableCommand::Nothing, |_| {}));
        assert!(!allows(&TableCommand::Nothing, |it| drop(
            it.proposals.insert(1, (3, vec![(0, 6)]))
        )));
    }

    #[test]
    fn a_stale_command_must_change_nothing() {
        for (stale, current) in [
            (TableCommand::Expire(1, 1, (5, 0)), TableCommand::Expire(2, 1, (5, 0))),
            (TableCommand::Publish(1, (8, 4, 2)), TableCommand::Publish(1, (7, 4, 2))),
            (TableCommand::Rejoin(1, (8, 4)), TableCommand::Rejoin(1, (8, 1 << 32))),
            (
                TableCommand::Checkpoint(2, vec![(1, (5, 4), 3)]),
                TableCommand::Checkpoint(2, vec![(1, (5, 0), 3)]),
            ),
        ] {
            assert!(allows(&stale, |_| {}) && !allows(&current, |_| {}), "{current:?}");
        }
    }

    #[test]
    fn a_login_evicts_only_the_oldest_token_of_the_busiest_user() {
        let evicts = |index| {
            allows(&TableCommand::LogIn(10), |it| {
                it.tokens.insert(9, 10);
                it.tokens.remove(&index);
            })
        };
        assert_eq!([0, 2, 3, 4].map(evicts), [true, false, true, false]);
    }
}
