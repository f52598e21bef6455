//! Checks that a linearizable `MemberList` shows every acknowledged change, and differs from an earlier one only by
//! changes that were requested.

use mettle_api::etcdserverpb::Member as Listed;
use mettle_scenarios::checks;

use super::{Calls, Case, Done, Request};

/// `promotes_learners` means that the server makes a voter of a learner by itself.
pub(super) fn check(calls: &Calls, promotes_learners: bool) -> Vec<Case> {
    let changes: Vec<_> = calls.done().filter(|it| subject(it).is_some()).collect();
    let lists: Vec<_> = calls.lists().collect();
    let mut cases = Vec::new();
    for (place, list) in lists.iter().enumerate() {
        let mut add = |check, failure| {
            cases.push(Case { check, member: Some(list.at), at_ns: list.return_ns, failure });
        };
        for change in changes.iter().filter(|it| it.precedes(list)) {
            add(checks::CHANGE_LISTED, omission(calls, change, list));
        }
        if let Some(earlier) = lists[..place].iter().rfind(|it| it.precedes(list)) {
            add(checks::MEMBER_RESPONSES, invention(calls, earlier, list, promotes_learners));
        }
    }
    cases
}

/// Returns the id of the member that a call has changed.
fn subject(call: &Done<'_>) -> Option<u64> {
    match call.request {
        Request::Add { .. } => Some(call.reply.added),
        Request::Promote(id) | Request::Remove(id) | Request::Update(id, _) => Some(*id),
        _ => None,
    }
}

fn omission(calls: &Calls, change: &Done<'_>, list: &Done<'_>) -> Option<String> {
    let id = subject(change)?;
    let since = || calls.possible(change.call_ns..=list.return_ns);
    let is_replaced = |it: &Listed| since().any(|request| is_update_to(request, it));
    let (what, defect) = match (change.request, list.listed(id)) {
        (Request::Remove(_), Some(_)) => {
            (format!("the removal of {id:016x}"), "still has that member")
        }
        (Request::Add { .. }, None) if !since().any(|it| *it == Request::Remove(id)) => {
            (format!("the addition of {id:016x}"), "omits that member")
        }
        (Request::Promote(_), Some(it)) if it.is_learner => {
            (format!("the promotion of {id:016x}"), "shows no such voter")
        }
        (Request::Update(_, url), Some(it)) if !is_replaced(it) => {
            (format!("{id:016x}'s new peer URL {url}"), "does not show that URL")
        }
        _ => return None,
    };
    Some(format!(
        "{} acknowledged {what}, but a later linearizable MemberList on {} {defect}",
        change.at, list.at
    ))
}

fn is_update_to(request: &Request, member: &Listed) -> bool {
    matches!(request, Request::Update(id, url) if *id == member.id && member.peer_urls.join(",") == *url)
}

fn invention(
    calls: &Calls,
    earlier: &Done<'_>,
    list: &Done<'_>,
    promotes_learners: bool,
) -> Option<String> {
    let was_requested = |is_it: &dyn Fn(&Request) -> bool| {
        calls.possible(earlier.call_ns..=list.return_ns).any(is_it)
    };
    let mut ids = earlier.reply.members.iter().chain(&list.reply.members).map(|it| it.id);
    ids.find_map(|id| {
        let change = match (earlier.listed(id), list.listed(id)) {
            (Some(_), None) if !was_requested(&|it| *it == Request::Remove(id)) => "is gone",
            (None, Some(_)) if !was_requested(&|it| matches!(it, Request::Add { .. })) => "is new",
            (Some(old), Some(new)) if new.is_learner && !old.is_learner => "has lost its vote",
            (Some(old), Some(new))
                if old.is_learner
                    && !new.is_learner
                    && !promotes_learners
                    && !was_requested(&|it| *it == Request::Promote(id)) =>
            {
                "has become a voter"
            }
            (Some(old), Some(new)) if old.peer_urls != new.peer_urls && !was_requested(&|it| is_update_to(it, new)) => {
                "has another peer URL"
            }
            _ => return None,
        };
        Some(format!(
            "in a linearizable MemberList on {}, {id:016x} {change} since one on {}, although no call can have done that",
            list.at, earlier.at
        ))
    })
}
