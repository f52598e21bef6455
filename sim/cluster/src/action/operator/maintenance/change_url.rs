//! Moves a member to its other peer port, without updating the flags of its peers.

use mettle_observe::model::Impairment;
use mettle_world::host::{moved_peer_url, peer_url};
use mettle_world::member::Member;

use super::site::Site;
use crate::action::operator::membership::{Change, Goal};

pub(super) async fn run(site: &mut Site, member: Member) -> bool {
    let is_first = site.flags(member).peer_url == peer_url(member);
    let url = if is_first { moved_peer_url(member) } else { peer_url(member) };
    if site.change(Change::of(member), Goal::Moved(&url)).await.is_none() {
        return false;
    }
    site.stop(&[member]).await;
    site.model().move_to(member, &url);
    site.start_later(&[member]).await
}

/// Restarts a member at its new URL if a change that timed out took effect. Returns whether there was such a member.
/// etcd forwards lease requests to the leader's listed URL, so they fail until then.
pub(super) async fn finish_late(site: &mut Site) -> bool {
    if !site.model().is_any_impaired(&[Impairment::ChangingMembership], 0) {
        return false;
    }
    site.refresh().await;
    for member in site.in_service() {
        let Some(listed) = site.model().machine(member).listed else { continue };
        if listed.url != site.flags(member).peer_url {
            site.stop(&[member]).await;
            site.model().move_to(member, &listed.url);
            site.start(&[member]);
            return true;
        }
    }
    false
}
