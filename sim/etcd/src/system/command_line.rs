//! The command line from which a simulated member boots.

use mettle_observe::model::Flags;
use mettle_server::config::Config;
use mettle_world::host::{moved_peer_url, peer_url};
use mettle_world::member::Member;

use super::MemberSpec;
use crate::server::parse_flags;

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
            ..CommandLine::from_flags(Flags::initial(seat.member, 0))
        }
    }

    /// Returns the `mettled` arguments for the member's boot number `start`.
    pub fn args(&self, member: Member, start: u64) -> Vec<String> {
        self.clone().into_flags().args(member, start)
    }

    /// Parses the arguments as `mettled` does. Timing and limits come from `tuned`, because some of these settings have
    /// no flag.
    pub fn config(&self, member: Member, start: u64, tuned: Config) -> Config {
        let mut config = parse_flags(&self.clone().into_flags(), member, start, tuned);
        // A cluster that grows from one founder should start as soon as any other.
        config.limits.founds_with_quorum |= start == 1 && config.initial_cluster.len() == 1;
        config
    }

    pub(crate) fn from_flags(flags: Flags) -> CommandLine {
        let Flags { peer_url, cluster, existing, token, force } = flags;
        CommandLine { peer_url, cluster, existing, token, force }
    }

    pub(crate) fn into_flags(self) -> Flags {
        let CommandLine { peer_url, cluster, existing, token, force } = self;
        Flags { peer_url, cluster, existing, token, force }
    }
}
