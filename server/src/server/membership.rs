//! Derives the cluster's members from the store and the WAL.

use mettle_core::command::{Command, MemberChange, MemberChangeKind, MemberRecord, ProposalId};
use mettle_core::consensus::types::{Entry, Index, Payload};
use mettle_core::mvcc::{Members, Store};

/// Returns the current and the removed members, after the changes in `log` that `store` has not applied. Both are
/// empty if the membership has never changed.
pub(super) fn members(store: &Store, log: &[Entry], commit: Index) -> Members {
    // Repeating an applied addition would undo later updates of that member's URLs.
    let applied = store.applied().index;
    let unapplied = &log[log.partition_point(|entry| entry.index <= applied)..];
    store.cluster().replay_changes(&pending_changes(unapplied, commit, |id| store.is_past(id)))
}

/// Returns the members before the first change in `log`.
pub(super) fn before_changes(log: &[Entry]) -> Vec<MemberRecord> {
    log.iter().find_map(change_in).map(|change| change.founders).unwrap_or_default()
}

fn change_in(entry: &Entry) -> Option<MemberChange> {
    let Payload::Membership { command, .. } = &entry.payload else { return None };
    Command::member_change(command).map(|(_, change)| change)
}

/// Returns the membership changes in `log`, and the updates of peer URLs up to index `commit`, without duplicates.
///
/// Updates are normal entries, and take effect only once committed. Any other change in a normal entry was rejected.
fn pending_changes(
    log: &[Entry],
    commit: u64,
    is_applied: impl Fn(ProposalId) -> bool,
) -> Vec<MemberChange> {
    let (mut changes, mut seen) = (Vec::new(), Vec::new());
    for entry in log {
        changes.extend(change_in(entry));
        if let Payload::Command(command) = &entry.payload
            && entry.index <= commit
            && let Some((id, change)) = Command::member_change(command)
            && matches!(change.kind, MemberChangeKind::Update { .. })
            && !is_applied(id)
            && !seen.contains(&id)
        {
            seen.push(id);
            changes.push(change);
        }
    }
    changes
}

#[cfg(test)]
mod tests {
    use mettle_core::command::{Body, Header};
    use mettle_core::consensus::types::NodeId;
    use mettle_core::mvcc::Cluster;

    use super::*;

    fn record(id: NodeId) -> MemberRecord {
        let peer_addr = ([127, 0, 0, 1], id as u16).into();
        MemberRecord {
            id,
            name: String::new(),
            peer_urls: Vec::new(),
            peer_addr,
            is_learner: false,
        }
    }

    #[test]
    fn committed_url_updates_in_the_wal_count_at_startup() {
        let update = |id, url: &str| MemberChangeKind::Update {
            id,
            peer_urls: vec![url.to_owned()],
            peer_addr: record(id).peer_addr,
        };
        let log = [
            (1, 2, update(1, "old")),
            (2, 3, update(1, "new")),
            // A duplicate, an applied proposal, two rejected changes, and an uncommitted update.
            (3, 2, update(1, "old")),
            (4, 1, update(1, "applied")),
            (5, 4, update(2, "new")),
            (6, 5, MemberChangeKind::Remove(2)),
            (7, 6, update(2, "uncommitted")),
        ];
        let log = log.map(|(index, sequence, kind)| {
            let founders = vec![record(1), record(2)];
            let body =
                Body::Member(MemberChange { kind, founders, is_strict: false, learners_max: 0 });
            let header = Header::of(ProposalId { member: 1, boot: 1, sequence });
            Entry { index, term: 1, payload: Payload::Command(Command { header, body }.encode()) }
        });
        let changes = pending_changes(&log, 6, |id| id.sequence == 1);
        let moved = MemberRecord { peer_urls: vec!["new".to_owned()], ..record(1) };
        assert_eq!(Cluster::default().members_after(&changes), [moved, record(2)]);
    }
}
