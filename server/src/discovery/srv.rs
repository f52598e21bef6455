//! The members as the SRV records of a domain name them.
//!
//! A record has no member's name. This member finds itself by its address. A peer is called `HOST:PORT` until the peer
//! has said its name; no id depends on a name.
//!
//! # Source
//! etcd `embed/config.go`, `GetDNSClusterNames`, and `client/pkg/srv/srv.go`, `GetCluster`.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use super::dns::Resolver;
use crate::config::{is_secure, peer_addr, place};
use crate::flags::discovery::SrvSettings;
use crate::platform::Platform;

/// The services that name peers, each with the scheme of its URLs.
const SERVICES: [(&str, &str); 2] = [("_etcd-server-ssl", "https"), ("_etcd-server", "http")];

/// All members as `NAME=URL,…`; this member has the `name` and the peer URLs `own`.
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
            Some(_) => tracing::warn!(url, "a record names this member with another scheme"),
            // Also a host without an address counts: all founders must come to the same list.
            None => members.push(format!("{}={url}", place(url)?)),
        }
    }
    if !is_found {
        return Err(format!(
            "no SRV record leads to this member: DNS has {}, and --initial-advertise-peer-urls has {}; add a \
             record, or correct the flag",
            urls.into_iter().collect::<Vec<_>>().join(","),
            own.join(",")
        ));
    }
    Ok(members.join(","))
}

/// The peer URLs of both services. As in etcd, one service with records is enough.
async fn urls(settings: &SrvSettings, platform: &Platform) -> Result<BTreeSet<String>, String> {
    let resolver = Resolver::new(settings.name_server, platform);
    let suffix = settings.suffix.as_ref().map(|suffix| format!("-{suffix}")).unwrap_or_default();
    let (mut urls, mut outcomes) = (BTreeSet::new(), Vec::new());
    for (service, scheme) in SERVICES {
        let name = format!("{service}{suffix}._tcp.{}", settings.domain);
        match resolver.targets(&name).await {
            Ok(targets) => {
                let found = targets.iter().map(|(host, port)| format!("{scheme}://{host}:{port}"));
                // The target `.` says that there is no such service.
                urls.extend(found.filter(|url| peer_addr(url).is_ok()));
                outcomes.push(format!("{name} has no SRV record"));
            }
            Err(error) => {
                tracing::warn!(name, %error, "the SRV records cannot be looked up");
                outcomes.push(format!("{name} cannot be looked up ({error})"));
            }
        }
    }
    // One port speaks one scheme. With both URLs the founders would come to different ids.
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

/// Where a URL leads; nowhere when its host is not known.
async fn addresses(url: &str) -> BTreeSet<SocketAddr> {
    let Ok(place) = place(url) else { return BTreeSet::new() };
    match tokio::net::lookup_host(place).await {
        Ok(found) => found.collect(),
        Err(error) => {
            tracing::warn!(url, %error, "the host has no address yet");
            BTreeSet::new()
        }
    }
}
