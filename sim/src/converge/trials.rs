//! Trials of a whole cluster: situations that the faults of a plan seldom bring about.

use super::{
    Attempt, again, broken_off, deposed, last_word, long_read, lost_answers, there_and_back,
    turning,
};
use crate::client::Client;

impl Attempt<'_> {
    /// Each trial draws whether the run has that trial. The time to converge begins anew afterwards.
    pub(super) async fn trials(&mut self, client: &mut Client) -> Result<(), String> {
        let run = self.run;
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
        Ok(())
    }
}
