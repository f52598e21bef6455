//! Finds the addresses that the URLs in flags lead to. An error names the flag and the URL.

use std::net::SocketAddr;

use super::FlagError;
use crate::config::resolve;

/// Each address once: one may be served with encryption and without.
pub(super) fn addresses<'u>(
    flag: &'static str,
    urls: impl IntoIterator<Item = &'u String>,
) -> Result<Vec<SocketAddr>, FlagError> {
    let mut found = Vec::new();
    for url in urls {
        let addr = address(flag, url)?;
        if !found.contains(&addr) {
            found.push(addr);
        }
    }
    Ok(found)
}

/// The address behind `http://HOST:PORT`.
pub(super) fn address(flag: &'static str, url: &str) -> Result<SocketAddr, FlagError> {
    in_url(flag, url, resolve)
}

/// What `read` finds in the URL of a flag.
pub(super) fn in_url<'u, T>(
    flag: &'static str,
    url: &'u str,
    read: impl FnOnce(&'u str) -> Result<T, String>,
) -> Result<T, FlagError> {
    read(url).map_err(|why| FlagError { flag, value: url.to_string(), why })
}
