//! When each member last listened, and last exchanged anything with each client, in this process's only run.
//!
//! `mettle` finds the nodes that no longer serve with this. The record is static, because a `World` shows only what is
//! released.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use mettle_world::host::Host;

struct Contacts {
    listened_ns: BTreeMap<Host, u64>,
    sent_ns: BTreeMap<(Host, Host), u64>,
}

fn contacts() -> MutexGuard<'static, Contacts> {
    static CONTACTS: Mutex<Contacts> =
        Mutex::new(Contacts { listened_ns: BTreeMap::new(), sent_ns: BTreeMap::new() });
    CONTACTS.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(crate) fn record_listen(host: Host, now_ns: u64) {
    contacts().listened_ns.insert(host, now_ns);
}

pub(crate) fn record_send(from: Host, to: Host, now_ns: u64) {
    if from.member().is_some() != to.member().is_some() {
        contacts().sent_ns.insert((from, to), now_ns);
    }
}

/// Returns when `host` last began to listen on a TCP port, other than one of loopback (ns).
pub fn listened_ns(host: Host) -> Option<u64> {
    contacts().listened_ns.get(&host).copied()
}

/// Returns when `from` last sent data to `to`, or was refused a connection by it (ns). Only one may be a member.
pub fn sent_ns(from: Host, to: Host) -> Option<u64> {
    contacts().sent_ns.get(&(from, to)).copied()
}
