//! Keeps an epoch going while a quorum of its members is unchanged.
//!
//! The targets of an action become *outsiders*. Clients and checks leave them out until they serve a marker that the
//! epoch's members have written since.

use std::time::Duration;

use mettle_checker::history::Blob;
use mettle_observe::model::Impairment;
use mettle_scenarios::time::MILLISECOND;
use mettle_world::host::ClientNumber;
use mettle_world::member::Member;
use mettle_world::trace::Kind;

use super::markers::{Ack, Markers, key};
use super::{Maintainer, epochs};
use crate::context::RunContext;

/// The longest that the operator delays a start to see whether the other members serve (ns).
const CONFIRM_NS: u64 = 150 * MILLISECOND;

/// Makes a member an outsider of the current epoch. `may_compete` means that it may have the epoch's cluster id.
pub(super) fn exclude(run: &RunContext, member: Member, may_compete: bool) {
    run.note(Kind::Fault, format_args!("{member} may have another history"));
    run.model().set_outside(member, true, run.now_ns());
    run.observer.separate(member, may_compete);
    run.block_clients(member, true);
    Markers::of(run).displace(run, member);
}

pub(super) fn admit(run: &RunContext, member: Member) {
    run.note(Kind::Fault, format_args!("{member} has the epoch's history"));
    run.model().set_outside(member, false, run.now_ns());
    run.observer.admit(member);
    run.block_clients(member, false);
}

/// Records that `group` may get another history. That ends the epoch, unless a quorum is unchanged.
pub(super) fn separate(run: &RunContext, group: &[Member], may_compete: bool) {
    let (model, markers) = (run.model(), Markers::of(run));
    markers.state().separated_ns = run.now_ns();
    let is_unchanged = |it: Member| {
        !group.contains(&it)
            && model.machine(it).is_enabled
            && !model.is_impaired(it, &[Impairment::Displaced], run.now_ns())
            && (markers.served_since(it, 0).is_some() || run.observer.committed_by(it) > 0)
    };
    if model.epoch().is_some()
        && run.capabilities().rejects_other_histories
        && is_quorum(run, is_unchanged)
    {
        for member in group {
            exclude(run, *member, may_compete);
        }
    } else {
        epochs::end(run);
    }
}

/// Returns whether the epoch's members that satisfy a condition are a quorum, whether or not a change has committed.
pub(super) fn is_quorum(run: &RunContext, counts: impl Fn(Member) -> bool) -> bool {
    let model = run.model();
    [model.voters(), model.listed_voters()].iter().all(|voters| {
        2 * voters.iter().filter(|it| !model.is_outside(**it) && counts(**it)).count()
            > voters.len()
    })
}

/// Returns whether an outsider is in service.
pub(super) fn exist(run: &RunContext) -> bool {
    run.model().outsiders().iter().any(|it| run.model().machine(*it).is_enabled)
}

/// Returns the latest marker, acknowledged before `until_ns`, that no other history can have.
pub(super) fn proof(markers: &Markers, until_ns: u64) -> Option<Ack> {
    let since_ns = markers.state().separated_ns;
    let is_proof = |it: &Ack| it.is_inside && since_ns < it.call_ns && it.return_ns < until_ns;
    markers.acks().into_iter().rfind(is_proof)
}

/// Decides from the markers in an outsider's response whether it has the epoch's history.
pub(super) fn classify(run: &RunContext, markers: &Markers, ack: &Ack, listed: &[Blob]) {
    match proof(markers, ack.call_ns) {
        Some(proof) if listed.contains(&key(proof.number)) => admit(run, ack.member),
        Some(_) => {
            run.model().update_outsider(ack.member, |it| it.diverged_ns = Some(ack.return_ns));
        }
        None => {}
    }
}

/// Waits for `delay_ns`, and ends the epoch unless a quorum of its members has served meanwhile. An old copy has
/// forgotten votes and entries, so it could elect a member that has not.
pub(super) async fn confirm_quorum(run: &RunContext, delay_ns: u64) {
    let (model, markers, since_ns) = (run.model(), Markers::of(run), run.now_ns());
    let inside = || model.members().into_iter().filter(|it| !model.is_outside(*it));
    for member in inside().filter(|_| model.epoch().is_some()) {
        let (run, markers, client) =
            (run.clone(), markers.clone(), run.client_beside(ClientNumber::OPERATOR));
        tokio::spawn(async move { markers.write(&run, &client, member).await });
    }
    run.sleep_until(since_ns + delay_ns).await;
    let has_served = |it: Member| markers.served_since(it, since_ns).is_some();
    while model.epoch().is_some()
        && !inside().all(has_served)
        && run.now_ns() < since_ns + CONFIRM_NS
    {
        run.sleep(Duration::from_millis(10)).await;
    }
    if !is_quorum(run, has_served) {
        epochs::end(run);
    } else if markers.has_doubts() {
        // These may still have the copy's smaller member list.
        let silent: Vec<_> = inside().filter(|it| !has_served(*it)).collect();
        separate(run, &silent, true);
    }
}

impl Maintainer {
    /// Makes `cluster` the operator's member list. While the epoch's members serve on, that waits until the operator
    /// adds a member.
    pub(super) fn move_to(&self, cluster: &[(Member, String)], has_quorum: bool) {
        let is_apart = cluster.iter().any(|it| self.model().is_outside(it.0));
        if is_apart && has_quorum {
            self.markers.state().successor = Some(cluster.to_vec());
            return;
        }
        if is_apart {
            epochs::end(&self.run);
        }
        self.declare(cluster);
    }
}
