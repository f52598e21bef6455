//! A client's settings.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

/// A client's settings.
#[derive(Clone, Debug)]
pub struct Options {
    /// The TLS settings. Without them, `https` endpoints are verified against the system's root CAs.
    pub tls: Option<Tls>,
    /// The user to log in as. Ignored while the cluster has authentication disabled.
    pub login: Option<Login>,
    /// Timeout for connecting to one endpoint. Default: 2 s.
    pub connect_timeout: Duration,
    /// Timeout for one attempt of a request. Default: 5 s.
    pub request_timeout: Duration,
    /// Time after which a failed request is no longer retried. Default: 10 s.
    pub retry_for: Duration,
    /// Maximum number of keys in one page of a list. Default: 1,000.
    pub page_keys: u32,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            tls: None,
            login: None,
            connect_timeout: Duration::from_secs(2),
            request_timeout: Duration::from_secs(5),
            retry_for: Duration::from_secs(10),
            page_keys: 1000,
        }
    }
}

/// TLS settings. All files are PEM.
#[derive(Clone, Debug, Default)]
pub struct Tls {
    /// The CA that verifies the servers. If `None`, the system's root CAs are used.
    pub ca_file: Option<PathBuf>,
    /// The client certificate and its private key. They are reloaded when the files change.
    pub identity: Option<(PathBuf, PathBuf)>,
    /// Whether to accept any server certificate. For tests only.
    pub skip_verify: bool,
}

/// A user name and password.
#[derive(Clone)]
pub struct Login {
    /// The user name.
    pub user: String,
    /// The password.
    pub password: String,
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Login").field("user", &self.user).finish_non_exhaustive()
    }
}
