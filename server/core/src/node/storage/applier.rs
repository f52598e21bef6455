//! The applier task: applies committed entries to the store and notifies the watchers.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};

use crate::apply::{Answer, Batch, Callers, Outcome};
use crate::command::Applied;
use crate::consensus::types::{Entry, Index, MessageBody, NodeId, Term};
use crate::mvcc::{AppliedMark, Cluster, Store, StoreError};
use crate::node::event::{Defragmented, Event, ReceivedSnapshot};
use crate::node::handle::Shared;
use crate::node::lease::lessor::LessorMessage;
use crate::node::membership::members_file::MembersFile;
use crate::node::storage::store_scheduler::{StoreScheduler, flush};
use crate::node::{
    Fatal, Tasks, integrity::record_repair, membership::initial_members, storage::defragment,
    storage::snapshot,
};
use crate::peer::{Peers, RecordCopies, RecordName, Snapshot};
use crate::platform::{BoxFuture, Clock, Timer, blocking, briefly};
use crate::probe;

/// Idle timeout for an incoming snapshot. It is long enough for the sender to retry on other connections.
const SNAPSHOT_IDLE_TIMEOUT: Duration = Duration::from_secs(20);

/// A request from the event loop to the applier. Jobs run in order, except for [`Job::Flush`] and [`Job::Shrink`].
pub enum Job {
    /// Apply these committed entries.
    Apply(Vec<Entry>),
    /// Flush the store to disk in the background.
    Flush,
    /// Read a snapshot and send it to a follower.
    Export(Export),
    /// Defragment by rewriting the store into a new file.
    Defragment(Defragmented),
    /// Defragment the state file in place, in the background.
    Shrink(Defragmented),
    /// Stream a snapshot to a member that has lost its store.
    Lend(oneshot::Sender<mpsc::Receiver<Bytes>>),
    /// Read records for a member whose own copies are corrupt.
    LendRecords(Vec<RecordName>, oneshot::Sender<RecordCopies>),
    /// Write an incoming snapshot to a temporary state file.
    Write {
        /// The snapshot.
        snapshot: Snapshot,
        /// Resolves when the event loop cancels the transfer.
        given_up: oneshot::Receiver<()>,
    },
    /// Replace the store with a fully received snapshot.
    Install(Box<ReceivedSnapshot>),
    /// Close a store that is no longer needed.
    Close(Box<Store>),
    /// Flush the store and exit.
    Stop,
}

/// A request to send a snapshot to a follower.
pub struct Export {
    /// The receiving follower.
    pub to: NodeId,
    /// The leader's current term.
    pub term: Term,
    /// The peer transport.
    pub peers: Peers,
}

/// Runs jobs until [`Job::Stop`] arrives or the event loop exits.
///
/// # Errors
/// When storage fails.
pub fn run(
    shared: Arc<Shared>,
    jobs: mpsc::UnboundedReceiver<Job>,
    tasks: Tasks,
) -> BoxFuture<'static, Result<(), Fatal>> {
    Box::pin(run_jobs(shared, jobs, tasks))
}

async fn run_jobs(
    shared: Arc<Shared>,
    mut jobs: mpsc::UnboundedReceiver<Job>,
    tasks: Tasks,
) -> Result<(), Fatal> {
    let shared = &shared;
    let mut storing = StoreScheduler::new(shared);
    write_members_file(shared).await;
    let mut logged = Arc::<Cluster>::default();
    loop {
        log_alarms(&mut logged, shared.store().cluster());
        let job = tokio::select! {
            biased;
            stored = storing.next() => {
                stored?;
                continue;
            }
            job = jobs.recv() => job,
        };
        let Some(job) = job else { return Ok(()) };
        if let Job::Defragment(_) | Job::Install(_) | Job::Stop = job {
            // These jobs replace or close the state file, so background writes must finish first.
            storing.finish().await?;
        }
        match job {
            Job::Apply(entries) => {
                apply_entries(shared, entries).await?;
                storing.applied();
            }
            Job::Flush => storing.flush(),
            Job::Export(wanted) => export(shared, wanted, &tasks),
            Job::Defragment(reply) => {
                let is_done = defragment::rewrite(shared).await?;
                let _ = shared.inbox.send(Event::Defragmented).await;
                let _ = reply.send(Ok(is_done));
            }
            Job::Shrink(reply) => storing.shrink(reply),
            Job::Lend(reply) => lend(shared, reply, &tasks),
            Job::LendRecords(names, reply) => {
                tasks.spawn("record sender", record_repair::lend(Arc::clone(shared), names, reply));
            }
            Job::Write { snapshot, given_up } => write(shared, snapshot, given_up, &tasks),
            Job::Install(written) => install(shared, *written).await?,
            Job::Close(store) => blocking(&shared.platform.disk, move || drop(store)).await,
            Job::Stop => {
                let state = shared.store();
                blocking(&shared.platform.disk, move || state.consolidate()).await?;
                flush(shared).await?;
                let _ = shared.inbox.send(Event::Stopped).await;
                return Ok(());
            }
        }
    }
}

