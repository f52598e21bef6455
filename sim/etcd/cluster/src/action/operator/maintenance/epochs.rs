//! Ends, begins and opens [epochs](mettle_observe::model).

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use futures_util::future::join_all;
use mettle_checker::epochs::DURABLE;
use mettle_checker::history::{RangeRequest, Request};
use mettle_observe::model::{Impairment, Listed, Role};
use mettle_scenarios::checks;
use mettle_scenarios::time::{MILLISECOND, SECOND};
use mettle_world::member::Member;
use mettle_world::trace::Kind;

use super::markers::{Markers, READ_NS, inspector_for, key, read};
use super::members::{list_at, set_list};
use super::{POLL, outsiders};
use crate::client::Client;
use crate::client::snapshot::all_keys;
use crate::context::RunContext;

/// An earlier epoch and a revision of it that the current epoch must have, and the highest revision that clients saw.
#[derive(Default)]
struct Inherited(Mutex<(Option<(usize, i64)>, i64)>);

/// More revisions than any run writes, so a larger step is a skip.
const WRITES_MAX: i64 = 1 << 20;

/// Ends the epoch, because members may now have different histories.
pub(super) fn end(run: &RunContext) {
    let markers = Markers::of(run);
    markers.state().separated_ns = run.now_ns();
    let Some(index) = run.model().epoch() else { return };
    markers.state().successor = None;
    for member in run.model().outsiders() {
        run.block_clients(member, false);
    }
    run.model().set_contested(false, run.now_ns());
    run.note(Kind::Fault, format_args!("epoch {} ends", index + 1));
    run.observer.end_epoch();
    run.model().keep_access(run.recorder.access(std::mem::take));
    run.model().update_epoch(|it| it.ended_ns = Some(run.environment.now_ns()));
}

/// Begins an epoch of the listed members, except for those `outside`.
pub(super) fn begin(run: &RunContext, inherited: Option<(usize, i64)>, outside: &[Member]) {
    let (model, now_ns) = (run.model(), run.environment.now_ns());
    model.begin_epoch(now_ns);
    model.set_voters(now_ns, model.listed_voters());
    run.note(Kind::Fault, format_args!("epoch {} begins", model.epochs().len()));
    for member in outside {
        outsiders::exclude(run, *member, true);
    }
    model.set_contested(!outside.is_empty(), now_ns);
    run.observer.begin_epoch(&run.cluster.running());
    *model.shared(Inherited::default).0.lock().expect("no holder panics") =
        (inherited, run.recorder.revision());
}

pub(super) fn is_contested(run: &RunContext) -> bool {
    run.model().is_any_impaired(&[Impairment::Contested], run.now_ns())
}

/// Begins and opens each epoch as soon as it can, and notices when the cluster is whole again.
pub(super) async fn advance(run: RunContext, client: Client, markers: Arc<Markers>) {
    let model = run.model();
    for turn in (0..).take_while(|_| !markers.is_stopped()) {
        run.sleep(POLL).await;
        if super::turns(&run).try_read().is_ok()
            && let Some(maintainer) = &*super::maintainer(&run)
        {
            maintainer.check_displaced();
        }
        let active = latest_to_serve(&run, &markers);
        if is_contested(&run)
            && active.is_some_and(|it| model.is_outside(it))
            && !markers.is_stopped()
        {
            end(&run);
        }
        if let Some(at) = active.filter(|_| model.epoch().is_none()) {
            begin_at(&run, &client, &markers, at).await;
        }
        let next = || model.serving().into_iter().cycle().nth(turn);
        let Some(at) = next().filter(|_| model.epoch().is_some()) else { continue };
        let serves = active.filter(|it| !model.is_outside(*it));
        open(&run, &client, &markers, serves.unwrap_or(at)).await;
        let from_ns = run.now_ns();
        let is_due = || {
            let since_ns = from_ns.saturating_sub(2 * run.election_ns());
            // A fault can hold back a change that has timed out.
            let is_settled = markers.state().changing.is_empty()
                || !model.is_any_impaired(&[Impairment::Targeted], since_ns);
            is_settled
                && !model.is_any_impaired(&[Impairment::Maintained], from_ns)
                && !markers.is_stopped()
                && !outsiders::exist(&run)
        };
        if (markers.has_doubts() || is_contested(&run)) && is_due() {
            match survey(&run, &client, &markers, at, READ_NS).await {
                Some((listed, silent)) if silent.is_empty() && is_due() => {
                    set_list(&run, &listed);
                    markers.make_whole(&run);
                }
                _ => run.sleep(5 * POLL).await,
            }
        }
    }
}

/// Returns the machine that last acknowledged a marker. One that the operator lists counts until it has been silent for
/// longer than an election takes.
fn latest_to_serve(run: &RunContext, markers: &Markers) -> Option<Member> {
    let since_ns = run.now_ns().saturating_sub(2 * run.election_ns() + SECOND);
    let (serving, state) = (run.model().serving(), markers.state());
    let recent = || state.acks.iter().rev().take_while(|it| it.return_ns > since_ns);
    let is_listed = recent().any(|it| serving.contains(&it.member));
    let mut current = recent().filter(|it| it.call_ns > state.separated_ns).map(|it| it.member);
    current.find(|it| serving.contains(it) || !is_listed && run.model().machine(*it).is_enabled)
}

