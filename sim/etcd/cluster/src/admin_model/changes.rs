//! Decides which membership changes must be accepted, and which refused, by the member list just before them.
//!
//! # Source
//! etcd's `mayAddMember`, `mayRemoveMember` and `ValidateConfigurationChange`.

use mettle_api::etcdserverpb::Member as Listed;
use mettle_observe::model::{Impairment, Model};
use mettle_scenarios::checks;
use mettle_world::host::Host;
use mettle_world::member::Member;

use super::{Attempt, Calls, Case, Done, Ending, Request};

fn quorum(voters: usize) -> usize {
    voters / 2 + 1
}

fn voters(members: &[Listed]) -> impl Iterator<Item = &Listed> {
    members.iter().filter(|it| !it.is_learner)
}

/// A member gets its name when it first runs.
fn started(members: &[Listed]) -> impl Iterator<Item = &Listed> {
    voters(members).filter(|it| !it.name.is_empty())
}

fn describe(request: &Request) -> String {
    match request {
        Request::Add { url, is_learner: true } => format!("MemberAdd of a learner at {url}"),
        Request::Add { url, .. } => format!("MemberAdd of a voter at {url}"),
        Request::Promote(id) => format!("MemberPromote of {id:016x}"),
        Request::Remove(id) => format!("MemberRemove of {id:016x}"),
        Request::Update(id, _) => format!("MemberUpdate of {id:016x}"),
        Request::List | Request::Raise(_) | Request::Disarm(_) | Request::ListAlarms => {
            unreachable!("it is no change")
        }
    }
}

/// Checks each accepted change that no other can have overlapped.
pub(super) fn check_accepted(calls: &Calls) -> Vec<Case> {
    let mut cases = Vec::new();
    for change in calls.done() {
        let Some(list) = calls
            .lists()
            .rfind(|it| it.at == change.at && it.precedes(&change))
            .filter(|_| is_change(&change))
        else {
            continue;
        };
        if calls.changes(list.call_ns..=change.return_ns) > 1 {
            continue;
        }
        let accepted = |why: &str| {
            format!("{} accepted {}, although {why}", change.at, describe(change.request))
        };
        let failure = invalidity(change.request, &list.reply.members).map(accepted);
        cases.push(Case {
            check: checks::CHANGE_INVALID,
            member: Some(change.at),
            at_ns: change.return_ns,
            failure,
        });
        if let Request::Add { is_learner: false, .. } = change.request {
            let (count, ready) =
                (voters(&change.reply.members).count(), started(&change.reply.members).count());
            let failure = (count > 2 && ready < quorum(count))
                .then(|| accepted(&format!("only {ready} of the {count} voters have started")));
            cases.push(Case {
                check: checks::STARTED_QUORUM,
                member: Some(change.at),
                at_ns: change.return_ns,
                failure,
            });
        }
    }
    cases
}

/// Checks that each learner that was promoted has run since it was added. One that has not has no log.
pub(super) fn check_promotions(calls: &Calls, model: &Model) -> Vec<Case> {
    let check = |promotion: Done<'_>| {
        let &Request::Promote(id) = promotion.request else { return None };
        let url = promotion.listed(id)?.peer_urls.join(",");
        let is_addition = |call: &&Attempt| {
            call.call_ns <= promotion.return_ns
                && !matches!(call.ending, Ending::Refused)
                && matches!(&call.request, Request::Add { url: added, .. } if *added == url)
        };
        // A repeated request may follow the one that added it.
        let added_ns = calls.0.iter().find(is_addition)?.call_ns;
        let has_run = |machine: Member| {
            !model.periods(Impairment::Stopped).iter().any(|(stopped, time)| {
                *stopped == machine && time.start <= added_ns && promotion.return_ns <= time.end
            })
        };
        let hosts = |machine: &Member| url.contains(&format!("//{}:", Host::Member(*machine).ip()));
        let failure =
            (!model.machines(|_| true).into_iter().filter(hosts).any(has_run)).then(|| {
                format!("{} promoted the learner {id:016x}, which has never started", promotion.at)
            });
        Some(Case {
            check: checks::PROMOTION_READY,
            member: Some(promotion.at),
            at_ns: promotion.call_ns,
            failure,
        })
    };
    calls.done().filter_map(check).collect()
}

