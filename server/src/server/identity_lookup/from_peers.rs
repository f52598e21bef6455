//! Fetches this member's identity and the member list from a running cluster.

use std::net::SocketAddr;
use std::time::Duration;

use mettle_core::command::MemberRecord;
use mettle_core::config::Config;
use mettle_core::identity::Identity;
use mettle_core::node::Fatal;
use mettle_core::node::membership::members_file::MembersFile;
use mettle_core::node::wait_reasons::{Reminder, Wait};
use mettle_core::peer::{self, Roster, reach};
use mettle_core::platform::Platform;

use super::{Known, has_urls};
use crate::server::listeners::PeerPort;
use crate::{planted, probe};

/// Delay between two rounds of member list requests.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// Startup fails after this many responses that do not list this member, from peers that have a leader. Even
/// such a peer may not have applied the addition yet.
const RESPONSES_MAX: u32 = 50;
/// Rounds to wait for a peer to connect if the flags name no other member.
const ROUNDS_FOR_CALLERS: u32 = 3;

/// Returns the addresses of the other members in the flags. With discovery the flags list none after the first start,
/// so this falls back to the `members` file.
async fn peers_to_query(config: &Config, platform: &Platform) -> Vec<SocketAddr> {
    let named = config.initial_cluster.iter().filter(|member| member.name != config.name);
    let mut others: Vec<_> = named.map(|member| member.peer_urls.clone()).collect();
    if others.is_empty() {
        let MembersFile { members, identity, .. } =
            MembersFile::read(&*platform.disk).await.unwrap_or_default();
        let own = identity.map(|identity| identity.member_id);
        let kept = members.into_iter().filter(|member| Some(member.id) != own);
        others.extend(kept.map(|member| member.peer_urls));
    }
    others.iter().filter_map(|urls| reach(&*platform.net, urls)).collect()
}

/// Returns the warning to repeat while no peer lists this member.
pub(super) fn wait_reason(config: &Config, kept: Option<Identity>) -> Wait {
    if kept.is_some() && kept != config.identity().ok() { Wait::IdMismatch } else { Wait::Cluster }
}

/// Polls the peers until one lists this member, by its peer URLs or by its stored identity `kept`. The latter is needed
/// because an SRV record may spell the URL differently from the flags.
pub(super) async fn ask(
    config: &Config,
    platform: &Platform,
    kept: Option<Identity>,
    port: Option<&PeerPort>,
) -> Result<Known, Fatal> {
    let urls = config.own_peer_urls();
    let named = peers_to_query(config, platform).await;
    let (mut answers, mut reminder) = (0, Reminder::default());
    for round in 0u32.. {
        if round > 0 {
            reminder.say(platform.clock.now(), config.kind(), &wait_reason(config, kept));
        }
        // Also query peers that have connected, since all members in the flags may have been replaced.
        let callers = port.map(|port| port.callers().take()).unwrap_or_default();
        let dialling =
            callers.into_iter().filter_map(|caller| reach(&*platform.net, &[caller.url]));
        for other in named.iter().copied().chain(dialling).collect::<Vec<_>>() {
            let Ok((Roster { cluster_id, members }, has_leader)) =
                peer::query_members(platform, other).await
            else {
                continue;
            };
            let has_leader =
                if planted!("joiner_trusts_leaderless_peer") { true } else { has_leader };
            answers += u32::from(has_leader);
            let is_own = |member: &&MemberRecord| {
                has_urls(member, &urls)
                    || kept == Some(Identity { cluster_id, member_id: member.id })
            };
            if let Some(own) = members.iter().find(is_own) {
                probe!("member joins a running cluster");
                return Ok(Known::of_cluster(Identity { cluster_id, member_id: own.id }, members));
            }
        }
        if answers >= RESPONSES_MAX || named.is_empty() && round >= ROUNDS_FOR_CALLERS {
            break;
        }
        platform.clock.sleep(RETRY_DELAY).await;
    }
    Err(Fatal::NotAMember { urls: urls.join(",") })
}
