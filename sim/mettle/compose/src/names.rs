//! The names by which containers reach each other, and the groups of replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use crate::keys::unsupported;
use crate::project::Project;
use crate::service::Service;

/// Returns the name of a service without what tells it from its replicas: its digits, or one last letter.
fn stem(name: &str) -> String {
    let without_letter = name.rsplit_once(['-', '_', '.']).filter(|(_, last)| last.len() == 1);
    let name =
        without_letter.map_or(name, |(rest, _)| rest).replace(|c: char| c.is_ascii_digit(), "");
    name.trim_matches(['-', '_', '.']).to_owned()
}

impl Project {
    /// Returns each service with the number of each of its nodes.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = (u32, &Service)> {
        (1..).zip(self.services.iter().flat_map(|it| std::iter::repeat_n(it, it.replicas as usize)))
    }

    pub(crate) fn first_node(&self, service: &Service) -> u32 {
        self.nodes().find(|(_, it)| it.name == service.name).map_or(0, |(number, _)| number)
    }

    /// Returns the name of a service's group. Services are replicas of each other if only a number or a last letter
    /// tells their names apart, and they have the same image or are all built.
    pub fn group(&self, service: &Service) -> String {
        let stem = stem(&service.name);
        let mut namesakes = self.services.iter().filter(|other| self::stem(&other.name) == stem);
        let is_alike = |other: &Service| {
            !other.is_job && (other.image == service.image || other.is_built && service.is_built)
        };
        if !stem.is_empty() && namesakes.clone().count() > 1 && namesakes.all(is_alike) {
            stem
        } else {
            service.name.clone()
        }
    }

    /// Returns the names of each node by its number, as a service sees them, or else a client on all networks.
    pub(crate) fn node_names(&self, viewer: Option<&Service>) -> BTreeMap<u32, String> {
        let names = |(number, service): (u32, &Service)| {
            let is_shared = |network: &String| {
                viewer.is_none_or(|viewer| viewer.networks.contains_key(network))
            };
            let shared: Vec<_> =
                service.networks.iter().filter(|(network, _)| is_shared(network)).collect();
            let replica = number - self.first_node(service) + 1;
            let container = service
                .container_name
                .clone()
                .unwrap_or_else(|| format!("{}-{}-{replica}", self.name, service.name));
            // Replicas with one host name must each find only their own address under it.
            let own = service.host_name.iter().filter(|_| service.replicas == 1);
            let full = own
                .clone()
                .zip(&service.domain_name)
                .map(|(host, domain)| format!("{host}.{domain}"));
            let links = viewer
                .into_iter()
                .flat_map(|viewer| &viewer.links)
                .filter(|(name, _)| *name == service.name);
            let others = own
                .chain([&service.name, &container])
                .chain(shared.iter().flat_map(|it| it.1))
                .chain(links.map(|it| &it.1));
            let mut seen = BTreeSet::new();
            let names = full
                .chain(others.cloned())
                .filter(|name| !name.contains(char::is_whitespace) && seen.insert(name.clone()));
            (!shared.is_empty()).then_some((number, names.collect::<Vec<_>>().join(" ")))
        };
        self.nodes().filter_map(names).collect()
    }
}

/// Returns the lines of `/etc/hosts` for `extra_hosts`.
pub(crate) fn extra_hosts(service: &Service) -> Result<String, String> {
    let line = |(name, address): &(String, String)| match address.parse::<IpAddr>() {
        Ok(address) => Ok(format!("{address} {name}\n")),
        Err(_) => Err(unsupported(&format!("the address {address} in `extra_hosts`"))),
    };
    service.extra_hosts.iter().map(line).collect()
}
