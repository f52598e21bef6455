//! Parks every kind of waiting call and stream on a member, which then misses changes and returns by log or by snapshot.

use bytes::Bytes;
use mettle_api::etcdserverpb as pb;
use mettle_api::mvccpb::Event;
use mettle_api::v3electionpb::{CampaignRequest, LeaderRequest, LeaderResponse};
use mettle_api::v3lockpb::LockRequest;
use mettle_observe::model::Role;
use mettle_scenarios::checks::{LOCK_LIVE, MUST_SERVE, SAME_CONTENTS};
use mettle_world::member::Member;
use mettle_world::net::LinkFault;
use tokio::sync::mpsc::unbounded_channel;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Status;

use super::background::{ALL, Call, Listener, create};
use super::writes::{MARKER, delete, get, put};
use super::{Drill, Outcome};
use crate::action::operator::oracle::Node;
use crate::client::Observe;
use crate::show::Show as _;

const LOCK: &str = "lock";
const ELECTION: &str = "election";
const TTL_S: i64 = 5000;
/// The most writes that are made to push a member's place out of the log.
const FILLERS_MAX: u64 = 100;

/// A lock or an election with a holder, and with a waiter on the parked member.
struct Queue {
    name: &'static str,
    /// The leases of those two.
    holder: i64,
    waiter: i64,
    is_held: bool,
    has_waiter: bool,
}

impl Queue {
    fn key(&self, lease: i64) -> String {
        format!("{}/{lease:x}", self.name)
    }
}

fn events(listener: &Listener<pb::WatchResponse>) -> Vec<Event> {
    listener.notes.get().0.iter().flat_map(|response| response.events.clone()).collect()
}

fn revision(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |kv| kv.mod_revision)
}

impl Drill {
    pub(super) async fn park(&mut self) -> Outcome {
        let member = self.pick_node(|it| it.role != Role::Arbiter);
        if !self.can_spare(&[member]) {
            return self.disturb().await;
        }
        let mut peers = self.situation.select(Node::is_data_voter);
        peers.retain(|peer| *peer != member);
        let peer = self.pick(&peers);
        self.step(member, format!("park waiting calls and streams on {member}"));
        let start = self.mark(peer, self.run.now_ns()).await?.revision + 1;
        let mut queues = [self.queue(peer, LOCK).await?, self.queue(peer, ELECTION).await?];
        let lock = self.begin(member, LockRequest { name: LOCK.into(), lease: queues[0].waiter });
        let campaign = CampaignRequest {
            name: ELECTION.into(),
            lease: queues[1].waiter,
            value: "waiter".into(),
        };
        let campaign = self.begin(member, campaign);
        let observer = self.open(member, Observe(LeaderRequest { name: ELECTION.into() }));
        // The second watcher begins within the changes that the member misses.
        let watchers =
            [start, start + 6].map(|start| (start, self.watch(member, create(0, ALL, start)).1));
        let (_, reference) = self.watch(peer, create(0, ALL, start));
        let (renewals, receiver) = unbounded_channel();
        let renewed = self.open(member, UnboundedReceiverStream::new(receiver));
        self.await_waiters(member, &queues).await?;

        let read = self.miss_changes(member, peer, &mut queues).await?;
        self.check_read(member, &read).await?;
        let [locks, elections] = &mut queues;
        renewals.send(pb::LeaseKeepAliveRequest { id: locks.waiter }).ok();
        self.check_renewal(member, locks.has_waiter, &renewed).await?;
        self.check_waiter([member, peer], locks, &lock).await?;
        if self.check_waiter([member, peer], elections, &campaign).await? {
            self.check_observer_of(member, elections, &observer).await?;
        }
        for lease in queues.iter().flat_map(|it| [it.holder, it.waiter]) {
            // The incident may have revoked it already.
            self.served(peer, self.at(peer).call(pb::LeaseRevokeRequest { id: lease })).await.ok();
        }
        self.write_at(peer).await?;
        for (start, watcher) in &watchers {
            self.check_watcher(member, *start, watcher, &reference).await?;
        }
        self.compared.remove(&member);
        self.verify().await
    }

