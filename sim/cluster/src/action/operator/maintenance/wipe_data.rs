//! Deletes data directories, regardless of the fault budget.

use mettle_world::member::Member;

use super::site::Site;
use crate::action::operator::oracle::Directory;

pub(super) async fn run(site: &mut Site, group: &[Member]) -> bool {
    site.kill(group);
    site.discard(group, Directory::Wiped);
    site.assess(group);
    site.start_later(group).await
}
