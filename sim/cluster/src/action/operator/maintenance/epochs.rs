//! Ends, begins and opens [epochs](mettle_observe::model).

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use futures_util::future::join_all;
use mettle_checker::epochs::DURABLE;
use mettle_checker::history::{RangeRequest, Request};
use mettle_observe::model::{Impairment, Listed, Role};
use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;
use mettle_world::trace::Kind;

use super::POLL;
use super::markers::{Markers, key, read};
use super::members::{list_at, set_list};
use crate::client::Client;
use crate::client::snapshot::all_keys;
use crate::context::RunContext;

/// An earlier epoch, and a revision of it that the current epoch must have.
#[derive(Default)]
struct Inherited(Mutex<Option<(usize, i64)>>);

/// Ends the epoch, because members may now have different histories.
pub(super) fn end(run: &RunContext) {
    let Some(index) = run.model().epoch() else { return };
    run.note(Kind::Fault, format_args!("epoch {} ends", index + 1));
    run.observer.end_epoch();
    run.model().keep_access(run.recorder.access(std::mem::take));
    run.model().update_epoch(|it| it.ended_ns = Some(run.environment.now_ns()));
}

/// Begins an epoch of the listed members.
pub(super) fn begin(run: &RunContext, inherited: Option<(usize, i64)>) {
    let (model, now_ns) = (run.model(), run.environment.now_ns());
    model.begin_epoch(now_ns);
    model.set_voters(now_ns, model.listed_voters());
    run.note(Kind::Fault, format_args!("epoch {} begins", model.epochs().len()));
    run.observer.begin_epoch(&run.cluster.running());
    *model.shared(Inherited::default).0.lock().expect("no holder panics") = inherited;
}

/// Begins an epoch as soon as all machines in service share one history again, and opens each epoch that has begun.
pub(super) async fn advance(run: RunContext, client: Client, markers: Arc<Markers>) {
    let model = run.model();
    for turn in (0..).take_while(|_| !markers.is_stopped()) {
        run.sleep(POLL).await;
        let Some(at) = model.serving().into_iter().cycle().nth(turn) else { continue };
        let from_ns = run.environment.now_ns();
        let is_idle =
            || !model.is_any_impaired(&[Impairment::Maintained], from_ns) && !markers.is_stopped();
        if super::turns(&run).try_read().is_ok()
            && let Some(maintainer) = &*super::maintainer(&run)
        {
            maintainer.check_displaced();
        }
        // A fault can hold back a change that has timed out.
        let is_settled = || {
            let since_ns = from_ns.saturating_sub(2 * run.election_ns());
            markers.state().changing.is_empty()
                || !model.is_any_impaired(&[Impairment::Targeted], since_ns)
        };
        let has_epoch = model.epoch().is_some();
        if has_epoch {
            open(&run, &client, &markers, at).await;
        }
        if is_idle() && (!has_epoch || markers.has_doubts() && is_settled()) {
            if let Some((listed, outsiders)) = survey(&run, &client, &markers, at).await
                && outsiders.is_empty()
                && is_idle()
            {
                set_list(&run, &listed);
                if !has_epoch {
                    begin(&run, None);
                }
                if is_settled() {
                    markers.make_whole(&run);
                }
            } else {
                run.sleep(5 * POLL).await;
            }
        }
    }
}

/// Returns the member list of `at`, and the machines in service that do not serve a marker that `at` has just written.
pub(super) async fn survey(
    run: &RunContext,
    client: &Client,
    markers: &Markers,
    at: Member,
) -> Option<(BTreeMap<Member, Listed>, Vec<Member>)> {
    let marker = key(markers.write(run, client, at).await?.number);
    let listed = list_at(run, client, at).await?;
    let outsider = async |member: Member| {
        let agrees = if run.model().machine(member).role == Role::Arbiter {
            list_at(run, client, member).await.is_some_and(|it| it.keys().eq(listed.keys()))
        } else {
            read(client, member).await.is_some_and(|keys| keys.contains(&marker))
        };
        (!agrees || !listed.contains_key(&member)).then_some(member)
    };
    let outsiders =
        join_all(run.model().machines(|it| it.is_enabled).into_iter().map(outsider)).await;
    Some((listed, outsiders.into_iter().flatten().collect()))
}

/// Tries to read the store of an epoch that has not opened, so that its history can be checked from there.
pub(super) async fn open(
    run: &RunContext,
    client: &Client,
    markers: &Markers,
    at: Member,
) -> Option<()> {
    let (model, index) = (run.model(), run.model().epoch());
    let is_due = || (model.epoch() == index && model.open_epoch().is_none()).then_some(());
    let read_all = async |revision| {
        let all = Request::Range(RangeRequest { revision, ..all_keys() });
        (run.recorder.next_id(), client.beside().call(at, all, 3 * SECOND).await)
    };
    is_due()?;
    // A store at revision 1 would imply that there are no leases either.
    markers.write(run, client, at).await?;
    let (mut inherited, from) =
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
                format!("{at} lacks revision {revision}, which its new epoch must begin with"),
            ),
            Some(_) => return None,
        }
    }
    let (id, called) = read_all(0).await;
    let revision = called.response()?.header()?.revision;
    is_due()?;
    run.recorder.open_epoch(revision);
    model.update_epoch(|it| {
        (it.opened_ns, it.store, it.inherited) =
            (Some(client.now_ns()), Some((id, revision)), inherited);
    });
    Some(())
}
