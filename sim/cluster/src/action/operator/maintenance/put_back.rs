//! Replaces data directories with their latest copies.

use mettle_world::member::Member;

use super::site::Site;
use crate::action::operator::oracle::Directory;

pub(super) async fn run(site: &mut Site, group: &[Member]) -> bool {
    site.kill(group);
    // An old copy has forgotten its votes, which only a peer that kept running can detect.
    super::epochs::end(&site.run);
    site.removing(|site| group.iter().for_each(|it| site.replace(*it, &site.copies[it].image)));
    for member in group {
        site.run.cluster.set_old_copy(*member, true);
        site.forget(*member, Directory::WalLost, Some(site.copies[member].voters));
        let resets = site.markers.state().exposures.len();
        if site.copies[member].resets != Some(resets) {
            site.markers.doubt(&site.run);
        }
    }
    site.assess(group);
    site.start_later(group).await
}
