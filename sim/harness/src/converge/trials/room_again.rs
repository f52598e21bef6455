//! The disk of one member fills up, and has room again while nobody writes. The member finds that room by itself.
//!
//! Only in plans with a full disk: the judge of other plans believes no refusal for want of space.

use std::time::Duration;

use mettle_scenarios::fault::{DiskFault as Planned, Fault};

use crate::client::Client;
use crate::converge::{Attempt, MILLISECOND_NS, put};
use crate::disk::{DiskFault, FileClass};
use crate::member::Member;
use crate::stream::FaultId;

/// Names what is done to the disk; no fault of a plan has it.
const FILLS: FaultId = FaultId(u32::MAX - 71);

/// What is left on the disk.
const ROOM_BYTES: u64 = 16 << 10;

/// So many writes at most: each takes a page of the log, and a log is laid out ahead.
const WRITES: u32 = 48;

/// The disk stays full for so long after the last write.
const FULL_NS: u64 = 300 * MILLISECOND_NS;

impl Attempt<'_> {
    /// Fills the disk of a follower, or of a lone member. The member has to serve again without another write.
    pub(super) async fn make_room_again(&mut self, client: &mut Client) -> Result<(), String> {
        let (run, members) = (self.run, self.members());
        let fills = |fault: &Fault| matches!(fault, Fault::Disk(Planned::DiskFull { .. }));
        let has_full = run.plan.faults.iter().any(|planned| fills(&planned.fault));
        let is_whole = members.len() == run.plan.members as usize;
        if !has_full || !is_whole {
            return Ok(());
        }
        let leader = run.observer.leader();
        let follower = members.iter().find(|member| Some(**member) != leader);
        let Some(&member) = follower.or(members.first()) else { return Ok(()) };
        let (from_ns, life) = (run.environment.now_ns(), run.cluster.life(member));
        self.fill(client, member).await;
        let mut served = Ok(());
        if life == run.cluster.life(member) {
            self.deadline_ns = run.environment.now_ns() + run.plan.converge_ns;
            served = self.serve(client, &[member]).await;
        }
        if served.is_ok() {
            // The member may have ended again and again while its disk was full.
            run.cluster.raise(member);
            served = self.recover(client, members.clone()).await;
        }
        run.ledger.froze(&members, from_ns, run.environment.now_ns());
        served.map_err(|reason| format!("the disk of {member} has room again, and {reason}"))
    }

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
