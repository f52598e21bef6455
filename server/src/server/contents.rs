//! Opens what it can of the WAL and the store, and summarises them for the startup decision.

use std::io::ErrorKind;

use futures_util::future::{OptionFuture, join};
use mettle_core::config::Config;
use mettle_core::consensus::types::{Entry, Index};
use mettle_core::identity::Identity;
use mettle_core::mvcc::{AppliedMark, Store, StoreError};
use mettle_core::node::Fatal;
use mettle_core::node::integrity::{latest_write_in, markers_in};
use mettle_core::node::storage::snapshot::{STATE_FILE, open_state};
use mettle_core::peer::{History, Position};
use mettle_core::platform::{Open, Platform};
use mettle_core::wal::{self, Recovered, Wal};

use super::startup::{Contents, Data, Misfit, Part, Reading};
use super::storage::{Opened, history, open_log, reconcile, report_recovered};
use super::{kind_check, membership};

#[derive(Default)]
pub(super) struct Found {
    pub(super) contents: Contents,
    /// The storage, if it is sound.
    pub(super) opened: Option<Opened>,
    /// Otherwise the store, if it opens.
    pub(super) store: Option<Store>,
    /// The cause of the loss.
    pub(super) error: Option<Fatal>,
}

/// # Errors
/// When a file cannot be opened for a reason that no repair would remove.
pub(super) async fn examine(
    config: &Config,
    platform: &Platform,
    identity: Identity,
    reading: Reading,
) -> Result<Found, Fatal> {
    let (disk, limits) = (&*platform.disk, config.limits.store);
    let has_log =
        !wal::own_paths(disk).await.map_err(Fatal::io("list the WAL segments"))?.is_empty();
    let has_state = !disk
        .open(STATE_FILE, Open::Existing)
        .await
        .is_err_and(|it| it.kind() == ErrorKind::NotFound);
    let log =
        (has_log && reading != Reading::StateOnly).then(|| open_log(config, platform, identity));
    let state = has_state.then(|| open_state(platform, identity, limits));
    // Both are slow and independent, so open them concurrently.
    let (log, mut state) = join(OptionFuture::from(log), OptionFuture::from(state)).await;
    let (log, log_error) = split(log)?;
    let is_unread = has_log && log.is_none();
    if let Some(Err(Fatal::Store(error @ (StoreError::OfArbiter | StoreError::OfDataMember)))) =
        &state
    {
        let recovered = log.as_ref().map(|(_, recovered)| recovered).filter(|log| !log.is_fresh());
        let mut contents =
            Contents { misfit: Some(Misfit::DataStore), ..summarise(recovered, None) };
        if is_unread {
            contents.log = Part::Unreadable;
        }
        if matches!(error, StoreError::OfArbiter) {
            let entries = recovered.map_or(&[][..], |log| &log.entries);
            kind_check::examine_arbiter_store(config, platform, identity, entries, &mut contents)
                .await;
        }
        return Ok(Found { contents, ..Found::default() });
    }
    let starts = log.as_ref().is_some_and(|it| !it.1.is_fresh()) && reading == Reading::Together;
    if starts && state.is_none() {
        state = Some(open_state(platform, identity, limits).await);
    }
    let (store, state_error) = split(state)?;
    let log = log.filter(|it| !it.1.is_fresh());
    let mut contents = summarise(log.as_ref().map(|it| &it.1), store.as_ref());
    if is_unread {
        contents.log = Part::Unreadable;
    }
    if state_error.is_some() {
        contents.state = Part::Unreadable;
    }
    let applied = store.as_ref().map_or(0, |it| it.applied().index);
    let mut found = Found { contents, store, ..Found::default() };
    found.error = match log {
        None if applied > 0 => log_error.or(Some(Fatal::LogBehindState { applied, last: 0 })),
        None => log_error.or(Some(Fatal::LogLost)),
        Some((wal, recovered)) if starts => {
            report_recovered(&recovered);
            split(Some(found.join(wal, recovered).await))?.1.or(state_error)
        }
        Some(_) => state_error,
    };
    found.contents.loss = found.error.as_ref().and_then(Fatal::loss);
    Ok(found)
}

