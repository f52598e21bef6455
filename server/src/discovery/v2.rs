//! A client for v2 discovery services such as discovery.etcd.io, which serve etcd's v2 API over HTTP/1.1.
//!
//! # Source
//! etcd 3.6 `server/etcdserver/api/v2discovery`, for the keys; etcd 3.4.23 with `--enable-v2`, for the responses.

use std::error::Error;
use std::time::Duration;

use bytes::Bytes;
use http::header::{CONTENT_TYPE, HOST};
use http::{Method, Request, StatusCode, Uri};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper_util::rt::TokioIo;
use mettle_core::platform::real::ExternalNet;
use mettle_core::platform::{Clock, timeout};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;

use super::registry::{Entry, Registry, RegistryError};
use crate::flags::discovery::Endpoint;

/// The total timeout for connecting, sending a request and reading its response.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum response size, in bytes.
const RESPONSE_BYTES_MAX: usize = 1 << 20;
/// The v2 API error codes for a missing key and for a key that already exists.
const KEY_NOT_FOUND: u32 = 100;
const KEY_EXISTS: u32 = 105;

/// A client for one cluster's directory at a v2 discovery service.
pub(super) struct Service<'a> {
    outward: ExternalNet,
    origin: Uri,
    /// The URL path of this cluster's directory.
    path: String,
    clock: &'a dyn Clock,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct V2Response {
    node: Option<Node>,
    error_code: Option<u32>,
    message: Option<String>,
}

/// A v2 key or directory.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Node {
    key: String,
    value: String,
    created_index: u64,
    nodes: Vec<Node>,
}

impl<'a> Service<'a> {
    /// Creates the client without connecting.
    pub(super) fn new(at: Endpoint, path: String, clock: &'a dyn Clock) -> Result<Self, String> {
        let Endpoint { host, port, origin, trust } = at;
        let outward = ExternalNet::new(&host, port, trust.as_ref(), "http/1.1")
            .map_err(|error| format!("cannot set up TLS for {origin}: {error}"))?;
        Ok(Service { outward, origin, path, clock })
    }

    /// Sends a request and returns the response's node, or `None` for "key not found" and "key exists".
    async fn send(
        &self,
        method: Method,
        path: &str,
        form: String,
    ) -> Result<Option<Node>, RegistryError> {
        let told = |why: &dyn std::fmt::Display| format!("{}: {why}", self.origin);
        let exchanged = timeout(self.clock, TIMEOUT, self.exchange(method, path, form)).await;
        let exchanged = exchanged.unwrap_or_else(|_| Err("timed out".into()));
        let (status, body) = exchanged.map_err(|error| RegistryError::Transient(told(&error)))?;
        if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS {
            return Err(RegistryError::Transient(told(&status)));
        }
        match serde_json::from_slice(&body) {
            Ok(V2Response { node: Some(node), .. }) => Ok(Some(node)),
            Ok(V2Response { error_code: Some(KEY_NOT_FOUND | KEY_EXISTS), .. }) => Ok(None),
            other => {
                let message = other.ok().and_then(|answer| answer.message);
                let said = message.unwrap_or_else(|| "not an etcd v2 API response".to_owned());
                let remedy =
                    "check --discovery; etcd needs --enable-v2, and serves its keys under /v2/keys";
                Err(RegistryError::Permanent(told(&format_args!("{status}, {said}: {remedy}"))))
            }
        }
    }

    /// Sends one request on a new connection.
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
        // The connection task ends once the sender and the response are dropped.
        tokio::spawn(connection);
        let (head, body) = sender.send_request(request).await?.into_parts();
        Ok((head.status, Limited::new(body, RESPONSE_BYTES_MAX).collect().await?.to_bytes()))
    }
}

impl Registry for Service<'_> {
    fn size_key(&self) -> String {
        format!("{}/_config/size", self.path)
    }

    async fn size(&mut self) -> Result<Option<String>, RegistryError> {
        let size = self.send(Method::GET, &self.size_key(), String::new()).await?;
        Ok(size.map(|size| size.value))
    }

    async fn entries(&mut self) -> Result<Vec<Entry>, RegistryError> {
        let dir = self.send(Method::GET, &self.path, String::new()).await?;
        let mut nodes = dir.unwrap_or_default().nodes;
        nodes.sort_by_key(|node| node.created_index);
        let entry = |Node { key, value, .. }| Entry {
            id: key.rsplit('/').next().unwrap_or_default().to_owned(),
            text: value,
        };
        Ok(nodes.into_iter().map(entry).collect())
    }

    /// Never overwrites an existing key, because in v2 that would move it to the end of the registration order.
    async fn register(&mut self, own: &Entry) -> Result<(), RegistryError> {
        let form = format!("value={}", utf8_percent_encode(&own.text, NON_ALPHANUMERIC));
        let path = format!("{}/{}?prevExist=false", self.path, own.id);
        self.send(Method::PUT, &path, form).await.map(drop)
    }
}
