//! Checks a peer's source IP address against the subject alternative names (SANs) in its certificate.
//!
//! The certificate must list the address, a name that resolves to the address, or a name that matches the reverse lookup
//! of the address. etcd also accepts one without SANs, such as a client's from the same CA.
//!
//! # Source
//! etcd `client/pkg/transport/listener_tls.go`, `checkCertSAN`. Verified against etcd 3.4.23 and 3.5.1.

use std::io;
use std::net::{IpAddr, ToSocketAddrs as _};

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::task::spawn_blocking;
use x509_parser::extensions::GeneralName;
use x509_parser::parse_x509_certificate;

/// Forward and reverse DNS lookups. Both may block for seconds.
#[derive(Clone, Copy)]
pub(super) struct Resolver {
    addresses_of: fn(&str) -> io::Result<Vec<IpAddr>>,
    name_of: fn(IpAddr) -> io::Result<String>,
}

impl Resolver {
    /// The system resolver of the C library.
    pub(super) const SYSTEM: Resolver = Resolver {
        addresses_of: |name| Ok((name, 0).to_socket_addrs()?.map(|addr| addr.ip()).collect()),
        name_of: |address| Ok(dns_lookup::lookup_addr(&address)?),
    };

    /// Succeeds if one of `names` matches `from` by forward or reverse lookup. Otherwise returns the lookup errors.
    ///
    /// All lookups run concurrently on blocking threads. The peer times out after about one election timeout, so a
    /// lookup that hangs must not delay one that matches.
    async fn finds(self, from: IpAddr, names: &[String]) -> Result<(), Vec<String>> {
        let mut lookups = FuturesUnordered::new();
        for name in names.iter().filter(|name| ending(name).is_none()) {
            let name = name.clone();
            lookups.push(spawn_blocking(move || match (self.addresses_of)(&name) {
                Ok(found) => Ok(found.iter().any(|address| address.to_canonical() == from)),
                Err(error) => Err(format!("{name}: {error}")),
            }));
        }
        if !names.is_empty() {
            let names = names.to_vec();
            lookups.push(spawn_blocking(move || match (self.name_of)(from) {
                Ok(found) => Ok(names.iter().any(|name| fits(name, &found))),
                Err(error) => Err(format!("reverse lookup of {from}: {error}")),
            }));
        }
        let mut failures = Vec::new();
        while let Some(answer) = lookups.next().await {
            match answer.unwrap_or_else(|ended| Err(ended.to_string())) {
                Ok(true) => return Ok(()),
                Ok(false) => {}
                Err(failure) => failures.push(failure),
            }
        }
        failures.sort();
        Err(failures)
    }
}

/// Returns the suffix after the `*` of a wildcard name, or `None` if `name` is not a wildcard.
fn ending(name: &str) -> Option<&str> {
    name.strip_prefix('*').filter(|ending| ending.starts_with('.'))
}

/// Returns whether the SAN `name` matches the reverse lookup result `found`. `*` matches any number of labels.
fn fits(name: &str, found: &str) -> bool {
    let found = found.strip_suffix('.').unwrap_or(found);
    ending(name).map_or(name == found, |ending| found.ends_with(ending))
}

/// Returns the IP and DNS SANs of a certificate.
pub(super) fn subjects(certificate: &[u8]) -> io::Result<(Vec<IpAddr>, Vec<String>)> {
    let (_, parsed) = parse_x509_certificate(certificate).map_err(io::Error::other)?;
    let listed = parsed.subject_alternative_name().map_err(io::Error::other)?;
    let malformed = || io::Error::other("the certificate has a malformed name");
    let (mut addresses, mut names) = (Vec::new(), Vec::new());
    for subject in listed.iter().flat_map(|listed| &listed.value.general_names) {
        match *subject {
            GeneralName::DNSName(name) => names.push(name.to_owned()),
            GeneralName::IPAddress(bytes) => {
                let short = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
                let address = short.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from));
                addresses.push(address.map_err(|_| malformed())?.to_canonical());
            }
            GeneralName::Invalid(..) => return Err(malformed()),
            _ => {}
        }
    }
    Ok((addresses, names))
}