/// Begins an epoch with the history of `at`, if a quorum of its voters serves that.
async fn begin_at(run: &RunContext, client: &Client, markers: &Markers, at: Member) -> Option<()> {
    let (model, from_ns) = (run.model(), run.now_ns());
    let allows_outsiders = run.capabilities().rejects_other_histories;
    let has = |member, what| model.is_impaired(member, &[what], from_ns);
    let is_due = || {
        // The operator's member list must not be replaced while an action changes it.
        let is_busy = |it| {
            has(it, Impairment::Maintained)
                && (!allows_outsiders
                    || has(it, Impairment::ChangingMembership)
                    || has(it, Impairment::Moving))
        };
        let is_current = markers.state().separated_ns < from_ns;
        is_current
            && model.epoch().is_none()
            && !markers.is_stopped()
            && !Member::all(run.spec.members).any(is_busy)
    };
    is_due().then_some(())?;
    let short_ns = 200 * MILLISECOND + 8 * run.spec.network.longest_latency().base_ns;
    let limit_ns = if allows_outsiders { short_ns } else { READ_NS };
    let (listed, mut outside) = survey(run, client, markers, at, limit_ns).await?;
    let agrees = |it: &Member| model.machine(*it).is_enabled && !outside.contains(it);
    let voters: Vec<_> = listed.iter().filter(|it| !it.1.is_learner).map(|it| *it.0).collect();
    let has_quorum = 2 * voters.iter().filter(|it| agrees(it)).count() > voters.len();
    if !(is_due() && (outside.is_empty() || allows_outsiders && has_quorum)) {
        run.sleep(5 * POLL).await;
        return None;
    }
    // The current action may be about to start these.
    let stopped = model.machines(|it| !it.is_enabled).into_iter();
    outside.extend(stopped.filter(|it| has(*it, Impairment::Maintained)));
    outside.sort_unstable();
    outside.dedup();
    set_list(run, &listed);
    begin(run, None, &outside);
    Some(())
}

/// Returns the member list of `at`, and the machines in service that do not serve a marker that `at` has just written
/// within `limit_ns`.
pub(super) async fn survey(
    run: &RunContext,
    client: &Client,
    markers: &Markers,
    at: Member,
    limit_ns: u64,
) -> Option<(BTreeMap<Member, Listed>, Vec<Member>)> {
    let marker = key(markers.write(run, client, at).await?.number);
    let listed = list_at(run, client, at).await?;
    let agreeing = async |member: Member| {
        let agrees = if run.model().machine(member).role == Role::Arbiter {
            let own = client.within(limit_ns, list_at(run, client, member)).await.flatten();
            own.is_some_and(|it| it.keys().eq(listed.keys()))
        } else {
            let inspector = inspector_for(run, member);
            let keys = read(inspector.as_ref().unwrap_or(client), member, limit_ns).await;
            keys.is_some_and(|keys| keys.contains(&marker))
        };
        (agrees && listed.contains_key(&member)).then_some(member)
    };
    let in_service = || run.model().machines(|it| it.is_enabled).into_iter();
    let agreeing = join_all(in_service().map(agreeing)).await;
    let others = in_service().filter(|it| !agreeing.contains(&Some(*it))).collect();
    Some((listed, others))
}

/// Tries to read the store of an epoch that has not opened, so that its history can be checked from there.
pub(super) async fn open(
    run: &RunContext,
    client: &Client,
    markers: &Markers,
    at: Member,
) -> Option<()> {
    let (model, index) = (run.model(), run.model().epoch());
    let is_due = || {
        (model.epoch() == index && model.open_epoch().is_none() && !model.is_outside(at))
            .then_some(())
    };
    let read_all = async |revision| {
        let all = Request::Range(RangeRequest { revision, ..all_keys() });
        (run.recorder.next_id(), client.beside().call(at, all, 3 * SECOND).await)
    };
    is_due()?;
    // A store at revision 1 would imply that there are no leases either.
    markers.write(run, client, at).await?;
    if !run.capabilities().forces_once {
        // From now on every write must survive, and the operator may not have seen the member serve yet.
        model.update(at, |it| it.flags.force = false);
    }
    let (mut inherited, (from, seen)) =
        (None, *model.shared(Inherited::default).0.lock().expect("no holder panics"));
    if let Some((parent, revision)) = from {
        let (id, called) = read_all(revision).await;
        is_due()?;
        match called.error() {
            None => inherited = Some((id, parent)),
            Some(error) if error.ends_with("compacted") => model.not_checked(format!(
                "the inherited revision {revision} was compacted before it could be compared"
            )),
            Some(error) if error.ends_with("future revision") => run.violate(
                DURABLE,
                [at],
                format!("{at} lacks revision {revision}, which its new epoch must begin with"),
            ),
            Some(_) => return None,
        }
    }
    let (id, called) = read_all(0).await;
    let revision = called.response()?.header()?.revision;
    is_due()?;
    if let Some((_, last)) = from.filter(|it| it.1 < seen && run.capabilities().takes_plan_settings)
    {
        let reason = format!(
            "{at} has continued from revision {last} to {revision} in a new epoch, although clients had seen revisions \
             up to {seen} before"
        );
        run.verify(checks::NEW_REVISIONS, [at], revision - last >= WRITES_MAX, reason);
    }
    run.recorder.open_epoch(from.map_or(0, |(_, inherited)| inherited), revision);
    model.update_epoch(|it| {
        (it.opened_ns, it.store, it.inherited) =
            (Some(client.now_ns()), Some((id, revision)), inherited);
    });
    Some(())
}
