//! Admits only members to Raft: the sender of a stream must have its [voucher](super::voucher) confirmed at a peer URL
//! that this member, or a peer that it knows, lists for that id.
//!
//! A member that has missed a membership change may need a peer that nobody within its reach lists. So an unconfirmed
//! sender is admitted for as long as the known members cannot serve without it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tonic::Status;

use super::address::{ask_in_turn, reach_all};
use super::advertised::AdvertisedState;
use super::handshake::BootState;
use super::header::PeerHello;
use super::report::{self, Condition, Report};
use super::status::REQUEST_TIMEOUT;
use super::voucher::Voucher;
use crate::command::MemberRecord;
use crate::consensus::types::NodeId;
use crate::identity::Identity;
use crate::platform::{BoxFuture, Platform, timeout};
use crate::probe;

/// For how many election timeouts a quorum may lack a leader before an unconfirmed sender is admitted. The entry that
/// adds the sender may be in their logs, and not applied yet.
const LEADERLESS_TIMEOUTS: u32 = 2;

/// The id that a sender claims, and its proof.
#[derive(Clone, Copy)]
pub(super) struct Claim {
    pub(super) member: NodeId,
    pub(super) voucher: Voucher,
}

/// Why a sender is admitted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Admission {
    Confirmed,
    /// The known members cannot serve without it.
    Needed,
}

enum Answer {
    CallBack { is_confirmed: bool },
    Peer(NodeId, Option<Report>),
}

/// What the members that this one knows have said.
struct Survey {
    lists: Vec<Vec<MemberRecord>>,
    running: BTreeSet<NodeId>,
    has_leader: bool,
}

impl Survey {
    /// Any list may be the one in force, so each needs a quorum.
    fn has_quorum(&self) -> bool {
        self.lists.iter().all(|list| {
            let voters = || list.iter().filter(|member| !member.is_learner);
            voters().filter(|it| self.running.contains(&it.id)).count() > voters().count() / 2
        })
    }
}

pub(super) struct Gate {
    platform: Platform,
    own: PeerHello,
    shown: Arc<AdvertisedState>,
    election_timeout: Duration,
    confirmed: Mutex<BTreeMap<NodeId, Voucher>>,
}

pub(super) fn refusal() -> Status {
    Status::permission_denied("no listed peer URL of this member has confirmed the request")
}

/// Returns the addresses that `list` has for `member`.
pub(super) fn listed_at(
    platform: &Platform,
    list: &[MemberRecord],
    member: NodeId,
) -> Vec<SocketAddr> {
    list.iter().filter(|it| it.id == member).flat_map(|it| reach_all(&*platform.net, it)).collect()
}

impl Gate {
    pub(super) fn new(
        platform: Platform,
        identity: Identity,
        shown: Arc<AdvertisedState>,
        election_timeout: Duration,
    ) -> Gate {
        let own = PeerHello { identity, beginning: BootState::default() };
        Gate { platform, own, shown, election_timeout, confirmed: Mutex::default() }
    }

