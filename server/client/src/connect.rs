//! Creates a client from endpoint URLs, on the operating system's network.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use http::Uri;
use mettle_api::etcdserverpb::MemberListRequest;
use mettle_api::etcdserverpb::cluster_client::ClusterClient;
use mettle_platform::real::{self, ExternalNet, Files, Trust};
use mettle_platform::transport::{Channel, Settings};

use crate::client::Resend;
use crate::endpoints::Endpoints;
use crate::{Client, Endpoint, Error, Options, Tls};

/// etcd disconnects a client that pings more often than every 5 s.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);

impl Client {
    /// Creates a client of the members at `endpoints`, such as `https://10.0.0.1:2379`. It connects on first use.
    ///
    /// An endpoint without a scheme uses TLS if [`Options::tls`] is set.
    ///
    /// # Errors
    /// [`Error::Invalid`] if there is no endpoint, an endpoint is malformed, or a TLS file cannot be loaded.
    pub fn new(
        endpoints: impl IntoIterator<Item = impl AsRef<str>>,
        options: Options,
    ) -> Result<Client, Error> {
        ClientBuilder::new(options).build(endpoints)
    }

    /// Sets the endpoints to those that the client was created with, and the client URLs of the current voting members.
    /// A client that was created with only `https` endpoints takes no others.
    pub async fn sync_endpoints(&self) -> Result<(), Error> {
        let Some(discovery) = &self.discovery else {
            return Err(Error::Invalid(
                "a client on given channels cannot add endpoints".to_owned(),
            ));
        };
        let list = |to, request| async move { ClusterClient::new(to).member_list(request).await };
        let listed =
            self.call(Resend::Safe, MemberListRequest { linearizable: true }, list).await?;
        let voters = listed.members.into_iter().filter(|member| !member.is_learner);
        self.endpoints.replace(discovery(voters.flat_map(|member| member.client_urls).collect()));
        Ok(())
    }
}

/// Creates a client with other connection settings than those of [`Client::new`].
#[derive(Clone, Debug)]
#[must_use]
pub struct ClientBuilder {
    options: Options,
    settings: Settings,
    pings_when_idle: bool,
}

impl ClientBuilder {
    /// Starts from the default connection settings.
    pub fn new(options: Options) -> ClientBuilder {
        let settings = Settings {
            connect_timeout: options.connect_timeout,
            // A stalled stream must not exhaust the connection window.
            connection_window_bytes: 1 << 30,
            ..Settings::new(Some(KEEPALIVE_INTERVAL), options.request_timeout)
        };
        ClientBuilder { options, settings, pings_when_idle: false }
    }

    /// Pings a member that has been silent for `interval`, and disconnects after `timeout` more. `None` disables pings.
    /// As in grpc-go, the interval is at least 10 s. Default: 10 s, and [`Options::request_timeout`].
    pub fn keepalive(mut self, interval: Option<Duration>, timeout: Duration) -> ClientBuilder {
        self.settings.keepalive_interval = interval.map(|it| it.max(KEEPALIVE_INTERVAL));
        self.settings.keepalive_timeout = timeout;
        self
    }

    /// Sets whether a connection without calls is pinged too. Default: no.
    pub fn ping_when_idle(self, pings_when_idle: bool) -> ClientBuilder {
        ClientBuilder { pings_when_idle, ..self }
    }

    /// Creates the client. See [`Client::new`].
    pub fn build(
        self,
        endpoints: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> Result<Client, Error> {
        let open = |url: &str| {
            endpoint(url.trim(), &self)
                .map_err(|why| Error::Invalid(format!("endpoint {url:?}: {why}")))
        };
        let given: Vec<_> =
            endpoints.into_iter().map(|url| open(url.as_ref())).collect::<Result<_, _>>()?;
        if given.is_empty() {
            return Err(Error::Invalid("at least one endpoint is required".to_owned()));
        }
        let mut client =
            Client::of(Endpoints::new(given.clone()), real::clock(), self.options.clone());
        client.discovery = Some(Arc::new(move |urls: Vec<String>| {
            let has_tls = |it: &Endpoint| it.origin().and_then(Uri::scheme_str) == Some("https");
            let needs_tls = given.iter().all(has_tls);
            // A member may also advertise URLs that this client cannot use, such as Unix sockets.
            let found = urls.iter().filter_map(|url| endpoint(url, &self).ok());
            given.iter().cloned().chain(found.filter(|it| has_tls(it) || !needs_tls)).collect()
        }));
        Ok(client)
    }
}

fn endpoint(url: &str, builder: &ClientBuilder) -> Result<Endpoint, String> {
    let ClientBuilder { options, settings, pings_when_idle } = builder;
    let scheme = if options.tls.is_some() { "https" } else { "http" };
    let url = if url.contains("://") { url.to_owned() } else { format!("{scheme}://{url}") };
    let expected = || "expected a URL such as http://127.0.0.1:2379".to_owned();
    let origin: Uri = url.parse().map_err(|_| expected())?;
    let (Some(scheme @ ("http" | "https")), Some(host), Some(port), "/") =
        (origin.scheme_str(), origin.host(), origin.port_u16(), origin.path())
    else {
        return Err(expected());
    };
    let trust = (scheme == "https").then(|| trust(options.tls.clone().unwrap_or_default()));
    let net = ExternalNet::new(host.trim_matches(['[', ']']), port, trust.as_ref(), "h2");
    let net = Arc::new(net.map_err(|error| format!("cannot set up TLS: {error}"))?);
    let open = if *pings_when_idle { Channel::new } else { Channel::quiet_when_idle };
    // `ExternalNet` ignores the address.
    let channel = open(net, real::clock(), (Ipv4Addr::UNSPECIFIED, port).into(), settings.clone());
    Ok(Endpoint::new(channel, Some(origin)))
}

fn trust(Tls { ca_file, identity, skip_verify }: Tls) -> Trust {
    let shown = identity.map(|(certificate, key)| Files { certificate, key });
    Trust { authority: ca_file, believes_anybody: skip_verify, shown }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_malformed_endpoint_is_named() {
        let error =
            |url| Client::new([url], Options::default()).err().map(|error| error.to_string());
        for url in ["127.0.0.1:2379", " http://a.invalid:1/ ", "http://[::1]:2379"] {
            assert_eq!(error(url), None, "{url}");
        }
        for url in ["", "a", "unix://a:1", "http://a:1/v3", "http://a:1,http://b:2"] {
            let expected =
                format!("endpoint {url:?}: expected a URL such as http://127.0.0.1:2379");
            assert_eq!(error(url), Some(expected));
        }
        assert!(Client::new([""; 0], Options::default()).is_err());
    }
}
