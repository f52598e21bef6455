//! Creates a client from endpoint URLs, on the operating system's network.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use http::Uri;
use mettle_platform::real::{self, ExternalNet, Files, Trust};
use mettle_platform::transport::{Channel, Settings};

use crate::endpoints::Endpoints;
use crate::{Client, Error, Options, Tls};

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
        let open = |url: &str| {
            channel(url.trim(), &options)
                .map_err(|why| Error::Invalid(format!("endpoint {url:?}: {why}")))
        };
        let channels: Vec<_> =
            endpoints.into_iter().map(|url| open(url.as_ref())).collect::<Result<_, _>>()?;
        if channels.is_empty() {
            return Err(Error::Invalid("at least one endpoint is required".to_owned()));
        }
        Ok(Client::of(Endpoints::new(channels), real::clock(), options))
    }
}

fn channel(url: &str, options: &Options) -> Result<(Channel, Option<Uri>), String> {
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
    let settings = Settings {
        connect_timeout: options.connect_timeout,
        // A stalled stream, such as that of a slow proxy client, must not exhaust the connection window.
        connection_window_bytes: 1 << 30,
        ..Settings::new(Some(KEEPALIVE_INTERVAL), options.request_timeout)
    };
    // `ExternalNet` ignores the address.
    let channel = Channel::quiet_when_idle(
        net,
        real::clock(),
        (Ipv4Addr::UNSPECIFIED, port).into(),
        settings,
    );
    Ok((channel, Some(origin)))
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
