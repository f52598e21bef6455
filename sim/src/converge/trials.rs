//! Trials of a whole cluster: situations that the faults of a plan seldom bring about.

use super::{
    Attempt, again, broken_off, deposed, hanging, held_back, last_word, long_read, lost_answers,
    manners, there_and_back, turning,
};
use crate::client::Client;
use crate::member::Member;

impl Attempt<'_> {
    /// Each trial draws whether the run has that trial. The time to converge begins anew afterwards.
    pub(super) async fn trials(&mut self, client: &mut Client) -> Result<(), String> {
        let run = self.run;
        manners::watch(run, client, &self.members()).await;
        turning::hold(run, client, &self.members()).await;
        again::lead(run, client, &self.members()).await;
        there_and_back::go(run, client, &self.members()).await;
        last_word::lose(run, client, &self.members()).await;
        lost_answers::lose(run, client, &self.members()).await;
        self.overwrite(client).await?;
        let behind = broken_off::send(run, client, &self.members()).await;
        self.deadline_ns = run.environment.now_ns() + run.plan.converge_ns;
        if let Some(behind) = behind {
            self.progress(client, behind).await?;
        }
        long_read::read(run, client, &self.members()).await;
        let cut_off = deposed::depose(run, client, &self.members()).await;
        self.deadline_ns = run.environment.now_ns() + run.plan.converge_ns;
        for member in cut_off {
            self.progress(client, member).await?;
        }
        self.refused_changes(client).await?;
        let held = held_back::hold(run, client, &self.members()).await;
        self.recover(client, held).await?;
        let stalled = hanging::stall(run, client, &self.members()).await;
        self.recover(client, stalled).await?;
        self.stop_the_leader(client).await
    }

    /// The time to converge begins anew, and a put through each of these members succeeds.
    pub(super) async fn recover(
        &mut self,
        client: &mut Client,
        members: Vec<Member>,
    ) -> Result<(), String> {
        self.deadline_ns = self.run.environment.now_ns() + self.run.plan.converge_ns;
        for member in members {
            self.progress(client, member).await?;
        }
        Ok(())
    }
}
