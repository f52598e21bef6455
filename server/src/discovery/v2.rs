//! A discovery service that speaks etcd's v2 API over HTTP/1.1, as discovery.etcd.io does.
//!
//! # Source
//! etcd 3.6 `server/etcdserver/api/v2discovery`, for the keys; etcd 3.4.23 with `--enable-v2`, for the answers.

use std::error::Error;
use std::fmt::Write as _;
use std::time::Duration;

use bytes::Bytes;
use http::header::{CONTENT_TYPE, HOST};
use http::{Method, Request, StatusCode, Uri};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper_util::rt::TokioIo;
use serde::Deserialize;

use super::registry::{Entry, Failure, Registry};
use crate::flags::discovery::Endpoint;
use crate::platform::real::Outward;
use crate::platform::{Clock, timeout};

/// For a connection, a request and its answer together.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The longest answer that is read.
const ANSWER_BYTES_MAX: usize = 1 << 20;
/// The error codes of v2 for a key that is not there, and for a key that is there already.
const KEY_NOT_FOUND: u32 = 100;
const KEY_EXISTS: u32 = 105;

/// See the head of the file.
pub(super) struct Service<'a> {
    outward: Outward,
    origin: Uri,
    /// The folder of this cluster.
    path: String,
    clock: &'a dyn Clock,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Answer {
    node: Option<Node>,
    error_code: Option<u32>,
    message: Option<String>,
}

/// A key, or a folder of keys.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Node {
    key: String,
    value: String,
    created_index: u64,
    nodes: Vec<Node>,
}

impl<'a> Service<'a> {
    /// Nothing is connected before the first question.
    pub(super) fn new(at: Endpoint, path: String, clock: &'a dyn Clock) -> Result<Self, String> {
        let Endpoint { host, port, origin, trust } = at;
        let outward = Outward::new(&host, port, trust.as_ref(), "http/1.1")
            .map_err(|error| format!("{origin} cannot be verified: {error}"))?;
        Ok(Service { outward, origin, path, clock })
    }

    /// The node that the service answers with; no node where a key is missing, or is there already.
    async fn ask(&self, method: Method, path: &str, form: String) -> Result<Option<Node>, Failure> {
        let told = |why: &dyn std::fmt::Display| format!("{}: {why}", self.origin);
        let exchanged = timeout(self.clock, TIMEOUT, self.exchange(method, path, form)).await;
        let exchanged = exchanged.unwrap_or_else(|_| Err("timed out".into()));
        let (status, body) = exchanged.map_err(|error| Failure::Passing(told(&error)))?;
        if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS {
            return Err(Failure::Passing(told(&status)));
        }
        match serde_json::from_slice(&body) {
            Ok(Answer { node: Some(node), .. }) => Ok(Some(node)),
            Ok(Answer { error_code: Some(KEY_NOT_FOUND | KEY_EXISTS), .. }) => Ok(None),
            other => {
                let message = other.ok().and_then(|answer| answer.message);
                let said = message.unwrap_or_else(|| "no answer of etcd's v2 API".to_owned());
                let remedy =
                    "check --discovery; an etcd needs --enable-v2, and has its keys below /v2/keys";
                Err(Failure::Lasting(told(&format_args!("{status}, {said}: {remedy}"))))
            }
        }
    }

    /// One request, on a connection of its own.
    async fn exchange(
        &self,
        method: Method,
        path: &str,
        form: String,
    ) -> Result<(StatusCode, Bytes), Box<dyn Error + Send + Sync>> {
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header(HOST, self.origin.authority().map_or("", |place| place.as_str()))
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(Full::new(Bytes::from(form)))?;
        let stream = TokioIo::new(self.outward.open().await?);
        let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await?;
        // The connection ends when its sender and its answer are gone.
        tokio::spawn(connection);
        let (head, body) = sender.send_request(request).await?.into_parts();
        Ok((head.status, Limited::new(body, ANSWER_BYTES_MAX).collect().await?.to_bytes()))
    }
}

impl Registry for Service<'_> {
    fn size_key(&self) -> String {
        format!("{}/_config/size", self.path)
    }

    async fn size(&mut self) -> Result<Option<String>, Failure> {
        let size = self.ask(Method::GET, &self.size_key(), String::new()).await?;
        Ok(size.map(|size| size.value))
    }

    async fn entries(&mut self) -> Result<Vec<Entry>, Failure> {
        let folder = self.ask(Method::GET, &self.path, String::new()).await?;
        let mut nodes = folder.unwrap_or_default().nodes;
        nodes.sort_by_key(|node| node.created_index);
        let entry = |Node { key, value, .. }| Entry {
            id: key.rsplit('/').next().unwrap_or_default().to_owned(),
            text: value,
        };
        Ok(nodes.into_iter().map(entry).collect())
    }

    /// A key that is there stays as it is: in v2 a new value would have a new place in the order.
    async fn register(&mut self, own: &Entry) -> Result<(), Failure> {
        let mut form = "value=".to_owned();
        for byte in own.text.bytes() {
            write!(form, "%{byte:02X}").expect("a text takes all");
        }
        let path = format!("{}/{}?prevExist=false", self.path, own.id);
        self.ask(Method::PUT, &path, form).await.map(drop)
    }
}
