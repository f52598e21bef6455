//! Directed test: copies of a member's disk are damaged in several ways, and salvaged on a spare machine.
//!
//! Salvage may lose data, but it must report the loss, and must never return a value that the cluster did not hold.

use mettle_world::disk::{FileClass, Image};

use super::prelude::*;
use crate::client::snapshot;
use crate::target::{Placement, StoredKey};

const FAULT: FaultId = FaultId(DirectedTest::Salvage.id());

/// The first spare machine. Each copy uses its own, below those of `snapshot_restore`.
const FIRST_SPARE: u32 = 40;

/// The number of copies. The first is left intact.
const COPIES: u32 = 4;

pub(crate) async fn run(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    let (run, mut members) = (test.run, test.members());
    members.retain(|member| !run.budget.was_damaged(*member));
    require(!members.is_empty(), "a member whose disk was never damaged")?;
    let member = test.pick(&members)?;
    let called = client.call(member, put("salvage", "1".to_owned()), test.call_ns()).await;
    let acknowledged = called.response().and_then(Response::header).ok_or(NO_RESPONSE)?.revision;
    let image = run.environment.disk.copy(member);
    for copy in 0..COPIES {
        let spare = Member::of(FIRST_SPARE + copy);
        let damage = prepare(run, spare, &image, (copy > 0).then_some(&mut test.stream));
        let settings = run.tool_settings(Member::first(), Placement::Planned);
        let salvaged = run.tools().salvage(&settings, &run.environment.boot(spare)).await;
        run.environment.kill(spare);
        run.environment.disk.discard(spare);
        let flaw = match salvaged {
            None => (copy == 0).then(|| "recovered nothing".to_owned()),
            Some(found) => match found.file.and_then(|it| run.tools().read_snapshot(it)) {
                Err(why) => Some(format!("gives no valid snapshot: {why}")),
                Ok((revision, _))
                    if copy == 0 && revision < acknowledged && found.writes_left == 0 =>
                {
                    Some(format!(
                        "silently omits the acknowledged write of revision {acknowledged}"
                    ))
                }
                Ok((revision, held)) => {
                    let read = snapshot::expected(client, member, revision, test.call_ns());
                    let Some(truth) = read.await else { continue };
                    difference(&held, &truth, revision, copy > 0 && found.reports_loss)
                }
            },
        };
        run.count_case(checks::BACKUP_SALVAGED);
        if let Some(flaw) = flaw {
            let reason = format!("salvaging a copy of {member}'s disk with {damage} {flaw}");
            run.violate(checks::BACKUP_SALVAGED, [member], reason);
        }
    }
    Ok(())
}

/// Puts the image on a spare machine, and damages it if there is a stream to draw from. Describes the damage.
fn prepare(run: &RunContext, spare: Member, image: &Image, stream: Option<&mut Stream>) -> String {
    let disks = &run.environment.disk;
    disks.roll_back(FAULT, spare, image);
    let Some(stream) = stream else { return "no damage".to_owned() };
    let (class, files) = match stream.below(4) {
        0 | 1 => (FileClass::State, "state"),
        2 => (FileClass::Wal, "WAL"),
        _ => (FileClass::Any, "any kind"),
    };
    let count = 1 << stream.below(6);
    match stream.below(6) {
        0 => {
            disks.lose(FAULT, spare, class);
            format!("lost files ({files})")
        }
        1 => {
            disks.break_sectors(FAULT, spare, class, count);
            format!("{count} bad sectors ({files})")
        }
        _ => {
            disks.rot(FAULT, spare, class, count);
            format!("{count} flipped bits ({files})")
        }
    }
}

/// Compares the snapshot with the cluster's keys at its revision. After a reported loss, a key may be missing or
/// have an older version.
fn difference(
    held: &[StoredKey],
    truth: &[StoredKey],
    revision: i64,
    allows_loss: bool,
) -> Option<String> {
    if !allows_loss {
        return (held != truth)
            .then(|| format!("silently differs from the cluster at revision {revision}"));
    }
    let is_invented = |(key, value, [_, modified, ..]): &&StoredKey| {
        let Ok(at) = truth.binary_search_by(|it| it.0.cmp(key)) else { return false };
        let (_, true_value, [_, true_modified, ..]) = &truth[at];
        modified > true_modified || modified == true_modified && value != true_value
    };
    let (key, ..) = held.iter().find(is_invented)?;
    Some(format!("holds a version of {key} that the cluster did not have at revision {revision}"))
}
