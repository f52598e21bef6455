//! Forwards a request to the cluster with the caller's credentials. A request is never sent twice.

use http::{HeaderMap, HeaderValue};
use mettle_client::Endpoint;
use tonic::body::Body;
use tonic::metadata::MetadataMap;
use tonic::{Code, Request, Response, Status};
use tower_service::Service as _;

use super::state::State;

const TOKEN_HEADERS: [&str; 2] = ["token", "authorization"];

/// The metadata, apart from a token, that etcd acts on.
const OTHER_HEADERS: [&str; 3] = ["hasleader", "grpc-timeout", "client-api-version"];

const AUTHENTICATE: &str = "/etcdserverpb.Auth/Authenticate";

pub(super) fn has_token(headers: &HeaderMap) -> bool {
    TOKEN_HEADERS.iter().any(|name| headers.contains_key(*name))
}

impl State {
    /// Gives a request without a token an invalid one. The cluster would otherwise run it as the user that is named in
    /// the proxy's certificate. With authentication disabled, the token is ignored.
    fn mask_certificate(&self, headers: &mut HeaderMap) {
        if self.config.has_certificate && !has_token(headers) {
            headers.insert("token", HeaderValue::from_static("anonymous"));
        }
    }

    async fn report(&self, endpoint: &Endpoint, status: &Status) {
        // An expired deadline may be due to the caller alone.
        if status.code() == Code::Unavailable {
            self.client.report(endpoint, status).await;
        }
    }

    /// Sends `message` through `call`, on behalf of the caller that sent `metadata`.
    pub(super) async fn send<R, T, F: Future<Output = Result<Response<T>, Status>>>(
        &self,
        metadata: &MetadataMap,
        message: R,
        call: impl FnOnce(Endpoint, Request<R>) -> F,
    ) -> Result<T, Status> {
        let names =
            TOKEN_HEADERS.into_iter().chain(OTHER_HEADERS).map(http::HeaderName::from_static);
        let mut headers = names
            .filter_map(|name| Some((name.clone(), metadata.as_ref().get(name)?.clone())))
            .collect();
        self.mask_certificate(&mut headers);
        let request = Request::from_parts(
            MetadataMap::from_headers(headers),
            http::Extensions::new(),
            message,
        );
        let endpoint = self.client.anonymous_endpoint().await?;
        let response = call(endpoint.clone(), request).await;
        if let Err(status) = &response {
            self.report(&endpoint, status).await;
        }
        response.map(Response::into_inner)
    }

    /// Forwards a call without decoding it.
    pub(super) async fn forward(
        &self,
        request: http::Request<Body>,
    ) -> Result<http::Response<Body>, Status> {
        let (mut head, body) = request.into_parts();
        head.extensions.clear();
        if head.uri.path() != AUTHENTICATE {
            self.mask_certificate(&mut head.headers);
        }
        let mut endpoint = self.client.anonymous_endpoint().await?;
        let response = endpoint.call(http::Request::from_parts(head, body)).await;
        let failure = match &response {
            Ok(response) => Status::from_header_map(response.headers()),
            Err(status) => Some(status.clone()),
        };
        if let Some(status) = failure {
            self.report(&endpoint, &status).await;
        }
        response
    }
}
