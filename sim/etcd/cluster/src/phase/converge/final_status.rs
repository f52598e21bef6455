//! The last checks of a healed cluster: each member reports no error, is listed correctly, and is healthy.

use mettle_world::member::Member;

use crate::client::Client;
use crate::outcome::Miss;
use crate::phase::attempt::{Attempt, RETRY_NS};
#[cfg(madsim)]
use crate::show::Show as _;

impl Attempt<'_> {
    /// Waits until every member reports no error and is healthy.
    pub(super) async fn upkeep(&self, client: &Client, members: &[Member]) -> Result<(), Miss> {
        let is_copy = |it: &&Member| self.run.role_of(**it) == mettle_observe::model::Role::Data;
        let has_one_copy = members.iter().filter(is_copy).count() == 1;
        for member in members {
            loop {
                let status = client.status(*member, self.call_ns()).await;
                let is_learner = status.as_ref().is_ok_and(|it| it.is_learner);
                let mut errors = status.map_or_else(|it| vec![it.to_string()], |it| it.errors);
                errors.retain(|it| !(has_one_copy && it.contains("only one current copy")));
                let errors = errors.join(", ");
                if is_learner {
                    self.is_listed_as_learner(client, *member).await?;
                }
                if errors.is_empty() {
                    break;
                }
                let reason =
                    format!("Status at {member} reports an error with no fault active: {errors}");
                self.retry(client, [*member], reason).await?;
            }
        }
        #[cfg(madsim)]
        self.client_urls_are_current(client, members).await?;
        self.serve(client, members).await
    }

    /// Waits until a member's `Status` and `MemberList` agree on whether it is a learner. They may briefly differ at
    /// startup.
    async fn is_listed_as_learner(&self, client: &Client, member: Member) -> Result<(), Miss> {
        let until_ns = self.run.now_ns() + self.run.spec.converge_ns;
        while self.run.now_ns() < until_ns {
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
        Err(Miss::on(
            [member],
            format!("{member} is a voter in its MemberList but a learner in its Status"),
        ))
    }

    /// Waits until each member is listed with the client URL that it advertised at its last start.
    #[cfg(madsim)]
    async fn client_urls_are_current(
        &self,
        client: &Client,
        members: &[Member],
    ) -> Result<(), Miss> {
        for (at, member) in members.iter().zip(members.iter().rev()) {
            loop {
                let alternates = self.run.capabilities().takes_plan_settings;
                let boot = if alternates { self.run.cluster.boot_number(*member) } else { 1 };
                let url = mettle_world::host::client_url(*member, boot);
                let listed = match client.member_list(*at, true, self.call_ns()).await {
                    Ok(list) if list.members.iter().any(|it| it.client_urls == [&url[..]]) => break,
                    Ok(list) => list.members.show(),
                    Err(status) => status.message().to_owned(),
                };
                let reason = format!(
                    "MemberList at {at} does not show {member} with client URL {url}: {listed}"
                );
                self.retry(client, [*at, *member], reason).await?;
            }
        }
        Ok(())
    }
}
