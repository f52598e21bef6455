//! Restarts members with other `--initial-cluster` flags.

use mettle_observe::model::Role;
use mettle_scenarios::fault::ClusterFlags;
use mettle_world::member::Member;

use super::site::Site;

pub(super) async fn run(site: &mut Site, group: &[Member], style: ClusterFlags) -> bool {
    site.refresh().await;
    site.stop(group).await;
    for &member in group {
        let (mut current, own) = (site.model().peer_urls(), (member, site.flags(member).peer_url));
        current.retain(|(other, _)| *other != member);
        current.push(own.clone());
        site.model().update(member, |it| {
            // An arbiter or a replica cannot be a cluster of its own, and refuses such flags.
            (it.flags.cluster, it.flags.existing, it.flags.force) = match (style, it.role) {
                (ClusterFlags::Own, Role::Data) => (vec![own], false, false),
                (ClusterFlags::Absent, Role::Data) => (Vec::new(), false, false),
                _ => (current, true, false),
            };
        });
    }
    // A member whose directory is still empty may found a new cluster with these flags.
    let empty: Vec<_> = group.iter().copied().filter(|it| site.amnesia(*it).is_some()).collect();
    site.assess(&empty);
    site.start_later(group).await
}
