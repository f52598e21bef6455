//! Resolves the URLs in flags to socket addresses. Errors name the flag and the URL.

use std::net::SocketAddr;

use mettle_core::config::resolve;

use super::FlagError;

/// Resolves `urls` and removes duplicates, since one address may be listed with both `http` and `https`.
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

/// Resolves one URL, such as `http://HOST:PORT`.
pub(super) fn address(flag: &'static str, url: &str) -> Result<SocketAddr, FlagError> {
    in_url(flag, url, resolve)
}

/// Applies the parser `read` to `url`, and attributes any error to `flag`.
pub(super) fn in_url<'u, T>(
    flag: &'static str,
    url: &'u str,
    read: impl FnOnce(&'u str) -> Result<T, String>,
) -> Result<T, FlagError> {
    read(url).map_err(|why| FlagError { flag, value: url.to_string(), why })
}