/// Separates a loss, which a repair may remove, from any other error.
fn split<T>(opened: Option<Result<T, Fatal>>) -> Result<(Option<T>, Option<Fatal>), Fatal> {
    match opened.transpose() {
        Err(error) if error.loss().is_some() => Ok((None, Some(error))),
        opened => Ok((opened?, None)),
    }
}

impl Found {
    /// Checks the WAL against the store, and makes them the sound storage if they agree.
    async fn join(&mut self, mut wal: Wal, recovered: Recovered) -> Result<(), Fatal> {
        let Some(store) = &self.store else { return Ok(()) };
        store.tell_standing();
        let (applied, start) = (store.applied().index, recovered.snapshot.index);
        if applied < start {
            return Err(Fatal::StateBehindLog { applied, start });
        }
        self.contents.was_data_member = kind_check::was_data_member(store, &recovered.entries);
        let stored = reconcile(recovered, store, &mut wal).await?;
        let commit = stored.hard_state.commit.max(applied);
        let history = history(
            self.contents.data.history.lineage.clone(),
            &stored.snapshot,
            &stored.entries,
            commit,
        );
        self.contents.data = data(store, history, &stored.entries, commit);
        self.contents.is_sound = true;
        self.opened =
            self.store.take().map(|store| Opened::new(wal, store, stored, self.contents.boot));
        Ok(())
    }
}

/// Summarises each part by itself. The members stay unknown: with entries missing, they could include removed ones.
fn summarise(log: Option<&Recovered>, store: Option<&Store>) -> Contents {
    let state = store.filter(|it| it.applied().index > 0).map(history_of);
    let entries = log.map_or(&[][..], |log| &log.entries);
    let has_writes = has_writes(store, entries);
    let latest_write = latest_write(store, entries);
    let mut contents = Contents {
        state: state.clone().map_or(Part::Absent, Part::Read),
        data: Data {
            history: state.unwrap_or_default(),
            has_writes,
            latest_write,
            ..Data::default()
        },
        ..Contents::default()
    };
    if let Some(Recovered { life, hard_state, snapshot, entries, .. }) = log {
        let continued = store.filter(|it| it.applied().index >= snapshot.index);
        let lineage = markers_in(entries).last().or_else(|| continued.map(Store::lineage));
        contents.data.history =
            lineage.map(|it| history(it, snapshot, entries, hard_state.commit)).unwrap_or_default();
        contents.log = Part::Read(contents.data.history.clone());
        (contents.boot, contents.term, contents.start) = (*life, hard_state.term, snapshot.index);
        contents.founders = membership::before_changes(entries);
    }
    contents
}

/// Summarises a store and the entries of its WAL.
pub(super) fn data(store: &Store, history: History, log: &[Entry], commit: Index) -> Data {
    let members = membership::members(store, log, commit);
    let has_writes = has_writes(Some(store), log);
    Data {
        history,
        members: members.known.into_values().collect(),
        removed: members.removed,
        has_writes,
        latest_write: latest_write(Some(store), log),
    }
}

fn has_writes(store: Option<&Store>, log: &[Entry]) -> bool {
    store.is_some_and(has_data) || latest_write_in(log).is_some()
}

fn has_data(store: &Store) -> bool {
    store.has_data() || !store.leases().is_empty()
}

/// Returns an index after which neither the store nor the log has a client's write.
pub(super) fn latest_write(store: Option<&Store>, log: &[Entry]) -> Index {
    let applied = store.filter(|store| has_data(store)).map_or(0, |store| store.applied().index);
    // The store does not say when it was written, but the log does for the entries that it still has.
    let unlogged = match log.first().zip(log.last()) {
        Some((first, last)) if last.index >= applied => applied.min(first.index - 1),
        _ => applied,
    };
    latest_write_in(log).unwrap_or(0).max(unlogged)
}

/// Builds the `History` of a store without its WAL.
pub(super) fn history_of(store: &Store) -> History {
    let AppliedMark { index, term } = store.applied();
    let position = Position { term, index };
    History { lineage: store.lineage(), committed: position, last: position }
}
