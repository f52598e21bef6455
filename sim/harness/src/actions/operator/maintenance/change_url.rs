//! Moves a member to its other peer port, without updating the flags of its peers.

use super::site::Site;
use crate::actions::operator::membership::{Change, Goal};
use crate::host::{moved_peer_url, peer_url};
use crate::member::Member;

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
