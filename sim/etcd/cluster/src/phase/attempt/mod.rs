//! The deadline by which the healed cluster must recover, and the steps that wait for it.

mod down_members;

use mettle_api::health::health_check_response::ServingStatus;
use mettle_checker::history::Request;
use mettle_observe::model::Role;
use mettle_scenarios::time::{MILLISECOND, SECOND};
use mettle_world::member::Member;

use crate::client::Client;
use crate::context::RunContext;
use crate::generator::build;
use crate::outcome::Miss;

/// Timeout of slow calls. It exceeds the server's proposal timeout, and a defragmentation on a slow disk.
pub(super) const TIMEOUT_NS: u64 = 30 * SECOND;
/// Delay before a failed step is retried.
pub(super) const RETRY_NS: u64 = 100 * MILLISECOND;

/// Builds a put with default options.
pub(super) fn put(key: &str, value: String) -> Request {
    Request::Put(build::put(key.into(), value.into()))
}

pub(super) async fn is_healthy(client: &Client, member: Member, deadline_ns: u64) -> bool {
    client.health(member, deadline_ns).await.is_ok_and(|it| it.status() == ServingStatus::Serving)
}

pub(crate) struct Attempt<'a> {
    pub(super) run: &'a RunContext,
    pub(super) deadline_ns: u64,
    pub(super) puts: u32,
}

impl Attempt<'_> {
    pub(super) fn restart_deadline(&mut self) {
        self.deadline_ns = self.run.now_ns() + self.run.spec.converge_ns;
    }

    /// Restarts the deadline, and waits until a put through each of these members succeeds.
    pub(super) async fn recover(
        &mut self,
        client: &mut Client,
        members: Vec<Member>,
    ) -> Result<(), Miss> {
        self.restart_deadline();
        for member in members {
            self.progress(client, member).await?;
        }
        Ok(())
    }

    pub(super) fn late(&self) -> bool {
        self.run.now_ns() >= self.deadline_ns
    }

    /// Waits before the next attempt, or fails with `reason` if the deadline has passed.
    pub(super) async fn retry(
        &self,
        client: &Client,
        members: impl IntoIterator<Item = Member>,
        reason: String,
    ) -> Result<(), Miss> {
        if self.late() {
            return Err(Miss::on(members, reason));
        }
        client.pause(RETRY_NS).await;
        Ok(())
    }

    /// Returns the members that must converge: all except those that may stay down. A member that the supervisor
    /// stopped restarting during a fault is started again, and is included.
    pub(super) fn all(&self) -> Vec<Member> {
        let gone = down_members::allowed_to_stay_down(self.run);
        self.run.model().members().into_iter().filter(|member| !gone.contains(member)).collect()
    }

    /// Returns those of [`Attempt::all`] that serve keys.
    pub(super) fn members(&self) -> Vec<Member> {
        self.all().into_iter().filter(|it| self.run.role_of(*it) != Role::Arbiter).collect()
    }

    pub(super) fn with_role(&self, role: Role) -> Vec<Member> {
        self.all().into_iter().filter(|it| self.run.role_of(*it) == role).collect()
    }

    pub(super) fn call_ns(&self) -> u64 {
        self.run.spec.traffic.deadline_ns
    }

    /// Retries a put through `member` until it succeeds, the member may stay down, or the deadline passes.
    pub(super) async fn progress(
        &mut self,
        client: &mut Client,
        member: Member,
    ) -> Result<(), Miss> {
        if self.run.role_of(member) == Role::Arbiter {
            return self.arbiter_catches_up(client).await;
        }
        loop {
            self.puts += 1;
            let put = put("converge", format!("converge.{}", self.puts));
            let called = client.call(member, put, self.call_ns()).await;
            let Some(error) = called.error() else { return Ok(()) };
            if !self.members().contains(&member) {
                return Ok(());
            }
            let reason = format!("no put through {member} succeeded; last error: {error}");
            self.retry(client, [member], reason).await?;
        }
    }

    pub(super) async fn arbiter_catches_up(&self, client: &Client) -> Result<(), Miss> {
        while let Some(arbiter) = self.with_role(Role::Arbiter).pop() {
            // A linearizable read needs the arbiter to have caught up.
            let Err(status) = client.member_list(arbiter, true, self.call_ns()).await else {
                break;
            };
            let reason = format!("the arbiter {arbiter} has not caught up: {}", status.message());
            self.retry(client, [arbiter], reason).await?;
        }
        Ok(())
    }

    /// Waits until each of `members` reports `SERVING` to a health check.
    pub(super) async fn serve(&self, client: &Client, members: &[Member]) -> Result<(), Miss> {
        for member in members {
            while !is_healthy(client, *member, self.call_ns()).await {
                let reason = format!("{member} did not report healthy before the deadline");
                self.retry(client, [*member], reason).await?;
            }
        }
        Ok(())
    }
}
