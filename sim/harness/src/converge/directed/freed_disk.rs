//! Directed test: a member's disk fills up and is freed. The member must recover without another write.
//!
//! The test needs a plan with a `disk_full` fault, because otherwise the checker treats a no-space error as a
//! violation.

use std::time::Duration;

use mettle_scenarios::directed::DirectedTest;

use crate::client::Client;
use crate::converge::{Attempt, MILLISECOND_NS, Script, put};
use crate::disk::{DiskFault, FileClass};
use crate::member::Member;
use crate::stream::{FaultId, Stream};

const FAULT: FaultId = FaultId(DirectedTest::FreedDisk.id());

/// Free space on the disk when the writes start.
const FREE_BYTES: u64 = 16 << 10;

/// Maximum number of writes to fill the disk. Each uses one WAL page, but preallocated pages are used up first.
const WRITES: u32 = 48;

/// How long the disk stays full after the last write.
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
        let (from_ns, incarnation) = (run.environment.now_ns(), run.cluster.life(member));
        attempt.fill(client, member).await;
        let mut served = Ok(());
        if incarnation == run.cluster.life(member) {
            attempt.restart_deadline();
            served = attempt.serve(client, &[member]).await;
        }
        if served.is_ok() {
            // The member may have crashed so often on the full disk that it is no longer restarted.
            run.cluster.raise(member);
            served = attempt.recover(client, members.clone()).await;
        }
        run.exempt_since(&members, from_ns);
        served.map_err(|reason| {
            format!("after space was freed on the full disk of {member}: {reason}")
        })
    }
}

impl Attempt<'_> {
    /// Limits the member's disk, writes until it is full, and then lifts the limit.
    async fn fill(&self, client: &Client, member: Member) {
        let (run, disks) = (self.run, &self.run.environment.disk);
        let quota_bytes = disks.used_bytes(member) + FREE_BYTES;
        disks.inject(FAULT, member, DiskFault::Full { quota_bytes });
        run.cluster.disk_fault(member, FAULT, FileClass::Any);
        let (mut writer, election_ns) =
            (client.beside(), run.plan.cluster.election_ms * MILLISECOND_NS);
        for number in 0..WRITES {
            let write = put("converge.room_again", format!("room_again.{number}"));
            let called = writer.call(member, write, election_ns).await;
            if called.response().is_none() || disks.effect(FAULT).errors > 0 {
                break;
            }
        }
        run.sleep(Duration::from_nanos(FULL_NS)).await;
        disks.heal(FAULT);
    }
}
