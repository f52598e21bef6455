//! An unrelated cluster on a spare machine, and the mistakes of operators who confuse it with the run's cluster.
//!
//! It has one member and the same token, like two clusters that keep the default. A member that holds a write must
//! ignore it, so the run's own checks need no excuse. At the end, it must still serve its own key under its own id.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use mettle_checker::history::{Request, Response};
use mettle_observe::model::{Flags, Role};
use mettle_scenarios::checks::{MUST_SERVE, SAME_CONTENTS};
use mettle_scenarios::kinds::shipped::{NEIGHBOUR_ADDS, NEIGHBOUR_FLAGS};
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::time::SECOND;
use mettle_world::host::{ClientNumber, peer_url};
use mettle_world::member::Member;
use mettle_world::stream::FaultId;
use mettle_world::trace::Kind;

use super::data_loss::DataTracker;
use crate::action::operator::machines::{Machines as _, Spares};
use crate::action::registry::{Scheduling, register};
use crate::client::{Client, Credentials};
use crate::context::RunContext;
use crate::context::ledger::Effect;
use crate::generator::build::{get, put};
use crate::target::DrillSettings;

/// The neighbour's machine. It is below those of the drills.
const MACHINE: Member = Member::new(30);
/// A reserved key, because a member that has joined the neighbour passes the workload's deletes on to it.
const KEY: &str = "!neighbor";
const CALL_NS: u64 = 3 * SECOND;

const BESIDE: Scheduling = Scheduling { prepare, ..Scheduling::CONCURRENT };

register!(NEIGHBOUR_ADDS => adds, BESIDE);
register!(NEIGHBOUR_FLAGS => copies_flags, BESIDE);

#[derive(Default)]
struct Neighbour(Mutex<State>);

#[derive(Default)]
struct State {
    running: Option<(Spares, Client)>,
    /// Its cluster id, once it has acknowledged the write of [`KEY`].
    cluster_id: Option<u64>,
    /// The members of the run whose peer URLs it may list.
    listed: BTreeSet<Member>,
}

impl Neighbour {
    fn of(run: &RunContext) -> Arc<Neighbour> {
        run.model().shared(Neighbour::default)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no holder panics")
    }
}

/// Starts the neighbour with the traffic, and writes its key.
fn prepare(run: &RunContext, planned: &PlannedFault) {
    let neighbour = Neighbour::of(run);
    if !run.capabilities().follows_recovery_tables || neighbour.state().running.is_some() {
        return;
    }
    super::prepare(run, planned);
    let settings = DrillSettings {
        founds_with_quorum: true,
        boot: 0,
        election: Duration::from_nanos(run.election_ns()),
        lease_checkpoint: Duration::from_mins(5),
        learners_max: run.spec.members,
        is_strict: false,
        is_arbiter: false,
        is_replica: false,
    };
    let mut machines = Spares::new(run, FaultId(planned.id), settings);
    machines.roles.insert(MACHINE, Role::Data);
    machines.set_flags(MACHINE, Flags { cluster: own_entry(), ..Flags::initial(MACHINE, 0) });
    machines.start(MACHINE);
    let number = ClientNumber::auxiliary(89);
    let mut client = Client::new(run.client_env(number), number, 0, run.recorder.clone());
    client.set_credentials(Credentials::User(None));
    client.add_channel(MACHINE);
    neighbour.state().running = Some((machines, client.beside()));
    tokio::spawn(async move {
        while neighbour.state().cluster_id.is_none() && neighbour.state().running.is_some() {
            client.pause(SECOND / 10).await;
            let put = Request::Put(put(KEY.into(), KEY.into()));
            let header =
                client.call_unrecorded(MACHINE, put, CALL_NS).await.ok().and_then(|it| it.header());
            neighbour.state().cluster_id = header.map(|it| it.cluster_id);
        }
    });
}

fn own_entry() -> Vec<(Member, String)> {
    vec![(MACHINE, peer_url(MACHINE))]
}

