//! The applier: a task of its own that turns committed entries into state, and feeds the watchers.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};

use super::event::{Defragmented, Event, Written};
use super::handle::Shared;
use super::lessor::Word;
use super::members_file::Kept;
use super::storing::{Storing, flush};
use super::{Fatal, Tasks, declared, defragment, mend, snapshot};
use crate::apply::{Answer, Batch, apply_batch};
use crate::command::Applied;
use crate::consensus::types::{Entry, MessageBody, NodeId, Term};
use crate::mvcc::{AppliedMark, Store};
use crate::peer::{Lent, Peers, RecordName, Snapshot};
use crate::platform::{Clock, Timer, blocking, briefly};
use crate::probe;

/// A snapshot of which no more comes for so long is given up: its sender has tried other connections by then.
const MORE_WITHIN: Duration = Duration::from_secs(20);

/// What the loop asks of the applier, done strictly in order, but for [`Job::Flush`] and [`Job::Shrink`].
pub enum Job {
    /// Apply these.
    Apply(Vec<Entry>),
    /// Make the state durable, beside all else.
    Flush,
    /// Read a snapshot and send it to a follower.
    Export(Export),
    /// Write the state into a new file, which has no gaps.
    Defragment(Defragmented),
    /// Let the state's file shrink in place, beside all else.
    Shrink(Defragmented),
    /// Read the state for a member that has lost its own.
    Lend(oneshot::Sender<mpsc::Receiver<Bytes>>),
    /// Read records for a member whose own are damaged.
    LendRecords(Vec<RecordName>, oneshot::Sender<Lent>),
    /// Write a peer's snapshot beside the state, while it comes.
    Write {
        /// The snapshot.
        snapshot: Snapshot,
        /// Ends when no more of it is wanted.
        given_up: oneshot::Receiver<()>,
    },
    /// Replace the state by a snapshot.
    Install(Box<Written>),
    /// Close a state that nobody wants.
    Close(Box<Store>),
    /// Make the state durable and end.
    Stop,
}

/// A snapshot for a follower.
pub struct Export {
    /// To whom.
    pub to: NodeId,
    /// In which term.
    pub term: Term,
    /// The way there.
    pub peers: Peers,
}

/// Works until it is stopped or the loop is gone.
///
/// # Errors
/// When storage fails.
pub(crate) async fn run(
    shared: Arc<Shared>,
    mut jobs: mpsc::UnboundedReceiver<Job>,
    tasks: Tasks,
) -> Result<(), Fatal> {
    let shared = &shared;
    let mut storing = Storing::new(shared);
    keep_members(shared).await;
    loop {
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
            // From then on there is another file, or none.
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
                let is_done = defragment::write_anew(shared).await?;
                let _ = shared.inbox.send(Event::Defragmented).await;
                let _ = reply.send(Ok(is_done));
            }
            Job::Shrink(reply) => storing.shrink(reply),
            Job::Lend(reply) => lend(shared, reply, &tasks),
            Job::LendRecords(names, reply) => {
                tasks.spawn("lender of records", mend::lend(Arc::clone(shared), names, reply));
            }
            Job::Write { snapshot, given_up } => write(shared, snapshot, given_up, &tasks),
            Job::Install(written) => install(shared, *written).await?,
            Job::Close(store) => blocking(&shared.platform.disk, move || drop(store)).await,
            Job::Stop => {
                flush(shared).await?;
                let _ = shared.inbox.send(Event::Stopped).await;
                return Ok(());
            }
        }
    }
}

async fn apply_entries(shared: &Arc<Shared>, entries: Vec<Entry>) -> Result<(), Fatal> {
    let Some(index) = entries.last().map(|entry| entry.index) else { return Ok(()) };
    let state = shared.store();
    let (disk, clock) = (&shared.platform.disk, &shared.platform.clock);
    let began = clock.now();
    let wanted_previous = shared.hub.lock().expect("no holder panics").wants_previous();
    state.want_previous(wanted_previous);
    let outcome = match Batch::brief(&state, &entries)? {
        Some(batch) => briefly(disk, move || batch.apply(&state)).await?,
        None => blocking(disk, move || apply_batch(&state, &entries)).await?,
    };
    shared.metrics.applied_within(clock.now().saturating_duration_since(began));
    {
        let mut hub = shared.hub.lock().expect("no holder panics");
        for (revision, events) in outcome.events {
            shared.metrics.changed(&events);
            hub.notify(revision, events);
        }
        if !wanted_previous && hub.wants_previous() {
            shared.hub_work.notify_one();
        }
    }
    let speaks_of_lives =
        |answer: &Answer| matches!(answer.1, Ok(Applied::Publish(()) | Applied::Rejoin(_)));
    if outcome.answers.iter().any(speaks_of_lives) {
        shared.register.publish(shared.store().cluster().lives());
        shared.register.note_proposals(shared.store().latest_proposals());
    }
    for answer in outcome.answers.iter().filter_map(|(_, answer)| answer.as_ref().ok()) {
        shared.metrics.answered(answer);
        if let Applied::LeaseGrant(granted) = answer {
            // A lessor that is not told finds the lease at its next look.
            let _ = shared.lessor.try_send(Word::Granted(granted.id));
        }
    }
    let changes_members = |answer: &Answer| matches!(answer.1, Ok(Applied::Member(())));
    let is_changed = outcome.answers.iter().any(changes_members);
    let _ = shared.inbox.send(Event::Applied { index, answers: outcome.answers }).await;
    if is_changed {
        keep_members(shared).await;
    }
    Ok(())
}