/// Logs how the alarms differ from those in `logged`, and updates it. Comparing states also covers the alarms that
/// come from the state file or a snapshot.
///
/// # Source
/// etcd 3.5 `etcdserver/apply.go`, `applierV3backend.Alarm`.
fn log_alarms(logged: &mut Arc<Cluster>, current: Arc<Cluster>) {
    for (alarm, before, after) in [
        ("NOSPACE", &logged.alarms, &current.alarms),
        ("CORRUPT", &logged.corrupt, &current.corrupt),
    ] {
        for member in after.difference(before) {
            tracing::warn!(alarm, from = format_args!("{member:x}"), "alarm raised");
        }
        for member in before.difference(after) {
            tracing::warn!(alarm, from = format_args!("{member:x}"), "alarm disarmed");
        }
    }
    *logged = current;
}

async fn apply_entries(shared: &Arc<Shared>, entries: Vec<Entry>) -> Result<(), Fatal> {
    let Some(last) = entries.last().map(|entry| entry.index) else { return Ok(()) };
    let (disk, clock) = (&shared.platform.disk, &shared.platform.clock);
    let callers =
        Callers::Of { member: shared.identity.member_id, boot: shared.beginning.life.boot };
    let (mut entries, mut rest) = (Some(entries), None);
    loop {
        let (state, began) = (shared.store(), clock.now());
        state.want_previous(shared.hub.lock().expect("lock poisoned").wants_previous());
        let entries = entries.take().unwrap_or_default();
        let batch = if rest.is_some() { rest.take() } else { Batch::brief(&state, &entries)? };
        let is_brief = batch.as_ref().is_some_and(Batch::is_brief);
        let apply = move || {
            let mut batch = batch.map_or_else(|| Batch::read(&state, &entries), Ok)?;
            let outcome = batch.apply_some(&state, callers)?;
            Ok::<_, StoreError>((outcome, (!batch.is_done()).then_some(batch)))
        };
        let outcome;
        (outcome, rest) =
            if is_brief { briefly(disk, apply).await? } else { blocking(disk, apply).await? };
        shared.metrics.applied_within(clock.now().saturating_duration_since(began));
        if rest.is_none() {
            hand_over(shared, last, outcome).await;
            return Ok(());
        }
        hand_over(shared, shared.store().applied().index, outcome).await;
    }
}

/// Passes the outcome of the entries up to `index` to the watchers, the lessor and the event loop.
async fn hand_over(shared: &Shared, index: Index, outcome: Outcome) {
    let lacks_events = outcome.events.iter().any(|(_, events)| events.is_empty());
    {
        let mut hub = shared.hub.lock().expect("lock poisoned");
        for (revision, events) in outcome.events {
            shared.metrics.changed(&events);
            hub.notify(revision, events);
        }
        if outcome.answers.iter().any(|(_, answer)| matches!(answer, Ok(Applied::Auth(())))) {
            hub.wake_streams();
        }
        if lacks_events || hub.wants_previous() && hub.slow_watchers() > 0 {
            shared.hub_work.notify_one();
        }
    }
    let changes_incarnation =
        |answer: &Answer| matches!(answer.1, Ok(Applied::Publish(()) | Applied::Rejoin(_)));
    if outcome.answers.iter().any(changes_incarnation) {
        shared.register.publish(shared.store().cluster().lives());
        shared.register.note_proposals(shared.store().latest_proposals());
    }
    for answer in outcome.answers.iter().filter_map(|(_, answer)| answer.as_ref().ok()) {
        shared.metrics.answered(answer);
        if let Applied::LeaseGrant(granted) = answer {
            // If the channel is full, the lessor finds the lease at its next scan.
            let _ = shared.lessor.try_send(LessorMessage::Granted(granted.id));
        }
    }
    let changes_members = |answer: &Answer| matches!(answer.1, Ok(Applied::Member(())));
    let is_changed = outcome.answers.iter().any(changes_members);
    let _ = shared.inbox.send(Event::Applied { index, answers: outcome.answers }).await;
    if is_changed {
        write_members_file(shared).await;
    }
}

/// Updates the `members` file. After a failure, the next membership change or restart retries.
async fn write_members_file(shared: &Shared) {
    let disk = &*shared.platform.disk;
    let kept = MembersFile::read(disk).await.unwrap_or_else(|| MembersFile {
        founders: shared.founders.clone(),
        ..MembersFile::default()
    });
    let cluster = shared.store().cluster();
    let members: Vec<_> = cluster.members.known.values().cloned().collect();
    let identity = Some(shared.identity);
    // A new member replays lists from before its addition, in which another member may have its peer URL.
    let own = shared.identity.member_id;
    let is_history =
        !cluster.members.known.contains_key(&own) && !cluster.members.removed.contains(&own);
    if is_history || members == kept.members && identity == kept.identity {
        return;
    }
    if let Err(error) = (MembersFile { members, identity, ..kept }).write(disk).await {
        tracing::warn!(%error, "failed to write the members file");
    }
}

