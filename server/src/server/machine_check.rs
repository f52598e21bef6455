//! Detects a data directory in the wrong machine from the peers' member lists.
//!
//! The directory's own list cannot show the mistake if it predates the addition of the machine's member.

use futures_util::future::join_all;
use mettle_core::config::Config;
use mettle_core::identity::Identity;
use mettle_core::node::Fatal;
use mettle_core::node::membership::initial_members::others;
use mettle_core::peer::{self, BootState, Condition, PeerHello, Report};
use mettle_core::platform::{Platform, timeout};

use super::decision::{Local, PeerResponses, Stored};
use super::identity_lookup::{has_urls, wrong_identity};
use crate::planted;

/// Like [`check`], for a member that would start without querying its peers. It queries them only if its own list
/// shows it at other URLs than the configured ones, and starts if none responds.
pub(super) async fn ask(
    config: &Config,
    platform: &Platform,
    identity: Identity,
    local: &Local,
) -> Result<(), Fatal> {
    let urls = config.own_peer_urls();
    let has_moved = local.members.iter().any(|it| it.id == local.id && !has_urls(it, &urls));
    if !has_moved || config.own_peer_url().is_none() || is_skipped() {
        return Ok(());
    }
    let own = PeerHello { identity, beginning: BootState::default() };
    let asked = others(&*platform.net, &local.members, local.id).into_iter().map(|(to, addr)| {
        timeout(&*platform.clock, config.election_timeout, peer::query(platform, own, to, addr))
    });
    let replies = join_all(asked).await;
    let reports: Vec<Report> = replies.into_iter().filter_map(|it| it.ok()?.ok()?.report).collect();
    check_reports(&urls, identity, local, reports.iter())
}

/// Fails if the best informed peer lists this member elsewhere, and another one at the configured peer URLs.
pub(super) fn check(
    config: &Config,
    identity: Identity,
    local: &Local,
    heard: &PeerResponses,
) -> Result<(), Fatal> {
    let reports = heard.responses.values().filter_map(|(_, report)| report.as_ref());
    check_reports(&config.own_peer_urls(), identity, local, reports)
}

fn check_reports<'a>(
    urls: &[String],
    identity: Identity,
    local: &Local,
    reports: impl Iterator<Item = &'a Report>,
) -> Result<(), Fatal> {
    // An empty directory takes the id of the URLs' owner instead.
    if local.stored == Stored::Empty || is_skipped() {
        return Ok(());
    }
    let informed = reports.filter(|it| is_informed(it, local));
    let Some(newest) = informed.max_by_key(|it| it.history.committed) else { return Ok(()) };
    let is_elsewhere = newest.members.iter().any(|it| it.id == local.id && !has_urls(it, urls));
    match newest.members.iter().find(|it| is_elsewhere && has_urls(it, urls)) {
        Some(owner) => Err(wrong_identity(Identity { member_id: owner.id, ..identity }, identity)),
        None => Ok(()),
    }
}

/// Returns whether the peer's list overrules the local one. Only an intact WAL shows whether a leaderless peer lags.
fn is_informed(report: &Report, local: &Local) -> bool {
    let is_usable = report.condition == Condition::Serving
        || report.condition == Condition::Leaderless && local.stored == Stored::Intact;
    is_usable
        && report.history.committed >= local.history.committed
        && !local.history.is_forked_from(&report.history)
}

fn is_skipped() -> bool {
    // This check would mask the other two planted bugs.
    if planted!(
        "stale_foreign_disk_accepted",
        "foreign_disk_accepted",
        "empty_foreign_disk_accepted"
    ) {
        return true;
    }
    false
}

#[cfg(not(madsim))]
#[cfg(test)]
mod tests {
    use mettle_core::command::MemberRecord;

    use super::*;
    use crate::fixtures::history;
    use crate::server::decision::Enrollment;

    #[test]
    fn an_informed_peer_reveals_a_directory_in_the_wrong_machine() {
        use Condition::{Leaderless, Serving};

        let identity = Identity { cluster_id: 9, member_id: 1 };
        let record = |(id, url): (u64, &str)| MemberRecord {
            id,
            name: String::new(),
            peer_urls: vec![url.to_owned()],
            peer_addr: ([127, 0, 0, 1], 1).into(),
            is_learner: false,
        };
        let taken = [(1, "old"), (2, "here")];
        for (stored, condition, commit, listed, is_refused) in [
            (Stored::Intact, Leaderless, 6, taken, true),
            (Stored::OldCopy, Serving, 6, taken, true),
            (Stored::Lost, Serving, 6, taken, true),
            (Stored::Lost, Leaderless, 6, taken, false),
            (Stored::Empty, Serving, 6, taken, false),
            (Stored::Intact, Serving, 4, taken, false),
            (Stored::Intact, Serving, 6, [(1, "here"), (2, "old")], false),
            (Stored::Intact, Serving, 6, [(1, "old"), (2, "other")], false),
            (Stored::Lost, Serving, 6, [(2, "here"), (3, "other")], false),
        ] {
            let local = Local {
                stored,
                id: 1,
                enrollment: Enrollment::Initial,
                incarnation: 1,
                history: history(&[], 5),
                members: vec![record((1, "old"))],
                has_data: true,
                is_forced: false,
            };
            let members = listed.map(record).to_vec();
            let report = Report { condition, term: 1, history: history(&[], commit), members };
            let result =
                check_reports(&["here".to_owned()], identity, &local, std::iter::once(&report));
            assert_eq!(result.is_err(), is_refused, "{stored:?}, {report:?}");
        }
    }
}
