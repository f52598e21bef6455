//! Locates etcd's WAL, and decides from etcd's files whether the member can be taken over.

use std::fs;
use std::path::{Path, PathBuf};

use mettle_core::command::{Body, LeaseGrant, LeaseRevoke, MemberRecord, TxnRequest};
use mettle_core::config::peer_addr;

use super::directory::{etcd_segments, wal_dir, with_extension};
use crate::etcd_file::{History, LastState, Member, Pending, Reader};
use crate::etcd_guard::MEMBER;
use crate::flags::Flags;
use crate::server::Origin;
use crate::snapshot_command::Disk;

/// Reads the WAL and snapshot files that belong to `database`. Error texts are printed after "the etcd that owns
/// member/".
pub(super) fn read(flags: &Flags, database: &Reader<Disk>) -> Result<LastState, String> {
    let content = |path: &Path| {
        fs::read(path).map_err(|error| format!("cannot be read: {}: {error}", path.display()))
    };
    let mut history = History::new(database.consistent_index());
    for path in segments(flags)? {
        history.add_segment(&content(&path)?).map_err(|error| error.to_string())?;
    }
    for path in with_extension(&flags.data_dir().join(MEMBER).join("snap"), "snap") {
        history.add_snapshot(&content(&path)?);
    }
    let stored = database.members().map_err(|error| error.to_string())?;
    history.finish(&stored).map_err(|error| error.to_string())
}

/// Finds etcd's WAL segments, either in `member/wal` or in this server's WAL directory.
fn segments(flags: &Flags) -> Result<Vec<PathBuf>, String> {
    let (member, own) = (flags.data_dir().join(MEMBER), wal_dir(flags));
    let real = |path: &Path| fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    if own.starts_with(&member) || real(&own).starts_with(real(&member)) {
        let why = "has its --wal-dir inside member/, which a takeover renames (omit the flag if it names \
                   member/wal)";
        return Err(why.to_owned());
    }
    let default = member.join("wal");
    let (inside, outside) = (etcd_segments(&default), etcd_segments(&own));
    match (inside.is_empty(), outside.is_empty()) {
        (true, true) => Err(format!(
            "has no WAL in {} or {} (pass the --wal-dir that it ran with)",
            default.display(),
            own.display()
        )),
        (true, false) => Ok(outside),
        (false, false) if real(&default) != real(&own) => Err(format!(
            "has two WALs, in {} and in {} (move the stale one away)",
            default.display(),
            own.display()
        )),
        (false, _) => Ok(inside),
    }
}

/// Accepts only a freshly restored directory or a single-member cluster. Error texts are worded as for [`read`].
pub(super) fn check(last: LastState) -> Result<Origin, String> {
    let LastState { identity, term, members, is_restored, pending, .. } = last;
    if members.get(&identity.member_id).is_none_or(|own| own.is_learner) {
        return Err("is not a voting member of its cluster".to_owned());
    }
    if members.len() > 1 && !is_restored {
        let ids: Vec<String> = members.keys().map(|id| format!("{id:x}")).collect();
        return Err(format!("was one of several members ({})", ids.join(", ")));
    }
    let founders = members.into_iter().map(|(id, member)| record(id, member));
    let founders = founders.collect::<Result<_, String>>()?;
    let pending = pending.into_iter().map(body).collect::<Result<_, String>>()?;
    Ok(Origin { identity, founders, term, pending, is_backup: is_restored })
}

fn record(id: u64, member: Member) -> Result<MemberRecord, String> {
    let Member { name, peer_urls, is_learner } = member;
    let url = peer_urls.first().ok_or_else(|| format!("has no peer URL for member {id:x}"))?;
    let peer_addr =
        peer_addr(url).map_err(|why| format!("has an invalid peer URL {url:?}: {why}"))?;
    Ok(MemberRecord { id, name, peer_urls, peer_addr, is_learner })
}

fn body(request: Pending) -> Result<Body, String> {
    Ok(match request {
        Pending::Put(put) => Body::Put(put.into()),
        Pending::DeleteRange(delete) => Body::DeleteRange(delete.into()),
        Pending::Txn(txn) => Body::Txn(TxnRequest::try_from(txn).map_err(|_| {
            "has an invalid transaction at the end of its log (start it again, and put any key)"
                .to_owned()
        })?),
        Pending::LeaseGrant { id, ttl } => Body::LeaseGrant(LeaseGrant { id, ttl }),
        Pending::LeaseRevoke { id } => Body::LeaseRevoke(LeaseRevoke { id }),
        Pending::Auth => {
            let why = "has a change to users or roles at the end of its log (start it again, and put any key)";
            return Err(why.to_owned());
        }
    })
}