fn is_change(call: &Done<'_>) -> bool {
    matches!(
        call.request,
        Request::Add { .. } | Request::Promote(_) | Request::Remove(_) | Request::Update(..)
    )
}

/// Returns why a change makes no sense for these members.
fn invalidity(request: &Request, members: &[Listed]) -> Option<&'static str> {
    let find = |id: &u64| members.iter().find(|it| it.id == *id);
    match request {
        Request::Add { url, .. } if members.iter().any(|it| it.peer_urls.contains(url)) => {
            Some("a member has that URL")
        }
        Request::Promote(id) | Request::Remove(id) | Request::Update(id, _)
            if find(id).is_none() =>
        {
            Some("there is no such member")
        }
        Request::Promote(id) if find(id).is_some_and(|it| !it.is_learner) => Some("it is a voter"),
        _ => None,
    }
}

/// Returns why `error` is a wrong reason to refuse a change. `connected` is the number of voters, with the receiver,
/// that it has certainly been connected to for long enough.
#[cfg_attr(not(madsim), allow(dead_code, reason = "real processes keep their members"))]
pub(super) fn wrong_refusal(
    request: &Request,
    error: &str,
    members: &[Listed],
    connected: usize,
) -> Option<String> {
    let (count, is_valid) = (voters(members).count(), invalidity(request, members).is_none());
    let has = |part| error.contains(part) && is_valid;
    let reachable = || format!("{connected} of the {count} voters were connected");
    let ready = |except| started(members).filter(|it| it.id != except).count();
    let why = match request {
        Request::Add { .. }
            if has("unhealthy") && (count == 1 || connected >= quorum(count + 1)) =>
        {
            reachable()
        }
        Request::Remove(_) if has("unhealthy") && connected > quorum(count - 1) => reachable(),
        Request::Add { is_learner, .. }
            if has("not enough started") && (*is_learner || ready(0) >= quorum(count + 1)) =>
        {
            "enough voters had started".to_owned()
        }
        Request::Remove(id) if has("not enough started") && ready(*id) >= quorum(count) => {
            "enough voters had started".to_owned()
        }
        Request::Add { .. } if has("too many learner") && count == members.len() => {
            "there was no learner".to_owned()
        }
        Request::Add { .. } if has("URLs already exist") => "no member had that URL".to_owned(),
        Request::Promote(_) | Request::Remove(_) | Request::Update(..)
            if has("member not found") =>
        {
            "it had just listed that member".to_owned()
        }
        _ => return None,
    };
    Some(format!("refused {} with \"{error}\", although {why}", describe(request)))
}

/// A refused change, and the members that its receiver had just listed.
#[cfg(madsim)]
pub(crate) struct Refusal {
    request: Request,
    members: Vec<Listed>,
}

#[cfg(madsim)]
impl Refusal {
    /// Finds the change that was sent to `at` right after a linearizable `MemberList`, unless another change may have
    /// overlapped it. `time` is from its call until now.
    pub(crate) fn find(model: &Model, at: Member, time: std::ops::Range<u64>) -> Option<Refusal> {
        let history = super::AdminHistory::of(model);
        let calls = history.calls();
        let refused = calls.0.iter().rfind(|it| {
            (it.at, it.call_ns) == (at, time.start) && matches!(it.ending, Ending::Refused)
        })?;
        let list = calls.lists().rfind(|it| {
            it.at == at && it.return_ns == time.start && Some(it.epoch) == model.epoch()
        })?;
        (calls.changes(list.call_ns..=time.end) == 0).then(|| Refusal {
            request: refused.request.clone(),
            members: list.reply.members.clone(),
        })
    }

    /// Returns why `error` is wrong, given the voters that the receiver has long been connected to. If the run
    /// `is_young`, they may not have published themselves yet.
    pub(crate) fn why_wrong(
        &self,
        error: &str,
        is_young: bool,
        is_connected: impl Fn(&Listed) -> bool,
    ) -> Option<String> {
        let connected = voters(&self.members).filter(|it| is_connected(it)).count();
        // An initial member has its name before it has started. Client URLs show that it has, but an arbiter has none.
        let mut members = self.members.clone();
        for member in members
            .iter_mut()
            .filter(|member| member.client_urls.is_empty() && (is_young || !is_connected(member)))
        {
            member.name.clear();
        }
        wrong_refusal(&self.request, error, &members, connected)
    }
}
