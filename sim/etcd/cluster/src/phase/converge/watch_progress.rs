//! Checks that idle members send watch progress notifications, both on request and periodically.
//!
//! The history checker cannot detect a missing notification, so this is checked during the run.

use futures_util::future::join_all;
use mettle_checker::history::{Blob, WatchCreateRequest};
use mettle_observe::violation::Violation;
use mettle_scenarios::checks;
use mettle_world::member::Member;

use crate::client::{Act, Client, TimedAct, WatchOver, WatchSession, WatcherProgress};

/// Returns the watchers to create, as (member, whether it sends a progress request). Each member gets one that sends a
/// request. If periodic notifications are frequent enough, it also gets one that waits for them.
pub(super) fn due(members: &[Member], has_early_notices: bool) -> Vec<(Member, bool)> {
    let kinds: &[bool] = if has_early_notices { &[true, false] } else { &[true] };
    members.iter().flat_map(|member| kinds.iter().map(|kind| (*member, *kind))).collect()
}

/// Runs the watchers in `due` for `for_ns` on an idle cluster, and checks that each is notified of `revision`.
///
/// Returns the member of each watcher that was created and then closed by its client.
pub(super) async fn listen(
    client: &Client,
    due: Vec<(Member, bool)>,
    revision: i64,
    for_ns: u64,
) -> Vec<Member> {
    let until_ns = client.now_ns() + for_ns;
    let heard = join_all(due.into_iter().map(async |(member, sends_request)| {
        let heard = client.beside().listen(watch(member, sends_request, until_ns), |_| {}).await;
        (member, sends_request, heard.first().copied().unwrap_or_default())
    }));
    let (rule, mut left) = (checks::WATCH_PROGRESS, Vec::new());
    for (member, sends_request, heard) in heard.await {
        if heard.created && heard.over == WatchOver::Left {
            client.recorder().looked(rule);
            left.push(member);
        }
        if let Some(reason) = find_violation(member, sends_request, &heard, revision) {
            client.recorder().broken(Violation {
                rule,
                members: vec![member],
                reason,
                at_ns: client.now_ns(),
            });
        }
    }
    left
}

/// Builds a watch that either sets `progress_notify`, or sends a progress request and disconnects without cancelling.
fn watch(member: Member, sends_request: bool, until_ns: u64) -> WatchSession {
    let key = Blob::from("converge");
    let request = WatchCreateRequest { key, progress_notify: !sends_request, ..Default::default() };
    let ask = sends_request.then_some(TimedAct { at_ns: 0, act: Act::Progress });
    let plain = WatchSession::of(member, request, until_ns, until_ns);
    WatchSession { acts: ask.into_iter().collect(), cancel: !sends_request, ..plain }
}

/// Returns a finding if the watcher was not notified of `revision`. Other checks cover a watcher that was not created
/// or whose stream broke.
fn find_violation(
    member: Member,
    sends_request: bool,
    heard: &WatcherProgress,
    revision: i64,
) -> Option<String> {
    let is_due = heard.created && heard.over == WatchOver::Left && heard.revision < revision;
    let kind = if sends_request { "requested" } else { "periodic" };
    is_due.then(|| format!("{member} sent no {kind} progress notification for revision {revision}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn periodic_watchers_need_frequent_notifications() {
        let (m1, m2) = (Member::new(1), Member::new(2));
        assert_eq!(due(&[m1, m2], true), [(m1, true), (m1, false), (m2, true), (m2, false)]);
        assert_eq!(due(&[m1, m2], false), [(m1, true), (m2, true)]);
    }

    #[test]
    fn a_missing_notification_is_reported() {
        let check = |created, revision, over| {
            let progress = WatcherProgress { created, revision, events: 0, over };
            find_violation(Member::new(1), true, &progress, 7)
        };
        assert_eq!(check(true, 7, WatchOver::Left), None);
        let reason = check(true, 6, WatchOver::Left).unwrap();
        assert!(reason.contains("m1 sent no requested progress notification"));
        assert_eq!(check(true, 0, WatchOver::Broken), None);
        assert_eq!(check(false, 0, WatchOver::Left), None);
    }
}