    async fn queue(&mut self, at: Member, name: &'static str) -> Outcome<Queue> {
        let mut leases = [0; 2];
        for lease in &mut leases {
            *lease = self
                .served(at, self.at(at).call(pb::LeaseGrantRequest { id: 0, ttl: TTL_S }))
                .await?
                .id;
        }
        let queue =
            Queue { name, holder: leases[0], waiter: leases[1], is_held: true, has_waiter: true };
        self.served(at, self.at(at).call(put(&queue.key(queue.holder), queue.holder))).await?;
        Ok(queue)
    }

    async fn await_waiters(&mut self, member: Member, queues: &[Queue]) -> Outcome {
        for key in queues.iter().map(|queue| queue.key(queue.waiter)) {
            let is_queued = async |drill: &Drill| {
                let found =
                    drill.within(drill.election_ns, drill.at(member).call(get(&key))).await?;
                found.kvs.first().map(drop).ok_or_else(|| Status::unknown("its key is absent"))
            };
            self.retry(
                LOCK_LIVE,
                member,
                &format!("a waiter at {member} is not queued"),
                is_queued,
            )
            .await?;
        }
        self.pause(self.election_ns / 5).await;
        Ok(())
    }

    /// Cuts the member off, changes the state through `peer`, and reconnects it. Returns a read that began in between.
    async fn miss_changes(
        &mut self,
        member: Member,
        peer: Member,
        queues: &mut [Queue],
    ) -> Outcome<Call<pb::RangeResponse>> {
        if self.node(member).is_voter && self.one_in(3) {
            self.diverge(member).await?;
        } else {
            self.isolate(member, LinkFault::Cut);
        }
        // A write that is forwarded to a lost leader ends only with its timeout.
        self.pause(5 * self.election_ns).await;
        self.mark(peer, self.run.now_ns()).await?;
        for queue in queues {
            let (release, revoke) =
                (delete(queue.key(queue.holder)), |id| pb::LeaseRevokeRequest { id });
            let (has_left, way) = (self.one_in(4), self.stream.below(4));
            if has_left {
                self.served(peer, self.at(peer).call(revoke(queue.waiter))).await?;
            }
            match way {
                0 => {}
                1 => _ = self.served(peer, self.at(peer).call(revoke(queue.holder))).await?,
                _ => _ = self.served(peer, self.at(peer).call(release)).await?,
            }
            (queue.has_waiter, queue.is_held) = (!has_left, way == 0);
        }
        let cluster = &self.run.spec.cluster;
        let fillers = (cluster.snapshot_count + cluster.catch_up_entries + 2).min(FILLERS_MAX);
        let mut revision = 0;
        for _ in 0..self.pick(&[1, fillers, fillers]) {
            let written = self.served(peer, self.at(peer).call(put("filler", 0))).await?;
            revision = written.header.unwrap_or_default().revision;
        }
        if !self.one_in(3) {
            self.served(
                peer,
                self.at(peer).call(pb::CompactionRequest { revision, physical: false }),
            )
            .await?;
        }
        self.write_at(peer).await?;
        let read = self.begin(member, get(MARKER));
        self.pause(self.election_ns / 5).await;
        self.reconnect();
        self.verify().await?;
        Ok(read)
    }

    /// With authentication, a member that has no leader ends its calls. Returns whether that may be the cause of an error.
    fn may_have_refused(&self) -> bool {
        let has_users = !self.contents[&0].auth.is_empty();
        self.run
            .ledger
            .count("drill: a parked call ends for authentication".to_owned(), has_users.into());
        has_users
    }

    /// A member without a leader may refuse a read, but must not answer from its old state.
    async fn check_read(&mut self, member: Member, read: &Call<pb::RangeResponse>) -> Outcome {
        let Ok(found) = self.result_of(MUST_SERVE, member, "a read", read).await? else {
            return Ok(());
        };
        if found.kvs.first().map(|kv| &kv.value[..]) == self.contents[&0].value(MARKER) {
            return Ok(());
        }
        Err((
            SAME_CONTENTS,
            Some(member),
            format!("a read that has waited at {member} misses an earlier write"),
        ))
    }

