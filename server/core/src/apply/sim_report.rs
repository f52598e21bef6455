//! Reports each entry's command, and the tables before and after it, so that the simulator can check the change.

use super::{Answer, DecodedEntry};
use crate::command::{Attributes, AuthChange, Body, MemberChangeKind};
use crate::mvcc::{AppliedMark, Writer};
use crate::probe::{self, StorageEvent, TableCommand, Tables};

/// The state before an entry.
pub(super) struct Report {
    command: TableCommand,
    before: Tables,
}

impl Report {
    pub(super) fn begin(writer: &Writer<'_>, entry: &DecodedEntry) -> Report {
        let command = match entry {
            DecodedEntry::Command(it) => command(&it.body),
            DecodedEntry::Members(_, it) => TableCommand::Remove(removed(writer, &it.body)),
            DecodedEntry::Nothing | DecodedEntry::Skipped(_) => TableCommand::Nothing,
        };
        Report { before: tables(writer, entry, &command), command }
    }

    pub(super) fn send(
        self,
        writer: &Writer<'_>,
        mark: AppliedMark,
        entry: &DecodedEntry,
        answer: Option<&Answer>,
    ) {
        let id = match entry {
            DecodedEntry::Command(it) | DecodedEntry::Members(_, it) => Some(it.header.id),
            DecodedEntry::Skipped(id) => Some(*id),
            DecodedEntry::Nothing => None,
        };
        let is_rejected = matches!(answer, Some((_, Err(_))));
        probe::storage(StorageEvent::Applied {
            entry: (mark.index, mark.term),
            proposal: id.map(|it| (it.member, it.boot, it.sequence)),
            command: if is_rejected { &TableCommand::Nothing } else { &self.command },
            before: &self.before,
            after: &tables(writer, entry, &self.command),
        });
    }
}

fn checksum(text: &str) -> u32 {
    crc32c::crc32c(text.as_bytes())
}

fn row(it: &Attributes) -> (u64, u64, u32) {
    (it.life.incarnation, it.life.boot, checksum(&(it.client_urls.concat() + &it.name)))
}

fn command(body: &Body) -> TableCommand {
    match body {
        Body::Publish(it) | Body::NewHistory(it, _) => TableCommand::Publish(it.member, row(it)),
        Body::Rejoin(it) => TableCommand::Rejoin(it.member, (it.life.incarnation, it.life.boot)),
        Body::Login(it) => TableCommand::LogIn(checksum(&it.user)),
        Body::Auth(AuthChange::DeleteUser { user } | AuthChange::ChangePassword { user, .. }) => {
            TableCommand::LogOut(checksum(user))
        }
        Body::Auth(AuthChange::Disable) => TableCommand::LogOutAll,
        Body::LeaseGrant(it) => TableCommand::Grant(it.id),
        Body::LeaseRevoke(it) => TableCommand::Revoke(it.id),
        Body::LeaseExpire(it) => {
            TableCommand::Expire(it.term, it.id, (it.seen.granted, it.seen.noted))
        }
        Body::LeaseNote(it) => {
            let rows = it.remaining.iter().map(|(id, at, ttl)| (*id, (at.granted, at.noted), *ttl));
            TableCommand::Checkpoint(it.term, rows.collect())
        }
        _ => TableCommand::Nothing,
    }
}

/// Returns the members that a change of the configuration removes.
fn removed(writer: &Writer<'_>, body: &Body) -> Vec<u64> {
    let Body::Member(change) = body else { return Vec::new() };
    let known = &writer.cluster().members.known;
    match &change.kind {
        MemberChangeKind::Remove(id) => vec![*id],
        MemberChangeKind::Alone(own) => {
            let founders = change.founders.iter().map(|it| it.id).filter(|_| known.is_empty());
            founders.chain(known.keys().copied()).filter(|id| *id != own.id).collect()
        }
        _ => Vec::new(),
    }
}

/// Copies the tables. To keep a run fast, this omits the leases that the command does not name, and for a command on
/// keys and leases also the members and tokens.
fn tables(writer: &Writer<'_>, entry: &DecodedEntry, command: &TableCommand) -> Tables {
    let (memory, mut tables) = (&*writer.memory, Tables::default());
    tables.proposals = memory.proposals.rows().collect();
    let ids = match command {
        TableCommand::Grant(id) | TableCommand::Revoke(id) | TableCommand::Expire(_, id, _) => {
            vec![*id]
        }
        TableCommand::Checkpoint(_, rows) => rows.iter().map(|it| it.0).collect(),
        _ => Vec::new(),
    };
    let lease = |id| memory.leases.get(id).map(|it| (id, ((it.granted, it.noted), it.remaining)));
    tables.leases = ids.into_iter().filter_map(lease).collect();
    if !matches!(entry, DecodedEntry::Command(it) if it.body.concerns_keys()) {
        tables.attributes =
            memory.cluster.published.iter().map(|(id, it)| (*id, row(it))).collect();
        tables.attributes.remove(&crate::command::RevisionSkip::SLOT);
        tables.removed.clone_from(&memory.cluster.members.removed);
        tables.tokens = memory.auth.logins().map(|(index, user)| (index, checksum(user))).collect();
    }
    tables
}
