//! While the cluster is left alone, every member tells its watchers how far it is: when a client
//! asks, and now and then to watchers that want it. A history without such notices breaks no rule,
//! so the question is put here.

use futures_util::future::join_all;
use mettle_checker::history::{Blob, WatchCreateRequest};
use mettle_scenarios::checks;

use crate::client::{Act, Client, Heard, Listen, TimedAct, WatchOver};
use crate::member::Member;
use crate::recorder::Breach;

/// Who is due to hear of progress: at each member a client that asks, and one that does not if
/// members tell it soon enough.
pub(super) fn due(members: &[Member], has_early_notices: bool) -> Vec<(Member, bool)> {
    let asking = members.iter().map(|member| (*member, true));
    let waiting = members.iter().map(|member| (*member, false)).filter(|_| has_early_notices);
    let mut all: Vec<(Member, bool)> = asking.chain(waiting).collect();
    all.sort_by_key(|(member, asks)| (*member, !asks));
    all
}

/// Listens for so long, in which nobody writes anything: every member is due to say that it stands
/// at `revision`, to watchers that ask (`true`) and to those that do not. Answers at whom a watcher was made that
/// has left now, once for each.
pub(super) async fn listen(
    client: &Client,
    due: Vec<(Member, bool)>,
    revision: i64,
    for_ns: u64,
) -> Vec<Member> {
    let until_ns = client.now_ns() + for_ns;
    let heard = join_all(due.into_iter().map(async |(member, asks)| {
        let heard = client.beside().listen(watch(member, asks, until_ns), |_| {}).await;
        (member, asks, heard.first().copied().unwrap_or_default())
    }));
    let mut left = Vec::new();
    for (member, asks, heard) in heard.await {
        if heard.created && heard.over == WatchOver::Left {
            client.recorder().looked(checks::WATCH_PROGRESS);
        }
        if let Some(reason) = complaint(member, asks, &heard, revision) {
            client.recorder().broken(Breach {
                rule: checks::WATCH_PROGRESS,
                reason,
                at_ns: client.now_ns(),
            });
        }
        left.extend((heard.created && heard.over == WatchOver::Left).then_some(member));
    }
    left
}

/// A watcher that is told without asking, or one whose client asks and then leaves without a word.
fn watch(member: Member, asks: bool, until_ns: u64) -> Listen {
    let key = Blob::from("converge");
    let request = WatchCreateRequest { key, progress_notify: !asks, ..Default::default() };
    let ask = asks.then_some(TimedAct { at_ns: 0, act: Act::Progress });
    let (requests, acts) = (vec![request], ask.into_iter().collect());
    let deadline_ns = until_ns;
    Listen { member, requests, acts, until_ns, cancel: !asks, needs_leader: false, deadline_ns }
}

/// What is wrong with what a watcher heard. One that was not made, or whose stream broke, is the
/// matter of other rules.
fn complaint(member: Member, asks: bool, heard: &Heard, revision: i64) -> Option<String> {
    let is_due = heard.created && heard.over == WatchOver::Left && heard.revision < revision;
    let who = if asks { "a client that asked" } else { "a watcher that wants notices" };
    is_due.then(|| format!("{member} did not tell {who} that it stands at revision {revision}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_member_tells_both_kinds_of_watchers_or_those_that_ask() {
        let (m1, m2) = (Member::new(1), Member::new(2));
        assert_eq!(due(&[m1, m2], true), [(m1, true), (m1, false), (m2, true), (m2, false)]);
        assert_eq!(due(&[m1, m2], false), [(m1, true), (m2, true)]);
    }

    #[test]
    fn a_watcher_that_hears_nothing_is_noticed() {
        let told = |revision| Heard { created: true, revision, events: 0, over: WatchOver::Left };
        let complaint = |heard: Heard| complaint(Member::new(1), true, &heard, 7);
        assert_eq!(complaint(told(7)), None);
        assert!(complaint(told(6)).unwrap().contains("m1 did not tell a client that asked"));
        assert_eq!(complaint(Heard { over: WatchOver::Broken, ..told(0) }), None);
        assert_eq!(complaint(Heard { created: false, ..told(0) }), None);
    }
}