/// Sends a snapshot to a follower in a background task.
fn export(shared: &Arc<Shared>, wanted: Export, tasks: &Tasks) {
    let Export { to, term, peers } = wanted;
    let shared = Arc::clone(shared);
    tasks.spawn("snapshot sender", async move {
        let began = shared.platform.clock.now();
        let is_keyless = shared.traffic.kind_of(to).is_some_and(|it| !it.rules().supplies_state);
        let transfer = shared.meters.readings.snapshots_sent.begin(to);
        let (mut mark, chunks, read) = snapshot::read(&shared, is_keyless).await?;
        if mark.membership.voters.is_empty() {
            // The store has no membership until the first change, so use the initial members.
            mark.membership = initial_members::membership(shared.initial_members());
        }
        let (ok, read) = tokio::join!(peers.send_snapshot(to, term, mark, chunks), read);
        if ok {
            probe!("snapshot sent");
            let took = shared.platform.clock.now() - began;
            shared.metrics.snapshots.took(took);
            transfer.succeed(took);
        }
        tracing::info!(to = format_args!("{to:x}"), ok, "snapshot sent");
        let read = mended(&shared, read).await;
        let _ = shared.inbox.send(Event::SnapshotSent { to, ok }).await;
        read
    });
}

/// Exports a snapshot in a background task, and sends its chunk stream to `reply`.
fn lend(shared: &Arc<Shared>, reply: oneshot::Sender<mpsc::Receiver<Bytes>>, tasks: &Tasks) {
    let shared = Arc::clone(shared);
    tasks.spawn("state sender", async move {
        let (_, chunks, read) = snapshot::read(&shared, false).await?;
        if reply.send(chunks).is_err() {
            return Ok(());
        }
        probe!("state sent to a recovering peer");
        mended(&shared, read.await).await
    });
}

/// Waits for the repair if a corrupt record aborted a snapshot export. The requester retries afterwards.
async fn mended(shared: &Shared, read: Result<(), Fatal>) -> Result<(), Fatal> {
    match read {
        Ok(()) => Ok(()),
        Err(met) => shared.mended(met).await,
    }
}

/// Receives a snapshot in a background task. The current store stays in use until the snapshot is complete.
fn write(shared: &Arc<Shared>, snapshot: Snapshot, given_up: oneshot::Receiver<()>, tasks: &Tasks) {
    let Snapshot { message, chunks, reply } = snapshot;
    let shared = Arc::clone(shared);
    tasks.spawn("snapshot receiver", async move {
        let Shared { platform, identity, config, meters, .. } = &*shared;
        let transfer = meters.readings.snapshots_received.begin(message.from);
        let began = meters.now();
        let limits = config.limits.store;
        let (taker, taken) = mpsc::channel(1);
        let write = snapshot::write(platform, *identity, limits, taken, false);
        let receive = async {
            forward(&*platform.clock, chunks, taker, given_up).await;
            meters.now()
        };
        let (received, written) = tokio::join!(receive, write);
        if written.is_ok() {
            meters.snapshot_saved(transfer, began, received);
        }
        let event = match written {
            Err(Fatal::Store(error)) if error.is_of_snapshot() => {
                probe!("snapshot refused");
                tracing::warn!(from = format_args!("{:x}", message.from), %error, "snapshot refused");
                Event::SnapshotRefused { reply }
            }
            written => Event::SnapshotWritten(Box::new(ReceivedSnapshot {
                message,
                store: written?,
                reply,
            })),
        };
        let _ = shared.inbox.send(event).await;
        Ok(())
    });
}

/// Forwards snapshot chunks until the stream ends, times out or is canceled.
async fn forward(
    clock: &dyn Clock,
    mut chunks: mpsc::Receiver<Bytes>,
    taker: mpsc::Sender<Bytes>,
    mut given_up: oneshot::Receiver<()>,
) {
    let mut timer = Timer::new(clock);
    loop {
        let chunk = tokio::select! {
            biased;
            _ = &mut given_up => return,
            chunk = timer.limit(SNAPSHOT_IDLE_TIMEOUT, chunks.recv()) => chunk,
        };
        let Ok(Some(chunk)) = chunk else { return };
        if taker.send(chunk).await.is_err() {
            return;
        }
    }
}

async fn install(shared: &Arc<Shared>, written: ReceivedSnapshot) -> Result<(), Fatal> {
    let ReceivedSnapshot { message, store, reply } = written;
    let _installing = shared.meters.installing();
    let state = snapshot::install(shared, store).await?;
    if let MessageBody::Snapshot { mark } = &message.body {
        let applied = state.applied();
        let expected = AppliedMark { index: mark.index, term: mark.term };
        assert_eq!(
            applied, expected,
            "the installed store must match the snapshot's index and term"
        );
    }
    tracing::info!(index = state.applied().index, "snapshot installed");
    shared.register.publish(state.cluster().lives());
    shared.register.note_proposals(state.latest_proposals());
    shared.hub.lock().expect("lock poisoned").restore(&state);
    if state.auth().is_used() {
        shared.hub.lock().expect("lock poisoned").wake_streams();
    }
    shared.hub_work.notify_one();
    let _ = shared.inbox.send(Event::SnapshotInstalled { message, reply }).await;
    write_members_file(shared).await;
    Ok(())
}
