//! Checks reads through the JSON gateway, with gzip and through `AuthStatus`, and gRPC reflection, during faults.

use mettle_scenarios::checks;
use mettle_world::member::Member;
use mettle_world::stream::Stream;

use super::invalid_requests::rejects_request;
use crate::client::accounts::{is_denial, is_stale_token};
use crate::client::{Client, Form, REFLECTION};
use crate::context::RunContext;

/// Services that every etcd has.
const SERVICES: [&str; 6] = ["Auth", "Cluster", "KV", "Lease", "Maintenance", "Watch"];

/// Sends one random request and checks the response.
pub(super) async fn ask(run: &RunContext, client: &Client, member: Member, stream: &mut Stream) {
    match stream.below(5) {
        0 => read(run, client, member, Form::Json).await,
        1 => read(run, client, member, Form::Gzip).await,
        2 => read(run, client, member, Form::AuthStatus).await,
        3 => list(run, client, member, REFLECTION[0]).await,
        _ => list(run, client, member, REFLECTION[1]).await,
    }
}

/// Checks that the response's revision is at least the highest one that any client had seen before the request.
async fn read(run: &RunContext, client: &Client, member: Member, form: Form) {
    let least = run.recorder.revision();
    let had_token = run.recorder.accounts().root.login().token.is_some();
    let reported = client.revision_in(form, member, run.spec.traffic.deadline_ns).await;
    let accounts = run.recorder.accounts();
    let needs_login = |error| {
        matches!(form, Form::Json)
            && accounts.may_be_enabled()
            && (is_stale_token(error) || !had_token && is_denial(error))
    };
    let wrong = match &reported {
        Err(status) if needs_login(status.message()) => return accounts.root.renew(),
        Err(status) if !rejects_request(status.code()) => return,
        Err(status) => Some(format!("was rejected: {}", status.message())),
        Ok(None) => Some("got a response in a different encoding".to_owned()),
        Ok(Some(reported)) => (*reported < least).then(|| {
            format!("returned revision {reported}, but a client had already seen revision {least}")
        }),
    };
    run.count_case(checks::READ_FORMS);
    if let Some(wrong) = wrong {
        let form = match form {
            Form::Json => "the JSON gateway",
            Form::Gzip => "gzip",
            Form::AuthStatus => "AuthStatus",
        };
        run.violate(
            checks::READ_FORMS,
            [member],
            format!("a read from {member} via {form} {wrong}"),
        );
    }
}

async fn list(run: &RunContext, client: &Client, member: Member, path: &str) {
    let listed = match client.services(path, member, run.spec.traffic.deadline_ns).await {
        Err(status) if !rejects_request(status.code()) => return,
        reported => reported.unwrap_or_default(),
    };
    run.count_case(checks::REFLECTION);
    let mut services = SERVICES.into_iter().map(|name| format!("etcdserverpb.{name}"));
    if let Some(missing) = services.find(|name| !listed.contains(name)) {
        let reason = format!("gRPC reflection on {member} ({path}) does not list {missing}");
        run.violate(checks::REFLECTION, [member], reason);
    }
}