    async fn check_renewal(
        &mut self,
        member: Member,
        is_alive: bool,
        renewed: &Listener<pb::LeaseKeepAliveResponse>,
    ) -> Outcome {
        let has_answer = async |_: &Drill| match &*renewed.notes.get() {
            (answers, None) if answers.is_empty() => Err(Status::unknown("it still waits")),
            (answers, end) => Ok(answers.first().map(|it| it.ttl).ok_or_else(|| end.clone())),
        };
        let problem = match self
            .retry(MUST_SERVE, member, &format!("a renewal at {member} gets no answer"), has_answer)
            .await?
        {
            Ok(ttl) if (ttl > 0) == is_alive => return Ok(()),
            Ok(ttl) => format!(
                "gives a lease that {} a TTL of {ttl} s",
                if is_alive { "exists" } else { "was revoked" }
            ),
            Err(_) if self.may_have_refused() => return Ok(()),
            Err(end) => format!("has ended: {}", end.as_ref().map_or("", Status::message)),
        };
        Err((
            SAME_CONTENTS,
            Some(member),
            format!("a keep-alive stream that was parked on {member} {problem}"),
        ))
    }

    /// Releases the queue if it is still held, and returns whether the waiter holds it then.
    async fn check_waiter<T>(
        &mut self,
        [member, peer]: [Member; 2],
        queue: &mut Queue,
        call: &Call<T>,
    ) -> Outcome<bool> {
        let what = format!("the waiter of the {}", queue.name);
        let wrong = |problem: &str| {
            Err((
                SAME_CONTENTS,
                Some(member),
                format!("{what} that was parked on {member} {problem}"),
            ))
        };
        if std::mem::take(&mut queue.is_held) {
            if matches!(*call.notes.get(), Some(Ok(_))) {
                return wrong("succeeds beside its holder");
            }
            self.served(peer, self.at(peer).call(delete(queue.key(queue.holder)))).await?;
        }
        match self.result_of(LOCK_LIVE, member, &what, call).await? {
            Ok(_) if queue.has_waiter => Ok(true),
            Ok(_) => wrong("succeeds although its lease was revoked"),
            Err(status) if !queue.has_waiter && status.message().contains("session is expired") => {
                Ok(false)
            }
            Err(_) if self.may_have_refused() => Ok(false),
            Err(status) => wrong(&format!("fails: {}", status.message())),
        }
    }

    async fn check_observer_of(
        &mut self,
        member: Member,
        queue: &Queue,
        observer: &Listener<LeaderResponse>,
    ) -> Outcome {
        let key = Bytes::from(queue.key(queue.waiter));
        let has_seen = async |drill: &Drill| match &*observer.notes.get() {
            (seen, _)
                if seen.last().and_then(|it| it.kv.as_ref()).is_some_and(|kv| kv.key == key) =>
            {
                Ok(())
            }
            (_, Some(_)) if drill.may_have_refused() => Ok(()),
            (_, end) => Err(end.clone().unwrap_or_else(|| Status::unknown("it still waits"))),
        };
        let failure =
            format!("an observer that was parked on {member} does not get the new leader");
        self.retry(LOCK_LIVE, member, &failure, has_seen).await
    }

    /// A watcher gets every event that the reference has, unless it is told of a compaction of the next one.
    async fn check_watcher(
        &mut self,
        member: Member,
        start: i64,
        watcher: &Listener<pb::WatchResponse>,
        reference: &Listener<pb::WatchResponse>,
    ) -> Outcome {
        let has_ended = |it: &Listener<pb::WatchResponse>| {
            let (responses, end) = &*it.notes.get();
            end.is_some() || responses.iter().any(|response| response.canceled)
        };
        let is_right = async |drill: &Drill| {
            let (own, mut due) = (events(watcher), events(reference));
            due.retain(|event| revision(event) >= start);
            let compacted =
                watcher.notes.get().0.iter().map(|it| it.compact_revision).max().unwrap_or(0);
            let at = own.iter().zip(&due).take_while(|(own, due)| own == due).count();
            match (own.get(at), due.get(at)) {
                (None, None) => Ok(()),
                (Some(_), None) if has_ended(reference) => Ok(()),
                (None, Some(next)) if revision(next) <= compacted => Ok(()),
                (None, Some(_)) if has_ended(watcher) && drill.may_have_refused() => Ok(()),
                (own, due) => {
                    Err(Status::unknown(format!("{} instead of {}", own.show(), due.show())))
                }
            }
        };
        self.run.count_case(SAME_CONTENTS);
        let failure =
            format!("a watcher that was parked on {member} does not get the right events");
        self.retry(SAME_CONTENTS, member, &failure, is_right).await
    }
}
