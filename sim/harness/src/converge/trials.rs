//! Trials of a whole cluster: situations that the faults of a plan seldom bring about.
//!
//! A *trial* is a short story that the run itself plays after the last fault has healed. Each file below is one,
//! but for `waiting`, which trials share.

mod again;
mod broken_off;
mod deposed;
mod hanging;
mod held_back;
mod last_word;
mod long_lease;
mod long_read;
mod lost_answers;
mod manners;
mod over_quota;
mod overwritten;
mod promptly;
mod refused_changes;
mod room_again;
mod rotten_end;
mod stepping_down;
mod there_and_back;
mod turning;
mod waiting;
mod woken;

use super::Attempt;
use crate::client::Client;
use crate::member::Member;

impl Attempt<'_> {
    /// Each trial draws whether the run has that trial. The time to converge begins anew afterwards. Trials ask
    /// for more than keys, so only a system with hashes has them.
    pub(super) async fn trials(&mut self, client: &mut Client) -> Result<(), String> {
        let run = self.run;
        if !run.plan.service.trials || !run.custom.system.has_hashes() {
            return Ok(());
        }
        self.rot_the_end(client).await?;
        manners::watch(run, client, &self.members()).await;
        turning::hold(run, client, &self.members()).await;
        again::lead(run, client, &self.members()).await;
        there_and_back::go(run, client, &self.members()).await;
        last_word::lose(run, client, &self.members()).await;
        lost_answers::lose(run, client, &self.members()).await;
        self.overwrite(client).await?;
        let behind = broken_off::send(run, client, &self.members()).await;
        self.recover(client, Vec::from_iter(behind)).await?;
        long_read::read(run, client, &self.members()).await;
        let cut_off = deposed::depose(run, client, &self.members()).await;
        self.recover(client, cut_off).await?;
        self.refused_changes(client).await?;
        self.over_quota(client).await?;
        let held = held_back::hold(run, client, &self.members()).await;
        self.recover(client, held).await?;
        let stalled = hanging::stall(run, client, &self.members()).await;
        self.recover(client, stalled).await?;
        self.make_room_again(client).await?;
        self.stop_the_leader(client).await?;
        self.pass_a_long_lease_on(client).await?;
        match woken::wake(run, client, &self.members()).await {
            Some(suspended) => self.recover(client, vec![suspended]).await,
            None => Ok(()),
        }
    }

    /// The time to converge begins anew, and a put through each of these members succeeds.
    async fn recover(&mut self, client: &mut Client, members: Vec<Member>) -> Result<(), String> {
        self.deadline_ns = self.run.environment.now_ns() + self.run.plan.converge_ns;
        for member in members {
            self.progress(client, member).await?;
        }
        Ok(())
    }
}