/// Rejects a certificate whose SANs do not match the source address `from`. It needs none if its common name
/// `is_allowed` already. The error includes the remedy.
pub(super) async fn check(
    certificate: &[u8],
    is_allowed: bool,
    from: IpAddr,
    resolver: Resolver,
) -> io::Result<()> {
    // A listener on `[::]` sees IPv4 clients as IPv4-mapped IPv6 addresses.
    let from = from.to_canonical();
    let (addresses, names) = subjects(certificate)?;
    let has_none = addresses.is_empty() && names.is_empty();
    if has_none && is_allowed || addresses.contains(&from) {
        return Ok(());
    }
    if has_none {
        return Err(io::Error::other(format!(
            "the peer's certificate has no SAN, so it may be a client's; give it one for {from}, or start this \
             member with --peer-cert-allowed-cn or --peer-skip-client-san-verification"
        )));
    }
    let Err(failures) = resolver.finds(from, &names).await else { return Ok(()) };
    let all: Vec<_> = addresses.iter().map(IpAddr::to_string).chain(names).collect();
    let failed =
        if failures.is_empty() { String::new() } else { format!(" ({})", failures.join("; ")) };
    Err(io::Error::other(format!(
        "the peer connects from {from}, but its certificate is for {}{failed}; give it a certificate with that \
         address, or start this member with --peer-skip-client-san-verification",
        all.join(", ")
    )))
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use rcgen::{CertificateParams, KeyPair};

    use super::*;

    /// A fake DNS: 10.0.0.1 reverse-resolves to `m1.peers.test`, and only `alias.test` resolves to 10.0.0.1.
    const KNOWN: Resolver = Resolver {
        addresses_of: |name| match name {
            "alias.test" => Ok(vec![[10, 0, 0, 9].into(), [10, 0, 0, 1].into()]),
            "far.test" => Ok(vec![[10, 0, 0, 9].into()]),
            _ => Err(io::Error::other("unknown")),
        },
        name_of: |address| match address.to_string().as_str() {
            "10.0.0.1" => Ok("m1.peers.test.".to_owned()),
            _ => Err(io::Error::other("unknown")),
        },
    };

    async fn checked(names: &[&str], from: &str, resolver: Resolver) -> io::Result<()> {
        let names: Vec<_> = names.iter().map(|&name| name.to_owned()).collect();
        let params = CertificateParams::new(names).unwrap();
        let certificate = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
        check(certificate.der(), false, from.parse().unwrap(), resolver).await
    }

    #[tokio::test]
    async fn a_certificate_is_for_the_address_of_the_peer() {
        let cases: [(&[&str], bool); 13] = [
            (&[], false),
            (&["::1", "10.0.0.1"], true),
            (&["10.0.0.9"], false),
            (&["unknown.test", "alias.test"], true),
            (&["10.0.0.9", "alias.test"], true),
            (&["10.0.0.1", "far.test"], true),
            (&["far.test", "unknown.test"], false),
            (&["m1.peers.test"], true),
            (&["peers.test"], false),
            (&["*.peers.test"], true),
            (&["*.test"], true),
            (&["*.eers.test"], false),
            (&["*.m1.peers.test"], false),
        ];
        for (names, passes) in cases {
            for from in ["10.0.0.1", "::ffff:10.0.0.1"] {
                assert_eq!(checked(names, from, KNOWN).await.is_ok(), passes, "{names:?}, {from}");
            }
        }
    }

    #[tokio::test]
    async fn a_refusal_names_the_address_the_names_and_the_flag() {
        let refused = checked(&["*.test", "10.0.0.9"], "10.0.0.2", KNOWN).await.unwrap_err();
        assert_eq!(
            refused.to_string(),
            "the peer connects from 10.0.0.2, but its certificate is for 10.0.0.9, *.test \
             (reverse lookup of 10.0.0.2: unknown); give it a certificate with that address, \
             or start this member with --peer-skip-client-san-verification"
        );
    }

    /// Runs on a single-threaded runtime, so a lookup that blocked the executor would deadlock the test.
    #[tokio::test]
    async fn a_lookup_that_hangs_holds_up_neither_the_thread_nor_the_other_names() {
        static CHECKED: Barrier = Barrier::new(3);
        fn hang<T>() -> io::Result<T> {
            CHECKED.wait();
            Err(io::ErrorKind::TimedOut.into())
        }
        let resolver = Resolver {
            addresses_of: |name| match name {
                "slow.test" => hang(),
                _ => (KNOWN.addresses_of)(name),
            },
            name_of: |_| hang(),
        };
        let passed = checked(&["slow.test", "alias.test"], "10.0.0.1", resolver).await;
        CHECKED.wait();
        passed.unwrap();
    }
}
