//! The plain HTTP endpoints for health, version and metrics, served on the client port.
//!
//! # Source
//! etcd `api/etcdhttp`: paths, parameters, codes and texts.

use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::routing::any;
use http::header::CONTENT_TYPE;
use http::{Method, StatusCode, Uri};
use mettle_core::command::{KeyRange, RangeRequest};
use mettle_core::node::Handle;
use mettle_core::platform::timeout;

use super::call_metrics::Calls;
use super::metrics;
use super::response::read;
use super::versions::{SERVER, Versions};

/// Timeout of a health check's read.
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);

type HttpResponse = (StatusCode, [(http::HeaderName, &'static str); 1], String);

/// Builds the health, version and metrics routes for `node`.
pub(super) fn routes(node: &Handle, calls: &Arc<Calls>) -> Router {
    let calls = calls.clone();
    let metrics = move |node, _| {
        let told = metrics::render(&node, &calls);
        std::future::ready(text(StatusCode::OK, told))
    };
    let mut router = Router::new()
        .route("/health", with(node, health))
        .route("/version", with(node, async |node, _| version(&node)))
        .route("/metrics", with(node, metrics));
    for (endpoint, checks) in [("livez", &LIVE[..]), ("readyz", &READY[..])] {
        let all = async move |node, uri| checked(&node, endpoint, checks, &uri).await;
        router = router.route(&format!("/{endpoint}"), with(node, all));
        for check in checks {
            let one = async move |node, uri| {
                checked(&node, endpoint, std::slice::from_ref(check), &uri).await
            };
            router = router.route(&format!("/{endpoint}/{}", check.name()), with(node, one));
        }
    }
    router
}

/// Routes `GET` requests to `answer` and rejects all other methods.
fn with<F>(
    node: &Handle,
    answer: impl Fn(Handle, Uri) -> F + Clone + Send + Sync + 'static,
) -> axum::routing::MethodRouter
where
    F: Future<Output = HttpResponse> + Send + 'static,
{
    let node = node.clone();
    any(move |method: Method, uri: Uri| {
        let answer = (method == Method::GET).then(|| answer(node.clone(), uri));
        async move {
            match answer {
                Some(answer) => answer.await,
                None => text(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed\n".to_owned()),
            }
        }
    })
}

pub(super) fn text(code: StatusCode, said: String) -> HttpResponse {
    (code, [(CONTENT_TYPE, "text/plain; charset=utf-8")], said)
}

fn json(code: StatusCode, said: String) -> HttpResponse {
    (code, [(CONTENT_TYPE, "application/json")], said)
}

fn version(node: &Handle) -> HttpResponse {
    let Versions { cluster, storage } = Versions::of(node);
    let versions =
        format!(r#"{{"etcdserver":"{SERVER}","etcdcluster":"{cluster}","storage":"{storage}"}}"#);
    json(StatusCode::OK, versions)
}

/// Returns all values of the query parameter `name`, in a query such as `a=1&a=2&b`.
fn parameters<'a>(uri: &'a Uri, name: &'a str) -> impl Iterator<Item = &'a str> {
    let pairs = uri.query().unwrap_or_default().split('&');
    let pairs = pairs.map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    pairs.filter(move |(found, _)| *found == name).map(|(_, value)| value)
}

/// Serves `/health`, which requires no active alarm, a known leader and a successful read.
async fn health(node: Handle, uri: Uri) -> HttpResponse {
    let leaves_out = |kind| parameters(&uri, "exclude").any(|alarm| alarm == kind);
    let is_local = parameters(&uri, "serializable").any(|value| value == "true");
    let reason = if !leaves_out("NOSPACE") && !node.alarms().is_empty() {
        "ALARM NOSPACE"
    } else if !leaves_out("CORRUPT") && !node.corrupt_members().is_empty() {
        "ALARM CORRUPT"
    } else if !is_local && node.status().leader == 0 {
        "RAFT NO LEADER"
    } else if !is_local && node.shared().lacks_data_leader() {
        "RAFT NO DATA LEADER"
    } else if !reads(&node, is_local).await {
        "QGET ERROR:etcdserver: request timed out"
    } else {
        ""
    };
    let is_healthy = reason.is_empty();
    let metrics = node.metrics();
    if is_healthy { &metrics.healthy } else { &metrics.unhealthy }.add(1);
    let code = if is_healthy { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    json(code, format!(r#"{{"health":"{is_healthy}","reason":"{reason}"}}"#))
}

/// Returns whether a test read succeeds in time, using the same path as a client's Range.
async fn reads(node: &Handle, is_serializable: bool) -> bool {
    let is_read = async {
        if !is_serializable && node.read_index().await.is_err() {
            return false;
        }
        let request = RangeRequest { range: KeyRange::single("\0"), ..RangeRequest::default() };
        let is_at_hand = matches!(node.store().range_at_once(&request), Some(Ok(_)));
        is_at_hand || read(node, move |store| store.range(&request)).await.is_ok()
    };
    timeout(&*node.platform().clock, CHECK_TIMEOUT, is_read).await.unwrap_or(false)
}

/// One of the checks behind `/livez` and `/readyz`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Check {
    DataCorruption,
    LinearizableRead,
    NonLearner,
    SerializableRead,
}

const LIVE: [Check; 1] = [Check::SerializableRead];
const READY: [Check; 4] =
    [Check::DataCorruption, Check::SerializableRead, Check::LinearizableRead, Check::NonLearner];

impl Check {
    fn name(self) -> &'static str {
        match self {
            Check::DataCorruption => "data_corruption",
            Check::LinearizableRead => "linearizable_read",
            Check::NonLearner => "non_learner",
            Check::SerializableRead => "serializable_read",
        }
    }

    /// Returns why the check fails, if it does. `DataCorruption` looks only at the CORRUPT alarm, because fatal local
    /// corruption stops the member.
    async fn failure(self, node: &Handle) -> Option<&'static str> {
        match self {
            Check::LinearizableRead if node.shared().lacks_data_leader() => {
                Some("no data member can lead")
            }
            Check::LinearizableRead | Check::SerializableRead => {
                let is_read = reads(node, self == Check::SerializableRead).await;
                (!is_read).then_some("etcdserver: request timed out")
            }
            Check::DataCorruption => {
                (!node.corrupt_members().is_empty()).then_some("alarm activated: CORRUPT")
            }
            Check::NonLearner => {
                let is_transient =
                    node.is_learner() && !node.config().kind().rules().is_ready_as_learner;
                is_transient.then_some("not supported for learner")
            }
        }
    }
}

/// Runs `checks` and responds with `ok`. On failure or with `verbose`, lists the result of each check.
async fn checked(
    node: &Handle,
    endpoint: &'static str,
    checks: &[Check],
    uri: &Uri,
) -> HttpResponse {
    let mut told = String::new();
    let mut code = StatusCode::OK;
    for check in checks {
        let name = check.name();
        let _ = if parameters(uri, "exclude").any(|left_out| left_out == name) {
            writeln!(told, "[+]{name} excluded: ok")
        } else if let Some(why) = check.failure(node).await {
            node.meters().health_checked(endpoint, name, false);
            code = StatusCode::SERVICE_UNAVAILABLE;
            writeln!(told, "[-]{name} failed: {why}")
        } else {
            node.meters().health_checked(endpoint, name, true);
            writeln!(told, "[+]{name} ok")
        };
    }
    let is_asked = parameters(uri, "verbose").next().is_some() || code != StatusCode::OK;
    let told = if is_asked { told } else { String::new() };
    let end = if code == StatusCode::OK { "ok\n" } else { "" };
    text(code, told + end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_are_found_by_name() {
        let uri: Uri =
            "/health?exclude=NOSPACE&serializable=true&exclude=x&verbose".parse().unwrap();
        assert!(parameters(&uri, "exclude").eq(["NOSPACE", "x"]));
        assert!(parameters(&uri, "verbose").eq([""]));
        assert_eq!(parameters(&uri, "serial").next(), None);
    }
}
