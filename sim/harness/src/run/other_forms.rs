//! Sound questions in other forms than the traffic's are asked while faults happen. The form changes no guarantee.

use mettle_scenarios::checks;

use super::wrong_questions::is_verdict;
use crate::client::{Client, Form, REFLECTION};
use crate::member::Member;
use crate::run_context::RunContext;
use crate::stream::Stream;

/// Services that every etcd has.
const SERVICES: [&str; 6] = ["Auth", "Cluster", "KV", "Lease", "Maintenance", "Watch"];

/// Asks one question, and judges the answer.
pub(super) async fn ask(run: &RunContext, client: &Client, member: Member, stream: &mut Stream) {
    match stream.below(5) {
        0 => read(run, client, member, Form::Json).await,
        1 => read(run, client, member, Form::Gzip).await,
        2 => read(run, client, member, Form::AuthStatus).await,
        3 => list(run, client, member, REFLECTION[0]).await,
        _ => list(run, client, member, REFLECTION[1]).await,
    }
}

/// The answer is no older than the highest revision that anybody had seen before the question.
async fn read(run: &RunContext, client: &Client, member: Member, form: Form) {
    let least = run.recorder.revision();
    let told = client.revision_in(form, member, run.plan.traffic.deadline_ns).await;
    let wrong = match told {
        Err(status) if !is_verdict(status.code()) => return,
        Err(status) => Some(format!("refuses: {}", status.message())),
        Ok(None) => Some("answers in another form".to_owned()),
        Ok(Some(told)) => (told < least)
            .then(|| format!("answers at revision {told}, and {least} had been seen before")),
    };
    run.looked(checks::READ_FORMS);
    if let Some(wrong) = wrong {
        run.broken(
            checks::READ_FORMS,
            format!("{member} is asked in the form {form:?}, and {wrong}"),
        );
    }
}

async fn list(run: &RunContext, client: &Client, member: Member, path: &str) {
    let listed = match client.services(path, member, run.plan.traffic.deadline_ns).await {
        Err(status) if !is_verdict(status.code()) => return,
        told => told.unwrap_or_default(),
    };
    run.looked(checks::REFLECTION);
    let mut services = SERVICES.into_iter().map(|name| format!("etcdserverpb.{name}"));
    if let Some(missing) = services.find(|name| !listed.contains(name)) {
        run.broken(checks::REFLECTION, format!("{member} does not list {missing} at {path}"));
    }
}
