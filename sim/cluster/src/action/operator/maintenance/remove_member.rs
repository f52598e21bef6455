//! Removes a member, and stops it unless its supervisor is to keep restarting it.

use mettle_world::member::Member;

use super::site::Site;
use crate::action::operator::membership::{Change, Goal};

pub(super) async fn run(site: &mut Site, member: Member, left_running: bool) -> bool {
    if site.model().listed_voters() == [member]
        || site.change(Change::of(member), Goal::Removed).await.is_none()
    {
        return false;
    }
    site.model().update(member, |it| it.listed = None);
    site.markers.displace(&site.run, member);
    if !left_running {
        site.stop(&[member]).await;
    }
    true
}
