//! A client for v3 discovery, where the service is any etcd or `mettled` cluster.
//!
//! # Source
//! etcd 3.6 `server/etcdserver/api/v3discovery`, for the keys; `client/v3/client.go`, `getToken`, for the login.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use http::Uri;
use mettle_api::etcdserverpb::auth_client::AuthClient;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::{AuthenticateRequest, PutRequest, RangeRequest};
use mettle_api::mvccpb::KeyValue;
use mettle_core::platform::Clock;
use mettle_core::platform::real::ExternalNet;
use mettle_core::transport::{Channel, Settings};
use tonic::metadata::AsciiMetadataValue;
use tonic::{Code, Request, Status};

use super::registry::{Entry, Registry, RegistryError};
use crate::flags::discovery::{Endpoint, V3Settings};

/// A client for one cluster's keys at a v3 discovery service.
pub(super) struct Service {
    /// Requests go to the first endpoint. After a failure, that endpoint moves to the end.
    endpoints: Vec<(Channel, Uri)>,
    /// The key prefix of this cluster.
    prefix: String,
    request_timeout: Duration,
    login: Option<(String, String)>,
    session: Session,
}

/// The client's authentication state.
enum Session {
    /// Not yet authenticated; the next request logs in first.
    Unknown,
    /// No token is needed: no user is configured, or the service has authentication disabled.
    Open,
    Token(AsciiMetadataValue),
}

impl Service {
    /// Creates the client without connecting.
    pub(super) fn new(settings: V3Settings, clock: &Arc<dyn Clock>) -> Result<Service, String> {
        let V3Settings { endpoints, token, dial_timeout, request_timeout, login } = settings;
        let connect = |Endpoint { host, port, origin, trust }| {
            let net = ExternalNet::new(&host, port, trust.as_ref(), "h2")
                .map_err(|error| format!("cannot set up TLS for {origin}: {error}"))?;
            let settings =
                Settings { connect_timeout: dial_timeout, ..Settings::new(None, request_timeout) };
            // A placeholder: `ExternalNet` ignores the address and always connects to the service.
            let addr = (Ipv4Addr::UNSPECIFIED, port).into();
            Ok((Channel::new(Arc::new(net), clock.clone(), addr, settings), origin))
        };
        Ok(Service {
            endpoints: endpoints.into_iter().map(connect).collect::<Result<_, String>>()?,
            prefix: format!("/_etcd/registry/{}", token.trim_matches('/')),
            request_timeout,
            login,
            session: Session::Unknown,
        })
    }

    fn kv(&self) -> KvClient<Channel> {
        let (channel, origin) = self.endpoints[0].clone();
        KvClient::with_origin(channel, origin)
    }

    fn timed<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        request.set_timeout(self.request_timeout);
        request
    }

    /// Builds a request with the timeout and the auth token, logging in first if needed.
    async fn request<T>(&mut self, message: T) -> Result<Request<T>, RegistryError> {
        if matches!(self.session, Session::Unknown) {
            self.session = self.log_in().await.map_err(|status| self.failed(&status))?;
        }
        let mut request = self.timed(message);
        if let Session::Token(token) = &self.session {
            request.metadata_mut().insert("token", token.clone());
        }
        Ok(request)
    }

    async fn log_in(&self) -> Result<Session, Status> {
        let Some((name, password)) = self.login.clone() else { return Ok(Session::Open) };
        let (channel, origin) = self.endpoints[0].clone();
        let request = self.timed(AuthenticateRequest { name, password });
        match AuthClient::with_origin(channel, origin).authenticate(request).await {
            Ok(answer) => {
                let token = answer.into_inner().token.parse();
                token
                    .map(Session::Token)
                    .map_err(|_| Status::internal("the auth token is not valid ASCII"))
            }
            Err(status) if status.message().ends_with("authentication is not enabled") => {
                Ok(Session::Open)
            }
            Err(status) => Err(status),
        }
    }

    async fn range(&mut self, key: String, end: String) -> Result<Vec<KeyValue>, RegistryError> {
        let range = RangeRequest { key: key.into(), range_end: end.into(), ..Default::default() };
        let request = self.request(range).await?;
        let answer = self.kv().range(request).await.map_err(|status| self.failed(&status))?;
        Ok(answer.into_inner().kvs)
    }

    /// Rotates to the next endpoint, and classifies the failure as transient or permanent.
    fn failed(&mut self, status: &Status) -> RegistryError {
        let (channel, origin) = &self.endpoints[0];
        channel.renew();
        let cause = status.message();
        let cause = cause.strip_prefix(&format!("connect to {}: ", channel.to())).unwrap_or(cause);
        let why = format!("{origin}: {cause}");
        self.endpoints.rotate_left(1);
        self.session = Session::Unknown;
        // etcd returns the same status code for a stale token as for a wrong password.
        let is_outdated = why.ends_with("revision of auth store is old");
        if matches!(status.code(), Code::InvalidArgument | Code::PermissionDenied) && !is_outdated {
            let remedy =
                "set --discovery-user and --discovery-password to a user with write access to";
            return RegistryError::Permanent(format!("{why}: {remedy} {}/", self.prefix));
        }
        RegistryError::Transient(why)
    }
}

impl Registry for Service {
    fn size_key(&self) -> String {
        format!("{}/_config/size", self.prefix)
    }

    async fn size(&mut self) -> Result<Option<String>, RegistryError> {
        let found = self.range(self.size_key(), String::new()).await?;
        Ok(found.first().map(|size| text(&size.value)))
    }

    async fn entries(&mut self) -> Result<Vec<Entry>, RegistryError> {
        let members = format!("{}/members/", self.prefix);
        // `0` is the byte after `/`, so this range covers exactly the prefix.
        let mut found = self.range(members.clone(), format!("{}/members0", self.prefix)).await?;
        found.sort_by_key(|member| member.create_revision);
        let entry = |member: &KeyValue| Entry {
            id: text(member.key.get(members.len()..).unwrap_or_default()),
            text: text(&member.value),
        };
        Ok(found.iter().map(entry).collect())
    }

    async fn register(&mut self, own: &Entry) -> Result<(), RegistryError> {
        let key = format!("{}/members/{}", self.prefix, own.id);
        let put =
            PutRequest { key: key.into(), value: own.text.clone().into(), ..Default::default() };
        let request = self.request(put).await?;
        self.kv().put(request).await.map(drop).map_err(|status| self.failed(&status))
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).trim().to_owned()
}
