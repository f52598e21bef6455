//! Directed test: a member's disk fills up and is freed. The member must recover without another write.

use crate::outcome::Miss;
use mettle_world::disk::FileClass;

use super::prelude::*;

/// Free space on the disk when the writes start.
const FREE_BYTES: u64 = 16 << 10;

/// Maximum number of writes to fill the disk. Each uses one WAL page, but preallocated pages are used up first.
const WRITES: u32 = 48;

/// How long the disk stays full after the last write.
const FULL_NS: u64 = 300 * MILLISECOND;

pub(crate) async fn run(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    let (run, members) = (test.run, test.members());
    test.require_all()?;
    let leader = run.observer.leader();
    let follower = members.iter().find(|member| Some(**member) != leader);
    let member = *follower.or(members.first()).ok_or(Abort::Needs("a member that serves keys"))?;
    let (from_ns, incarnation) = (run.now_ns(), run.cluster.boot_number(member));
    let disks = &run.environment.disk;
    let quota_bytes = disks.used_bytes(member) + FREE_BYTES;
    test.break_disks(&[member], DiskFault::Full { quota_bytes });
    run.cluster.disk_fault(member, test.fault, FileClass::Any);
    let (mut writer, election_ns) = (client.beside(), run.election_ns());
    for number in 0..WRITES {
        let write = put("converge.room_again", format!("room_again.{number}"));
        let called = writer.call(member, write, election_ns).await;
        if called.response().is_none() || disks.effect(test.fault).errors > 0 {
            break;
        }
    }
    run.sleep_ns(FULL_NS).await;
    disks.heal(test.fault);
    let mut served = Ok(());
    if incarnation == run.cluster.boot_number(member) {
        test.restart_deadline();
        served = test.serve(client, &[member]).await;
    }
    if served.is_ok() {
        // The member may have crashed so often on the full disk that it is no longer restarted.
        run.cluster.raise(member);
        served = test.attempt.recover(client, members).await;
    }
    run.exempt_all_since(from_ns);
    served.map_err(|Miss { members, reason }| {
        let reason = format!("after space was freed on the full disk of {member}: {reason}");
        Miss::on(members, reason).into()
    })
}
