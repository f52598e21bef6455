//! A user in the auth workload: logs in, sends random requests, and records whether each was allowed.

use std::sync::atomic::Ordering;

use mettle_checker::access::{Attempt, Need};
use tonic::Status;

use super::Passwords;
use super::actor::Actor;
use super::administrator::user_name;
use super::requests::Request;

/// Acts as `user`, or without credentials, until the workload ends. `root` prepares leases and catches members up.
pub(super) async fn act(mut root: Actor, user: Option<u8>, passwords: Passwords) {
    let mut actor = root.beside(&user.map(user_name).unwrap_or_default());
    let mut identity = None;
    while actor.next_turn(if user.is_some() { 150 } else { 600 }).await {
        root.member = actor.member;
        let call_ns = actor.now_ns();
        if let Some(user) = user.filter(|_| !actor.has_token() || actor.below(16) == 0) {
            let current = passwords[usize::from(user)].load(Ordering::Relaxed);
            // Some logins use the previous password, or one that is not set yet.
            let password = match actor.below(8) {
                0 => current.saturating_sub(1),
                1 => current + 1,
                _ => current,
            };
            identity = Some((user, password));
            let result = actor.log_in(password).await;
            let response =
                Response { result, since_ns: call_ns, return_ns: actor.now_ns(), is_signed: false };
            record(&actor, "Authenticate", identity, Vec::new(), response);
            continue;
        }
        let request = Request::draw(&mut actor);
        let is_signed = actor.has_token() && actor.run.plan.limits.signed_tokens == 1;
        if let Some(response) = send(&mut root, &mut actor, request).await {
            let response = Response { is_signed, ..response };
            record(&actor, &format!("{request:?}"), identity, request.needs(), response);
        }
    }
}

/// A request's result, and the interval during which the permissions that it was checked against may have applied.
struct Response {
    result: Result<(), Status>,
    since_ns: u64,
    return_ns: u64,
    is_signed: bool,
}

async fn send(root: &mut Actor, actor: &mut Actor, request: Request) -> Option<Response> {
    let lease = request.prepare(root).await.ok()?;
    let call_ns = actor.now_ns();
    // Some requests are authorized from the member's local state. It is current if the member caught up just before and
    // did not restart in between, which a second call on the same connection proves.
    let before = if request.is_local() { Some(root.catch_up().await) } else { None };
    let result = request.send(actor, lease).await;
    let return_ns = actor.now_ns();
    let is_current = match before {
        None => true,
        Some(before) => before.is_some() && before == root.catch_up().await,
    };
    Request::clean_up(root, lease).await;
    Some(Response {
        result,
        since_ns: if is_current { call_ns } else { 0 },
        return_ns,
        is_signed: false,
    })
}

fn record(
    actor: &Actor,
    request: &str,
    user: Option<(u8, u32)>,
    needs: Vec<Need>,
    response: Response,
) {
    const DENIALS: [&str; 4] = [
        "permission denied",
        "user name is empty",
        "user name not found",
        "invalid user ID or password",
    ];
    // Why an administrative request fails once it is authorized.
    const FUTILE: [&str; 4] =
        ["role name not found", "member not found", "future revision", "invalid auth management"];
    let Response { result, since_ns, return_ns, is_signed } = response;
    let is_among =
        |texts: &[&str], status: &Status| texts.iter().any(|it| status.message().ends_with(it));
    let is_allowed = match result {
        Ok(()) => true,
        Err(status) if is_among(&DENIALS, &status) => false,
        Err(status) if needs == [Need::Admin] && is_among(&FUTILE, &status) => true,
        Err(_) => return,
    };
    let attempt = Attempt {
        what: actor.describe(request),
        user,
        is_signed,
        needs,
        is_allowed,
        since_ns,
        return_ns,
    };
    actor.run.recorder.access(|history| history.attempts.push(attempt));
}
