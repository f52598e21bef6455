//! Requests that no member may serve are sent while faults happen. Each must get its own refusal, or no answer.

use mettle_scenarios::fault::OperatorAct;
use tonic::{Code, Status};

use super::choices::drawn;
use crate::client::{Client, WRONG};
use crate::run_context::RunContext;

const RULE: &str = "a wrong request gets its own refusal";

const SECOND_NS: u64 = 1_000_000_000;

/// Asks until the traffic is over.
pub(super) async fn ask(run: &RunContext, client: &Client) {
    if run.plan.traffic.calls.wrong_questions == 0 {
        return;
    }
    let gap_ns = SECOND_NS / run.plan.traffic.calls.wrong_questions;
    let downgrades = run.plan.faults.iter().any(|one| one.fault == OperatorAct::Downgrade.into());
    for ordinal in 0.. {
        let mut stream = run.environment.streams.open("wrong-question", 0, ordinal);
        client.pause(stream.below(2 * gap_ns + 1)).await;
        if run.environment.now_ns() >= run.plan.duration_ns {
            return;
        }
        let member = drawn(run.plan.members, &mut stream);
        let (wrong, code, text) = WRONG[stream.below(WRONG.len() as u64) as usize];
        if downgrades && wrong.fits_a_downgrade() {
            continue;
        }
        let answer = client.ask_wrong(member, wrong, run.plan.traffic.deadline_ns).await;
        let Some(is_right) = is_refused(&answer, code, text) else { continue };
        run.looked(RULE);
        if !is_right {
            let told = answer.map_or_else(
                |status| format!("{:?}: {}", status.code(), status.message()),
                |()| "OK".to_owned(),
            );
            run.broken(RULE, format!("{member} answers {told:?}, and not \"{code:?}: {text}\""));
        }
    }
}

/// Whether an answer is this refusal. Nothing for an error that faults and load can bring about.
fn is_refused(answer: &Result<(), Status>, code: Code, text: &str) -> Option<bool> {
    let Err(status) = answer else { return Some(false) };
    let verdicts =
        [Code::InvalidArgument, Code::FailedPrecondition, Code::NotFound, Code::Unimplemented];
    (status.message() == text || verdicts.contains(&status.code()))
        .then(|| (status.code(), status.message()) == (code, text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn code_and_text_must_both_be_right() {
        let judged = |answer| is_refused(&answer, Code::NotFound, "unknown service");
        assert_eq!(judged(Err(Status::not_found("unknown service"))), Some(true));
        assert_eq!(judged(Err(Status::unknown("unknown service"))), Some(false));
        assert_eq!(judged(Err(Status::not_found("no such service"))), Some(false));
        assert_eq!(judged(Ok(())), Some(false));
        assert_eq!(judged(Err(Status::unavailable("etcdserver: no leader"))), None);
    }
}
