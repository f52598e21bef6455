//! Renews the tokens that entitled clients share, and checks that one in use stays valid.

use mettle_checker::access::Change;
use mettle_reports::timeline::Topic;
use mettle_scenarios::{checks, time::MILLISECOND};

use super::actor::Actor;
use crate::accounts::{Login, ROOT};
use crate::run_context::RunContext;

/// Logs in as `name` whenever a client asks for that, until the run ends.
pub(super) async fn keep_valid(run: RunContext, name: &str) {
    let (mut actor, accounts) = (Actor::new(&run), run.recorder.accounts());
    let account = if name == ROOT { &accounts.root } else { &accounts.app };
    loop {
        while !account.login().is_stale {
            account.wants_login.notified().await;
        }
        let lost = account.login().lost.take();
        if let Some((member, time)) = lost
            && run.plan.limits.signed_tokens == 0
        {
            let ms = (time.end - time.start) / MILLISECOND;
            // A member that learns of a change by snapshot cannot tell whether it revoked an evicted token.
            let is_earlier = |it: &Change| it.return_ns.is_some_and(|ns| ns < time.start);
            if ms < (run.plan.limits.token_ttl_s * 250).min(500)
                && actor.is_undisturbed(member, time.start)
                && run.recorder.access(|it| it.changes.iter().all(is_earlier))
            {
                let reason = format!(
                    "a token in use became invalid: {member} rejected that of {name} {ms} ms after accepting it"
                );
                run.broken(checks::AUTH_TOKEN_KEPT, reason);
            }
        }
        let call_ns = actor.now_ns();
        match actor.authenticate(name.to_owned(), 0).await {
            Ok(token) => {
                *account.login() = Login { token: Some(token), ..Login::default() };
                actor.annotate(Topic::Login, call_ns, format!("{name} logs in"));
            }
            // A restored store may predate authentication.
            Err(status) if status.code() == tonic::Code::FailedPrecondition => {
                *account.login() = Login::default();
            }
            Err(_) => actor.move_on(),
        }
        actor.client.pause(150 * MILLISECOND).await;
    }
}
