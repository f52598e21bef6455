//! Replaces data directories with their latest copies.

use super::site::Site;
use crate::member::Member;

pub(super) async fn run(site: &mut Site, group: &[Member]) -> bool {
    site.kill(group);
    // An old copy has forgotten its votes, which only a peer that kept running can detect.
    super::epochs::end(&site.run);
    site.removing(|site| group.iter().for_each(|it| site.replace(*it, &site.copies[it].0)));
    for member in group {
        site.forget(*member, Some(site.copies[member].1));
    }
    site.assess(group);
    site.start_later(group).await
}
