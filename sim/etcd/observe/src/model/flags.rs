//! The flags from which a member boots.

use mettle_world::host::{CLIENT_PORT, Host, client_url, peer_url};
use mettle_world::member::Member;

/// The flags that set a member's identity and its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Flags {
    /// The peer URL that the member listens on and advertises.
    pub peer_url: String,
    /// `--initial-cluster`. The flag is left out if this is empty.
    pub cluster: Vec<(Member, String)>,
    /// `--initial-cluster-state existing`.
    pub existing: bool,
    /// `--initial-cluster-token`, unless it is the default.
    pub token: Option<String>,
    /// `--force-new-cluster`.
    pub force: bool,
}

impl Flags {
    /// Returns the flags with which `member` founds a cluster of the first `founders` members.
    pub fn initial(member: Member, founders: u32) -> Flags {
        Flags {
            peer_url: peer_url(member),
            cluster: Member::all(founders).map(|it| (it, peer_url(it))).collect(),
            existing: false,
            token: Some("mettle-sim".to_owned()),
            force: false,
        }
    }

    /// Returns whether an empty member with these flags may start a cluster without a quorum of this many voters.
    pub fn may_found_without(&self, voters: usize) -> bool {
        self.force || !self.existing && self.cluster.len().max(1) < voters
    }

    /// Returns the `mettled` arguments for the member's boot number `start`.
    pub fn args(&self, member: Member, start: u64) -> Vec<String> {
        let Flags { peer_url, cluster, existing, token, force } = self;
        let mut args = vec![
            format!("--name={member}"),
            format!("--listen-client-urls=http://{}:{CLIENT_PORT}", Host::Member(member).ip()),
            format!("--advertise-client-urls={}", client_url(member, start)),
            format!("--listen-peer-urls={peer_url}"),
            format!("--initial-advertise-peer-urls={peer_url}"),
        ];
        let listed: Vec<_> =
            cluster.iter().map(|(member, url)| format!("{member}={url}")).collect();
        args.extend(
            (!listed.is_empty()).then(|| format!("--initial-cluster={}", listed.join(","))),
        );
        args.extend(existing.then(|| "--initial-cluster-state=existing".to_owned()));
        args.extend(token.iter().map(|token| format!("--initial-cluster-token={token}")));
        args.extend(force.then(|| "--force-new-cluster".to_owned()));
        args
    }
}
