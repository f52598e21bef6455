//! Parses the URL of a discovery service.

use http::Uri;
use mettle_core::platform::real::Trust;

/// One endpoint of a discovery service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Endpoint {
    /// The host name or IP address, without IPv6 brackets.
    pub(crate) host: String,
    pub(crate) port: u16,
    /// The scheme, host and port, for requests and logs. Never includes a user name or password.
    pub(crate) origin: Uri,
    /// The TLS settings; `None` for plaintext.
    pub(crate) trust: Option<Trust>,
}

impl Endpoint {
    /// Parses an `http` or `https` URL. Returns the endpoint and the URL's path.
    pub(super) fn read(url: &str, trust: &Trust) -> Option<(Endpoint, String)> {
        let url: Uri = url.trim().parse().ok()?;
        let (scheme, usual_port, trust) = match url.scheme_str()? {
            "http" => ("http", 80, None),
            "https" => ("https", 443, Some(trust.clone())),
            _ => return None,
        };
        let place = url.authority()?.as_str().rsplit('@').next()?;
        let host = url.host().filter(|host| !host.is_empty())?;
        let endpoint = Endpoint {
            host: host.trim_matches(['[', ']']).to_owned(),
            port: if place == host { usual_port } else { url.port_u16()? },
            origin: format!("{scheme}://{place}").parse().ok()?,
            trust,
        };
        Some((endpoint, url.path().trim_end_matches('/').to_owned()))
    }
}

#[test]
fn a_url_is_taken_apart() {
    let read = |url| {
        let (Endpoint { host, port, origin, trust }, path) =
            Endpoint::read(url, &Trust::default())?;
        Some(format!("{host} {port} {origin} {} {path}", trust.is_some()))
    };
    assert_eq!(read("https://me:pw@d.io/a/b/").unwrap(), "d.io 443 https://d.io/ true /a/b");
    assert_eq!(read("http://[::1]:2379").unwrap(), "::1 2379 http://[::1]:2379/ false ");
    for wrong in ["d.io:1", "unix://d", "http://d.io:99999", "http://:1"] {
        assert_eq!(read(wrong), None, "{wrong}");
    }
}
