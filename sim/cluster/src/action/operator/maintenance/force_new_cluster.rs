//! Restarts a member with `--force-new-cluster`. The action takes effect if the member then acknowledges a write.

use mettle_scenarios::checks;
use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;

use super::epochs;
use super::site::{POLL, RETRY_NS, Site, list_at};
use crate::action::operator::oracle::Row;

pub(super) async fn run(
    site: &mut Site,
    member: Member,
    keep_flag: bool,
    stop_others: bool,
) -> bool {
    let calm_ns = site.now_ns().saturating_sub(SECOND);
    let has_quorum = !stop_others && site.must_refuse_force(member, calm_ns);
    site.stop(&if stop_others { site.in_service() } else { vec![member] }).await;
    site.run.sleep_until(site.now_ns() + site.action.duration_ns).await;
    let (is_first, has_data) = (site.forced.insert(member), site.has_data(member));
    let parent = site.model().open_epoch().filter(|_| site.amnesia(member).is_none());
    let inherited = parent.zip(site.run.observer.revision_of(member));
    let alone = [(member, site.flags(member).peer_url)];
    site.model().update(member, |it| it.flags.force = true);
    site.expose_forced(member);
    site.markers.displace(&site.run, member);
    // The flag acts once, and etcd ignores it in an empty directory.
    let is_certain = is_first && has_data;
    if is_certain && site.in_service().is_empty() {
        site.declare(&alone);
        epochs::begin(&site.run, inherited);
    }
    site.start(&[member]);
    let (until_ns, mut is_served) = (site.now_ns() + RETRY_NS, false);
    while !is_served && site.now_ns() < until_ns {
        site.run.sleep(4 * POLL).await;
        is_served = site.markers.write(&site.run, &site.client, member).await.is_some();
    }
    let listed = if is_served { list_at(&site.run, &site.client, member).await } else { None };
    let size = listed.map_or(0, |it| it.len());
    if is_certain && has_quorum && site.is_undisturbed(member, calm_ns) {
        site.run.ledger.count(Row::ForcedBesideQuorum.counter(), 1);
        let reason =
            format!("{member} applied --force-new-cluster, although the others have a quorum");
        site.run.verify(checks::MUST_REFUSE, !is_served, reason);
        if !is_served && !keep_flag && !site.run.cluster.running().contains(&member) {
            // No process has the flag any more, so it permits no loss.
            site.markers.state().exposures.pop();
        }
    }
    if is_certain && size > 0 {
        let reason = format!("{member} lists {size} members after --force-new-cluster");
        site.run.verify(checks::FORCED_ALONE, size == 1, reason);
    }
    if (is_served || stop_others) && size <= 1 {
        site.declare(&alone);
    }
    if !is_served {
        epochs::end(&site.run);
    } else if site.model().epoch().is_some() {
        site.markers.make_whole(&site.run);
    }
    // This affects only the next start. The running process keeps its arguments.
    site.model().update(member, |it| it.flags.force = keep_flag);
    is_served
}