/// If that fails, the next change or the next start does it.
async fn keep_members(shared: &Shared) {
    let disk = &*shared.platform.disk;
    let (kept, cluster) = (Kept::read(disk).await.unwrap_or_default(), shared.store().cluster());
    let members: Vec<_> = cluster.members.known.values().cloned().collect();
    let identity = Some(shared.identity);
    if members.is_empty() || members == kept.members && identity == kept.identity {
        return;
    }
    if let Err(error) = (Kept { members, identity, ..kept }).write(disk).await {
        tracing::warn!(%error, "the list of members is not written");
    }
}

/// Sends a snapshot beside all other work.
fn export(shared: &Arc<Shared>, wanted: Export, tasks: &Tasks) {
    let Export { to, term, peers } = wanted;
    let shared = Arc::clone(shared);
    tasks.spawn("sender of a snapshot", async move {
        let began = shared.platform.clock.now();
        let (mut mark, chunks, read) = snapshot::read(&shared).await?;
        if mark.membership.voters.is_empty() {
            // The state knows only of changes, and there was none.
            mark.membership = declared::membership(&shared.members);
        }
        let (ok, read) = tokio::join!(peers.send_snapshot(to, term, mark, chunks), read);
        if ok {
            probe!("snapshot sent");
            shared.metrics.snapshots.took(shared.platform.clock.now() - began);
        }
        tracing::info!(to = format_args!("{to:x}"), ok, "snapshot sent");
        let read = mended(&shared, read).await;
        let _ = shared.inbox.send(Event::SnapshotSent { to, ok }).await;
        read
    });
}

/// Reads the state beside all other work, for whoever takes the chunks.
fn lend(shared: &Arc<Shared>, reply: oneshot::Sender<mpsc::Receiver<Bytes>>, tasks: &Tasks) {
    let shared = Arc::clone(shared);
    tasks.spawn("lender of the state", async move {
        let (_, chunks, read) = snapshot::read(&shared).await?;
        if reply.send(chunks).is_err() {
            return Ok(());
        }
        probe!("state lent");
        mended(&shared, read.await).await
    });
}

/// A snapshot that met a damaged record is broken off. Whoever wants it tries again after the repair.
async fn mended(shared: &Shared, read: Result<(), Fatal>) -> Result<(), Fatal> {
    match read {
        Ok(()) => Ok(()),
        Err(met) => shared.mended(met).await,
    }
}

/// Takes a snapshot beside all other work: until it is whole, the state stays.
fn write(shared: &Arc<Shared>, snapshot: Snapshot, given_up: oneshot::Receiver<()>, tasks: &Tasks) {
    let Snapshot { message, chunks, reply } = snapshot;
    let shared = Arc::clone(shared);
    tasks.spawn("receiver of a snapshot", async move {
        let Shared { platform, identity, config, .. } = &*shared;
        let limits = config.limits.store;
        let (taker, taken) = mpsc::channel(1);
        let write = snapshot::write(platform, *identity, limits, taken, false);
        let ((), written) = tokio::join!(pass_on(&*platform.clock, chunks, taker, given_up), write);
        let event = match written {
            Err(Fatal::Store(error)) if error.is_of_snapshot() => {
                probe!("snapshot refused");
                tracing::warn!(from = format_args!("{:x}", message.from), %error, "snapshot refused");
                Event::SnapshotRefused { reply }
            }
            written => {
                Event::SnapshotWritten(Box::new(Written { message, store: written?, reply }))
            }
        };
        let _ = shared.inbox.send(event).await;
        Ok(())
    });
}

/// Passes chunks on until no more come, or no more are wanted.
async fn pass_on(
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
            chunk = timer.limit(MORE_WITHIN, chunks.recv()) => chunk,
        };
        let Ok(Some(chunk)) = chunk else { return };
        if taker.send(chunk).await.is_err() {
            return;
        }
    }
}

async fn install(shared: &Arc<Shared>, written: Written) -> Result<(), Fatal> {
    let Written { message, store, reply } = written;
    let state = snapshot::install(shared, store).await?;
    if let MessageBody::Snapshot { mark } = &message.body {
        let applied = state.applied();
        let expected = AppliedMark { index: mark.index, term: mark.term };
        assert_eq!(applied, expected, "the installed state stands where its message says");
    }
    tracing::info!(index = state.applied().index, "snapshot installed");
    shared.register.publish(state.cluster().lives());
    shared.register.note_proposals(state.latest_proposals());
    shared.hub.lock().expect("no holder panics").restore(&state);
    shared.hub_work.notify_one();
    let _ = shared.inbox.send(Event::SnapshotInstalled { message, reply }).await;
    keep_members(shared).await;
    Ok(())
}
