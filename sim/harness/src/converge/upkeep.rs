//! The last checks of a healed cluster: each member reports no error, is listed correctly, and is healthy.

use super::{Attempt, RETRY_NS};
use crate::client::Client;
use crate::member::Member;

impl Attempt<'_> {
    /// Waits until every member reports no error and is healthy.
    pub(super) async fn upkeep(&self, client: &Client, members: &[Member]) -> Result<(), String> {
        for member in members {
            loop {
                let status = client.status(*member, self.call_ns()).await;
                let is_learner = status.as_ref().is_ok_and(|it| it.is_learner);
                let errors =
                    status.map_or_else(|status| status.to_string(), |it| it.errors.join(", "));
                if is_learner {
                    self.is_listed_as_learner(client, *member).await?;
                }
                if errors.is_empty() {
                    break;
                }
                if self.late() {
                    return Err(format!("{member} tells of an error in a whole cluster: {errors}"));
                }
                client.pause(RETRY_NS).await;
            }
        }
        #[cfg(madsim)]
        self.are_where_they_say(client, members).await?;
        self.serve(client, members).await
    }

    /// A member that calls itself a learner lists itself as one. A member that starts again may be behind for a moment.
    async fn is_listed_as_learner(&self, client: &Client, member: Member) -> Result<(), String> {
        let until_ns = self.run.environment.now_ns() + self.run.plan.converge_ns;
        while self.run.environment.now_ns() < until_ns {
            let Ok(listed) = client.member_list(member, true, self.call_ns()).await else {
                return Ok(());
            };
            let Ok(status) = client.status(member, self.call_ns()).await else { return Ok(()) };
            let id = status.header.unwrap_or_default().member_id;
            let votes = listed.members.iter().any(|it| it.id == id && !it.is_learner);
            if !(votes && status.is_learner) {
                return Ok(());
            }
            client.pause(RETRY_NS).await;
        }
        Err(format!("{member} lists itself as a voter, and its status says that it is a learner"))
    }

    /// Each member is listed at the client URL that it gave at its last start.
    #[cfg(madsim)]
    async fn are_where_they_say(&self, client: &Client, members: &[Member]) -> Result<(), String> {
        for (at, member) in members.iter().zip(members.iter().rev()) {
            loop {
                let url = crate::host::client_url(*member, self.run.cluster.life(*member));
                let listed = match client.member_list(*at, true, self.call_ns()).await {
                    Ok(answer) if answer.members.iter().any(|it| it.client_urls == [&url[..]]) => {
                        break;
                    }
                    Ok(answer) => format!("{:?}", answer.members),
                    Err(status) => status.message().to_owned(),
                };
                if self.late() {
                    return Err(format!("{at} does not list {member} at {url}: {listed}"));
                }
                client.pause(RETRY_NS).await;
            }
        }
        Ok(())
    }
}
