//! Sends invalid requests during faults. Each must fail with its specific error, or with one that a fault can cause.

use futures_util::future::join;
use mettle_observe::model::Impairment;
use mettle_scenarios::{checks, time::SECOND};
use mettle_world::member::Member;
use mettle_world::stream::Stream;
use tonic::{Code, Status};

use super::choices::endpoint;
use crate::client::{Client, MalformedRequest, Refusal, UNBUILT, UNFIT, WRONG};
use crate::context::RunContext;

/// Sends invalid requests until the workload ends.
pub(super) async fn ask(run: &RunContext, client: &Client) {
    if run.spec.traffic.calls.wrong_questions > 0 {
        join(Box::pin(one_after_another(run, client)), Box::pin(never_finish(run, client))).await;
    }
}

async fn one_after_another(run: &RunContext, client: &Client) {
    let gap_ns = SECOND / run.spec.traffic.calls.wrong_questions;
    let deadline_ns = run.spec.traffic.deadline_ns;

    for ordinal in 0.. {
        let mut stream = run.environment.streams.open("wrong-question", 0, ordinal);
        client.pause(stream.below(2 * gap_ns + 1)).await;
        if run.now_ns() >= run.spec.duration_ns {
            return;
        }
        let member = endpoint(run, &mut stream);
        let unfit = match stream.below(5) {
            0 => one_of(&UNFIT, &mut stream),
            1 => MalformedRequest::Unbuilt(one_of(&UNBUILT, &mut stream)),
            _ => {
                let (wrong, code, text) = one_of(&WRONG, &mut stream);
                let call_ns = client.now_ns();
                let is_valid = || {
                    wrong.fits_a_downgrade()
                        && run.model().is_any_impaired(&[Impairment::Downgrading], call_ns)
                };
                if !is_valid() {
                    let response = client.ask_wrong(member, wrong, deadline_ns).await;
                    if !is_valid() {
                        check_error(run, member, response, (code, text));
                    }
                }
                continue;
            }
        };
        // With authentication, the port of the gateway may be forwarded to the common listener.
        let is_apart = run.spec.limits.http_apart == 1 && run.capabilities().takes_plan_settings;
        if is_apart || !matches!(unfit, MalformedRequest::Misaddressed) {
            let response = client.ask_unfit(member, unfit, deadline_ns).await;
            check_error(run, member, response, unfit.refusal());
        }
    }
}

/// Starts a request and never completes its body, for as long as the workload lasts.
async fn never_finish(run: &RunContext, client: &Client) {
    let member = endpoint(run, &mut run.environment.streams.open("slow-request", 0, 0));
    // Wait until the member is listening.
    client.pause(run.spec.duration_ns / 10).await;
    let left_ns = run.spec.duration_ns.saturating_sub(run.now_ns());
    let response = client.ask_unfit(member, MalformedRequest::Endless, left_ns).await;
    check_error(run, member, response, MalformedRequest::Endless.refusal());
}

fn one_of<T: Copy>(all: &[T], stream: &mut Stream) -> T {
    all[stream.below(all.len() as u64) as usize]
}

fn check_error(run: &RunContext, member: Member, response: Result<(), Status>, expected: Refusal) {
    let (mut code, mut text) = expected;
    // A login without a name fails for another reason once authentication is on.
    let is_login = text.ends_with("is not enabled") && run.recorder.accounts().may_be_enabled();
    if is_login && response.as_ref().is_err_and(|status| status.code() != code) {
        code = Code::InvalidArgument;
        text = "etcdserver: authentication failed, invalid user ID or password";
    }
    let Some(is_right) = is_refused(&response, code, text) else { return };
    let actual = response.map_or_else(
        |status| format!("{:?}: {}", status.code(), status.message()),
        |()| "OK".to_owned(),
    );
    let reason = format!(
        "{member} responded to an invalid request with {actual:?}; expected \"{code:?}: {text}\""
    );
    run.verify(checks::ERROR_SPECIFIC, [member], is_right, reason);
}

/// Returns whether a status code rejects the request itself. Faults and overload cause only the other codes.
pub(super) fn rejects_request(code: Code) -> bool {
    [Code::InvalidArgument, Code::FailedPrecondition, Code::NotFound, Code::Unimplemented]
        .contains(&code)
}

/// Returns whether the response is the expected error, or `None` for an error that faults or overload can cause.
fn is_refused(response: &Result<(), Status>, code: Code, text: &str) -> Option<bool> {
    let Err(status) = response else { return Some(code == Code::Ok) };
    let has_text = match text.strip_suffix('…') {
        Some(beginning) => status.message().starts_with(beginning),
        None => status.message() == text,
    };
    (has_text || rejects_request(status.code())).then(|| has_text && status.code() == code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn code_and_text_must_both_be_right() {
        let check = |response| is_refused(&response, Code::NotFound, "unknown service");
        assert_eq!(check(Err(Status::not_found("unknown service"))), Some(true));
        assert_eq!(check(Err(Status::unknown("unknown service"))), Some(false));
        assert_eq!(check(Err(Status::not_found("no such service"))), Some(false));
        assert_eq!(check(Ok(())), Some(false));
        assert_eq!(check(Err(Status::unavailable("etcdserver: no leader"))), None);
    }

    #[test]
    fn a_text_with_values_is_known_by_its_beginning() {
        let check = |response| is_refused(&Err(response), Code::Unimplemented, "unknown method …");
        assert_eq!(check(Status::unimplemented("unknown method RoleGet")), Some(true));
        assert_eq!(check(Status::internal("unknown method RoleGet")), Some(false));
        assert_eq!(check(Status::unimplemented("unknown service")), Some(false));
    }
}
