//! The command line from which a simulated member boots.

use mettle_server::config::Config;
use mettle_server::flags;

use super::MemberSpec;
use crate::host::{CLIENT_PORT, Host, client_url, moved_peer_url, peer_url};
use crate::member::Member;

/// The flags that set a member's identity and its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommandLine {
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

impl CommandLine {
    /// Returns the flags with which `member` founds a cluster of the first `founders` members.
    pub(crate) fn initial(member: Member, founders: u32) -> CommandLine {
        CommandLine {
            peer_url: peer_url(member),
            cluster: Member::all(founders).map(|it| (it, peer_url(it))).collect(),
            existing: false,
            token: Some("mettle-sim".to_owned()),
            force: false,
        }
    }

    /// Returns the flags that name all members of the plan.
    pub(crate) fn of(seat: &MemberSpec) -> CommandLine {
        let has_moved = |member| seat.has_moved && member == seat.member;
        let url =
            |member| if has_moved(member) { moved_peer_url(member) } else { peer_url(member) };
        // Read replicas join later, so they are not part of the initial cluster.
        let listed = if seat.joins { seat.plan.members } else { seat.plan.voters() };
        CommandLine {
            peer_url: url(seat.member),
            cluster: Member::all(listed).map(|member| (member, url(member))).collect(),
            existing: seat.joins,
            ..CommandLine::initial(seat.member, 0)
        }
    }

    /// Returns the `mettled` arguments for the member's boot number `start`.
    pub fn args(&self, member: Member, start: u64) -> Vec<String> {
        let CommandLine { peer_url, cluster, existing, token, force } = self;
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

    /// Parses the arguments as `mettled` does. Timing and limits come from `tuned`, because some of these settings have
    /// no flag.
    pub fn config(&self, member: Member, start: u64, tuned: Config) -> Config {
        let started = flags::read(self.args(member, start), []).expect("the flags are valid");
        let parsed = started.flags.config().expect("the flags are valid");
        Config {
            name: parsed.name,
            listen_client: parsed.listen_client,
            listen_peer: parsed.listen_peer,
            advertise_client_urls: parsed.advertise_client_urls,
            initial_cluster: parsed.initial_cluster,
            initial_cluster_token: parsed.initial_cluster_token,
            joins: parsed.joins,
            stands_alone: parsed.stands_alone,
            ..tuned
        }
    }
}
