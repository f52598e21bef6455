//! The disk of one member fills up, and has room again while nobody writes. The member finds that room by itself.
//!
//! Only in plans with a full disk: the judge of other plans believes no refusal for want of space.

use std::time::Duration;

use mettle_scenarios::directed::DirectedTest;

use crate::client::Client;
use crate::converge::{Attempt, MILLISECOND_NS, Script, put};
use crate::disk::{DiskFault, FileClass};
use crate::member::Member;
use crate::stream::{FaultId, Stream};

const FILLS: FaultId = FaultId(DirectedTest::FreedDisk.id());

/// What is left on the disk.
const ROOM_BYTES: u64 = 16 << 10;

/// So many writes at most: each takes a page of the log, and a log is laid out ahead.
const WRITES: u32 = 48;

/// The disk stays full for so long after the last write.
const FULL_NS: u64 = 300 * MILLISECOND_NS;

pub(super) struct FreedDisk;

impl Script for FreedDisk {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        _: &mut Stream,
    ) -> Result<(), String> {
        let (run, members) = (attempt.run, attempt.members());
        if !attempt.has_all_members() {
            return Ok(());
        }
        let leader = run.observer.leader();
        let follower = members.iter().find(|member| Some(**member) != leader);
        let Some(&member) = follower.or(members.first()) else { return Ok(()) };
        let (from_ns, life) = (run.environment.now_ns(), run.cluster.life(member));
        attempt.fill(client, member).await;
        let mut served = Ok(());
        if life == run.cluster.life(member) {
            attempt.restart_deadline();
            served = attempt.serve(client, &[member]).await;
        }
        if served.is_ok() {
            // The member may have ended again and again while its disk was full.
            run.cluster.raise(member);
            served = attempt.recover(client, members.clone()).await;
        }
        run.exempt_since(&members, from_ns);
        served.map_err(|reason| format!("the disk of {member} has room again, and {reason}"))
    }
}

impl Attempt<'_> {
    /// Writes until the member meets the end of its disk. The disk has room afterwards.
    async fn fill(&self, client: &Client, member: Member) {
        let (run, disks) = (self.run, &self.run.environment.disk);
        let quota_bytes = disks.used_bytes(member) + ROOM_BYTES;
        disks.inject(FILLS, member, DiskFault::Full { quota_bytes });
        run.cluster.disk_fault(member, FILLS, FileClass::Any);
        let (mut writer, election_ns) =
            (client.beside(), run.plan.cluster.election_ms * MILLISECOND_NS);
        for number in 0..WRITES {
            let write = put("converge.room_again", format!("room_again.{number}"));
            let called = writer.call(member, write, election_ns).await;
            if called.response().is_none() || disks.effect(FILLS).errors > 0 {
                break;
            }
        }
        run.sleep(Duration::from_nanos(FULL_NS)).await;
        disks.heal(FILLS);
    }
}
