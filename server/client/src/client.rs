//! Sends requests: logs in, applies timeouts, and retries on other endpoints when that is safe.

use std::sync::Arc;
use std::time::Duration;

use http::HeaderValue;
use mettle_api::etcdserverpb::AuthenticateRequest;
use mettle_api::etcdserverpb::auth_client::AuthClient;
use mettle_platform::transport::Channel;
use mettle_platform::{Clock, timeout};
use tokio::sync::Mutex;
use tonic::{Response, Status};

use crate::backoff::retry_delay;
use crate::endpoints::Endpoints;
use crate::error::{had_no_effect, is_transient, needs_login};
use crate::{Endpoint, Error, Login, Options};

/// A client of one cluster. Clones share its connections and its login.
///
/// Reads are retried on the next endpoint. A write is sent again only if it certainly was not applied; otherwise it
/// fails with [`Error::OutcomeUnknown`].
#[derive(Clone)]
pub struct Client {
    pub(crate) endpoints: Arc<Endpoints>,
    /// `None` for a client on given channels.
    #[cfg(not(madsim))]
    pub(crate) discovery: Option<Arc<Discovery>>,
    session: Arc<Mutex<Session>>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) options: Arc<Options>,
}

/// Returns a client's endpoints, given the URLs that the members advertise.
#[cfg(not(madsim))]
type Discovery = dyn Fn(Vec<String>) -> Vec<Endpoint> + Send + Sync;

/// The result of the last login.
#[derive(Default)]
struct Session {
    is_current: bool,
    /// `None` while authentication is disabled.
    token: Option<HeaderValue>,
}

/// Whether a request may be sent again after an attempt with an unknown outcome.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Resend {
    Safe,
    Unsafe,
}

impl Client {
    /// Creates a client on the given channels and clock, as in a simulation. Panics if there is no channel.
    pub fn with_channels(
        channels: Vec<Channel>,
        clock: Arc<dyn Clock>,
        options: Options,
    ) -> Client {
        Client::of(
            Endpoints::new(channels.into_iter().map(|channel| Endpoint::new(channel, None))),
            clock,
            options,
        )
    }

    pub(crate) fn of(endpoints: Endpoints, clock: Arc<dyn Clock>, options: Options) -> Client {
        Client {
            endpoints: Arc::new(endpoints),
            #[cfg(not(madsim))]
            discovery: None,
            session: Arc::default(),
            clock,
            options: Arc::new(options),
        }
    }

    /// Returns a clone whose attempts time out after at most `limit`.
    pub(crate) fn with_timeout(&self, limit: Duration) -> Client {
        let request_timeout = self.options.request_timeout.min(limit);
        Client {
            options: Arc::new(Options { request_timeout, ..(*self.options).clone() }),
            ..self.clone()
        }
    }

    /// Returns a connected endpoint without this client's login, for requests that carry their own credentials.
    pub async fn anonymous_endpoint(&self) -> Result<Endpoint, Status> {
        self.endpoints.connected().await
    }

    /// Returns a connected endpoint that adds this client's login to each request, for RPCs that this crate lacks.
    pub async fn endpoint(&self) -> Result<Endpoint, Status> {
        self.logged_in(self.endpoints.connected().await?).await
    }

    /// Returns the token of the last login, unless another is in progress.
    pub(crate) fn last_token(&self) -> Option<HeaderValue> {
        self.session.try_lock().ok()?.token.clone()
    }

    /// Gives `endpoint` the current token.
    pub(crate) async fn logged_in(&self, mut endpoint: Endpoint) -> Result<Endpoint, Status> {
        endpoint.needs_leader = true;
        let Some(login) = &self.options.login else { return Ok(endpoint) };
        let mut session = self.session.lock().await;
        if !session.is_current {
            let token = self.log_in(endpoint.clone(), login).await;
            let token = token.inspect_err(|status| self.endpoints.report(&endpoint, status))?;
            *session = Session { is_current: true, token };
        }
        endpoint.token.clone_from(&session.token);
        Ok(endpoint)
    }

    /// Reports that a request on `endpoint` failed, so that later ones use another endpoint or a new token.
    pub async fn report(&self, endpoint: &Endpoint, status: &Status) {
        self.endpoints.report(endpoint, status);
        // Only `Client::endpoint` sets `needs_leader`, and only its requests carry this client's token.
        if needs_login(status) && endpoint.needs_leader {
            let mut session = self.session.lock().await;
            session.is_current &= session.token != endpoint.token;
        }
    }

    async fn log_in(
        &self,
        endpoint: Endpoint,
        login: &Login,
    ) -> Result<Option<HeaderValue>, Status> {
        let request =
            AuthenticateRequest { name: login.user.clone(), password: login.password.clone() };
        match self.timed(Box::pin(AuthClient::new(endpoint).authenticate(request))).await {
            Ok(response) => {
                let token = HeaderValue::try_from(response.into_inner().token);
                let mut token =
                    token.map_err(|_| Status::data_loss("the auth token is not a valid header"))?;
                token.set_sensitive(true);
                Ok(Some(token))
            }
            Err(status) if status.message().ends_with("authentication is not enabled") => Ok(None),
            Err(status) => Err(status),
        }
    }

    /// Applies the request timeout to `call`.
    pub(crate) async fn timed<T>(
        &self,
        call: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        let limit = self.options.request_timeout;
        let late = |_| Err(Status::deadline_exceeded(format!("no response within {limit:?}")));
        timeout(&*self.clock, limit, call).await.unwrap_or_else(late)
    }

    /// Sends `request` with `send`, and retries until [`Options::retry_for`] has passed.
    pub(crate) async fn call<R: Clone, T, F: Future<Output = Result<Response<T>, Status>>>(
        &self,
        resend: Resend,
        request: R,
        send: impl Fn(Endpoint, R) -> F,
    ) -> Result<T, Error> {
        let give_up_at = self.clock.now() + self.options.retry_for;
        let mut failures = 0;
        loop {
            let status = match self.endpoint().await {
                Err(status) => status,
                Ok(endpoint) => {
                    match self.timed(Box::pin(send(endpoint.clone(), request.clone()))).await {
                        Ok(response) => return Ok(response.into_inner()),
                        Err(status) => {
                            self.report(&endpoint, &status).await;
                            if resend == Resend::Unsafe && !had_no_effect(&status) {
                                return Err(Error::OutcomeUnknown(status));
                            }
                            status
                        }
                    }
                }
            };
            let may_pass =
                is_transient(&status) || needs_login(&status) && self.options.login.is_some();
            if !may_pass || self.clock.now() >= give_up_at {
                return Err(status.into());
            }
            failures += 1;
            self.clock.sleep(retry_delay(failures)).await;
        }
    }
}