async fn adds(run: &RunContext, planned: &PlannedFault, group: &[Member]) {
    let (neighbour, mut added) = (Neighbour::of(run), Vec::new());
    let Some(client) = neighbour.state().running.as_ref().map(|it| it.1.beside()) else { return };
    let end_ns = planned.at_ns + planned.duration_ns;
    while neighbour.state().cluster_id.is_none() && run.now_ns() < end_ns {
        client.pause(SECOND / 10).await;
    }
    for &member in group {
        if !neighbour.state().listed.insert(member) {
            continue;
        }
        allow_for_mistakes(&DataTracker::of(run), member);
        let url = run.model().machine(member).flags.peer_url;
        if let Ok(response) = client.member_add(MACHINE, &url, true, CALL_NS).await {
            run.note(
                Kind::Fault,
                format_args!("the unrelated {MACHINE} lists {member} as a learner"),
            );
            run.ledger.effect(planned.id, Effect::Seen);
            added.extend(response.member.map(|it| (member, it.id)));
        }
    }
    run.sleep_until(end_ns).await;
    for (member, id) in added {
        if client.member_remove(MACHINE, id, CALL_NS).await.is_ok() {
            neighbour.state().listed.remove(&member);
        }
    }
}

async fn copies_flags(run: &RunContext, planned: &PlannedFault, group: &[Member]) {
    let id = FaultId(planned.id);
    let down: Vec<_> = group.iter().copied().filter(|it| run.cluster.take_down(*it, id)).collect();
    for &member in &down {
        run.model().update(member, |it| {
            let own = (member, it.flags.peer_url.clone());
            (it.flags.cluster, it.flags.existing) = ([own_entry(), vec![own]].concat(), true);
        });
    }
    run.sleep_until(planned.at_ns + planned.duration_ns).await;
    for member in down {
        run.ledger.effect(planned.id, Effect::Started { member, since_ns: run.now_ns() });
        run.cluster.release(member, id);
    }
}

/// Records what the mistakes so far may do to a member that holds no write: it may join the neighbour, or find no peer.
pub(super) fn allow_for_mistakes(data: &DataTracker, member: Member) {
    let (run, machine) = (&data.run, data.model().machine(member));
    let is_listed = Neighbour::of(run).state().listed.contains(&member);
    let is_misled = machine.flags.cluster.iter().any(|(it, _)| *it == MACHINE);
    let has_data = || match machine.role {
        Role::Arbiter => run.observer.log_end(member) > 0,
        // Markers are only a sample of the writes. A member applies none that is not in its WAL.
        _ if run.observer.revision_of(member) > Some(1)
            && run.budget.is_whole(member)
            && data.amnesia(member).is_none() =>
        {
            true
        }
        _ => !data.held_by(member).is_empty(),
    };
    if !is_listed && !is_misled || has_data() {
        return;
    }
    if is_listed {
        data.expose_unrelated(member);
    }
    data.markers.doubt(run);
    data.markers.displace(run, member);
}

/// Checks that the neighbour, if the run has one, is unchanged, and stops it.
pub(super) async fn check(run: &RunContext) {
    let neighbour = Neighbour::of(run);
    let Some((mut machines, client)) = neighbour.state().running.take() else { return };
    let cluster_id = neighbour.state().cluster_id;
    match client.call_unrecorded(MACHINE, Request::Range(get(KEY.into())), 10 * CALL_NS).await {
        Ok(found) => {
            let is_same = matches!(&found, Response::Range(it) if it.count == 1)
                && found.header().map(|it| it.cluster_id) == cluster_id;
            let reason = format!("the unrelated {MACHINE} has lost its key or its cluster id");
            run.verify(SAME_CONTENTS, [], is_same || cluster_id.is_none(), reason);
        }
        Err(status) => {
            let why = machines.reap(MACHINE).unwrap_or_else(|| status.message().to_owned());
            run.violate(MUST_SERVE, [], format!("the unrelated {MACHINE} does not serve: {why}"));
        }
    }
    machines.kill(MACHINE);
}