    fn confirmed(&self) -> MutexGuard<'_, BTreeMap<NodeId, Voucher>> {
        self.confirmed.lock().expect("lock poisoned")
    }

    pub(super) fn has_confirmed(&self, claim: Claim) -> bool {
        self.confirmed().get(&claim.member) == Some(&claim.voucher)
    }

    /// Returns whether a peer URL in this member's own list confirms the claim within `patience`.
    pub(super) async fn confirms(&self, claim: Claim, patience: Duration) -> bool {
        if self.has_confirmed(claim) {
            return true;
        }
        let addrs = listed_at(&self.platform, &self.shown.report().members, claim.member);
        self.call_back(claim, addrs, patience).await
    }

    pub(super) async fn admit(&self, claim: Claim) -> Result<Admission, Status> {
        if self.confirms(claim, self.election_timeout).await {
            return Ok(Admission::Confirmed);
        }
        let own = self.shown.report().clone();
        let Some(survey) = self.survey(claim, own).await else { return Ok(Admission::Confirmed) };
        if !survey.has_quorum() || !survey.has_leader && self.stays_leaderless().await {
            probe!("unconfirmed peer admitted");
            return Ok(Admission::Needed);
        }
        probe!("unconfirmed peer refused");
        Err(refusal())
    }

    /// Returns an error once the known members can serve without an unconfirmed sender. Never returns if the sender is
    /// confirmed first.
    pub(super) async fn revoked(&self, claim: Claim) -> Status {
        loop {
            self.platform.clock.sleep(self.election_timeout).await;
            match self.admit(claim).await {
                Ok(Admission::Needed) => {}
                Ok(Admission::Confirmed) => return std::future::pending().await,
                Err(status) => return status,
            }
        }
    }

    async fn stays_leaderless(&self) -> bool {
        self.platform.clock.sleep(LEADERLESS_TIMEOUTS * self.election_timeout).await;
        self.shown.report().condition != Condition::Serving
    }

    async fn call_back(&self, claim: Claim, addrs: Vec<SocketAddr>, patience: Duration) -> bool {
        let Claim { member, voucher } = claim;
        let is_confirmed =
            voucher.is_confirmed(&self.platform, self.own, (member, addrs), patience).await;
        if is_confirmed && voucher != Voucher::default() {
            self.confirmed().insert(member, voucher);
        }
        is_confirmed
    }

    /// Asks the known members, and those that they list. Returns `None` if one of their lists confirms the claim.
    async fn survey(&self, claim: Claim, own: Report) -> Option<Survey> {
        let (id, history) = (self.own.identity.member_id, own.history.clone());
        let mut survey = Survey { lists: Vec::new(), running: BTreeSet::new(), has_leader: false };
        let (mut asked, mut called) = (BTreeSet::from([id]), BTreeSet::new());
        let mut open = FuturesUnordered::<BoxFuture<'_, Answer>>::new();
        open.push(Box::pin(std::future::ready(Answer::Peer(id, Some(own)))));
        let mut answered = 0;
        while let Some(answer) = open.next().await {
            answered += usize::from(matches!(answer, Answer::Peer(..)));
            match answer {
                Answer::CallBack { is_confirmed: true } => return None,
                Answer::Peer(from, Some(Report { condition, members, history: theirs, .. }))
                    if from == id
                        || matches!(condition, Condition::Serving | Condition::Leaderless)
                            && !history.is_forked_from(&theirs) =>
                {
                    let mut addrs = listed_at(&self.platform, &members, claim.member);
                    addrs.retain(|addr| called.insert(*addr));
                    let call =
                        self.call_back(claim, addrs, self.election_timeout.max(REQUEST_TIMEOUT));
                    open.push(Box::pin(async { Answer::CallBack { is_confirmed: call.await } }));
                    for member in members.iter().filter(|member| asked.insert(member.id)) {
                        open.push(Box::pin(self.ask(member.clone())));
                    }
                    survey.has_leader |= condition == Condition::Serving;
                    survey.running.insert(from);
                    survey.lists.push(members);
                }
                _ => {}
            }
            // A silent address must not delay a cluster that has no quorum.
            if answered == asked.len() && !survey.has_quorum() {
                break;
            }
        }
        Some(survey)
    }

    async fn ask(&self, member: MemberRecord) -> Answer {
        let Gate { platform, own, election_timeout, .. } = self;
        let addrs = reach_all(&*platform.net, &member);
        let asker = (*own, &self.shown.vouchers);
        let reply = ask_in_turn(addrs, |addr| report::query(platform, asker, member.id, addr));
        let reply = timeout(&*platform.clock, *election_timeout, reply).await;
        Answer::Peer(member.id, reply.ok().and_then(|reply| reply.ok()?.report))
    }
}
