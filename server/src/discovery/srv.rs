//! Discovers the initial members from a domain's DNS SRV records.
//!
//! SRV records carry no member names. This member identifies its own record by address, and names each peer
//! `HOST:PORT` until that peer publishes its real name. No id depends on a name.
//!
//! # Source
//! etcd `embed/config.go`, `GetDNSClusterNames`, and `client/pkg/srv/srv.go`, `GetCluster`.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use mettle_core::config::{is_secure, peer_addr, place};
use mettle_core::platform::Platform;

use super::dns::Resolver;
use crate::flags::discovery::SrvSettings;

/// The SRV service names for peers, each with its URL scheme.
const SERVICES: [(&str, &str); 2] = [("_etcd-server-ssl", "https"), ("_etcd-server", "http")];

/// Returns all members as `NAME=URL,…`. `name` and `own` are this member's name and peer URLs.
pub(super) async fn members(
    settings: &SrvSettings,
    name: &str,
    own: &[String],
    platform: &Platform,
) -> Result<String, String> {
    let urls = urls(settings, platform).await?;
    let mut own_addresses = Vec::new();
    for url in own {
        own_addresses.push((is_secure(url), addresses(url).await));
    }
    let (mut members, mut is_found) = (Vec::new(), false);
    for url in &urls {
        let found = addresses(url).await;
        match own_addresses.iter().find(|(_, own)| !own.is_disjoint(&found)) {
            Some((is_encrypted, _)) if *is_encrypted == is_secure(url) => {
                is_found = true;
                members.push(format!("{name}={url}"));
            }
            Some(_) => tracing::warn!(
                url,
                "ignoring an SRV record for this member: its scheme does not match"
            ),
            // Include hosts that do not resolve yet, because all members must compute the same list.
            None => members.push(format!("{}={url}", place(url)?)),
        }
    }
    if !is_found {
        return Err(format!(
            "no SRV record matches this member: DNS has {}, and --initial-advertise-peer-urls has {}; add a \
             record, or correct the flag",
            urls.into_iter().collect::<Vec<_>>().join(","),
            own.join(",")
        ));
    }
    Ok(members.join(","))
}

/// Looks up the peer URLs of both SRV services. As in etcd, records for one of them are enough.
async fn urls(settings: &SrvSettings, platform: &Platform) -> Result<BTreeSet<String>, String> {
    let resolver = Resolver::new(settings.name_server, platform);
    let suffix = settings.suffix.as_ref().map(|suffix| format!("-{suffix}")).unwrap_or_default();
    let (mut urls, mut outcomes) = (BTreeSet::new(), Vec::new());
    for (service, scheme) in SERVICES {
        let name = format!("{service}{suffix}._tcp.{}", settings.domain);
        match resolver.targets(&name).await {
            Ok(targets) => {
                let found = targets.iter().map(|(host, port)| format!("{scheme}://{host}:{port}"));
                // Skip the target `.`, which means that the service is not available.
                urls.extend(found.filter(|url| peer_addr(url).is_ok()));
                outcomes.push(format!("{name} has no SRV record"));
            }
            Err(error) => {
                tracing::warn!(name, %error, "SRV lookup failed");
                outcomes.push(format!("the lookup of {name} failed ({error})"));
            }
        }
    }
    // A port listed under both schemes counts as https. With both URLs, members would derive different ids.
    let encrypted: BTreeSet<_> = urls
        .iter()
        .filter(|url| is_secure(url))
        .map(|url| url.replacen("https", "http", 1))
        .collect();
    urls.retain(|url| !encrypted.contains(url));
    if urls.is_empty() {
        let remedy = "each member needs a record; check --discovery-srv and --discovery-srv-name";
        return Err(format!("{}: {remedy}", outcomes.join(", and ")));
    }
    Ok(urls)
}

/// Resolves a URL to its addresses. The set is empty if the host does not resolve.
async fn addresses(url: &str) -> BTreeSet<SocketAddr> {
    let Ok(place) = place(url) else { return BTreeSet::new() };
    match tokio::net::lookup_host(place).await {
        Ok(found) => found.collect(),
        Err(error) => {
            tracing::warn!(url, %error, "cannot resolve the peer's host yet");
            BTreeSet::new()
        }
    }
}
