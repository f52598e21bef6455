//! The workload of an access run (`traffic.access`): authentication, changing permissions, locks and elections.
//!
//! An administrator creates users and roles, enables authentication, and keeps changing the policy. Users send requests
//! that are allowed or denied, and contenders take turns at one lock. `mettle_checker::access` checks what they saw.
//! The Lock service writes keys that no client can record, so the other history checks do not apply to such a run.

mod actor;
mod administrator;
mod contenders;
mod requests;
mod users;

use std::sync::Arc;
use std::sync::atomic::AtomicU32;

use futures_util::future::{join, join_all};
use mettle_server::platform::BoxFuture;

use super::Workload;
use crate::host::ClientNumber;
use crate::run_context::RunContext;
use crate::system::ACCESS_HOSTS;
use actor::Actor;

pub(super) const WORKLOAD: Workload = Workload {
    is_requested: |plan| plan.traffic.access,
    start: |run, tasks| tasks.foreground(run.each_epoch_of_traffic(self::run)),
};
pub(crate) use administrator::finish;

/// Number of users. User n always has role n, and sometimes also a shared role, whose number is [`USERS`].
const USERS: u8 = 3;
/// Number of slots: adjacent key ranges, the last of which has no upper end.
const SLOTS: u8 = 4;
/// Number of clients that contend for the lock.
const CONTENDERS: u16 = 3;

const MILLISECOND_NS: u64 = 1_000_000;

/// Each user's password version, as of the last acknowledged password change.
type Passwords = Arc<[AtomicU32; USERS as usize]>;

/// Runs the workload until the plan's duration has elapsed.
pub(crate) async fn run(run: RunContext) {
    let mut numbers = ACCESS_HOSTS.map(ClientNumber::traffic);
    let mut actor = || Actor::root(&run, numbers.next().expect("each client has a host"));
    let (mut root, passwords) = (actor(), Passwords::default());
    if !administrator::set_up(&mut root).await {
        return;
    }
    let mut clients: Vec<BoxFuture<'static, ()>> = vec![Box::pin(contenders::observe(actor()))];
    for user in (0..USERS).map(Some).chain([None]) {
        clients.push(Box::pin(users::act(actor(), user, passwords.clone())));
    }
    for _ in 0..CONTENDERS {
        clients.push(Box::pin(contenders::contend(actor())));
    }
    let clients = join_all(clients.into_iter().map(tokio::spawn));
    let (ended, ()) = join(clients, administrator::change_policy(root, passwords)).await;
    assert!(ended.iter().all(Result::is_ok), "a client task panicked or was cancelled");
}

/// Returns the key `name` in a slot. With an empty name, this is the slot's first key.
fn key(slot: u8, name: &str) -> bytes::Bytes {
    format!("/a/{slot}{name}").into()
}

/// Returns the `range_end` of a slot.
fn slot_end(slot: u8) -> bytes::Bytes {
    if slot + 1 == SLOTS { "\0".into() } else { key(slot + 1, "") }
}

/// Returns root's login, for a member that has no certificates.
#[cfg(madsim)]
pub(crate) fn root_login() -> mettle_api::etcdserverpb::AuthenticateRequest {
    mettle_api::etcdserverpb::AuthenticateRequest {
        name: actor::ROOT.to_owned(),
        password: actor::password(0),
    }
}
