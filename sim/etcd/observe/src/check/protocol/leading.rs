//! Checks a leader's messages against the responses that it has received from its followers in the term.

use std::collections::BTreeMap;

use mettle_platform::hook::{MessageKind, MessageSummary, RaftState};
use mettle_scenarios::checks;

use super::{Cases, MaybeViolation, Step, describe, report_if};

/// What a member has sent and received as leader in one term.
#[derive(Debug, Default)]
pub(super) struct LeaderChecks {
    term: u64,
    followers: BTreeMap<u64, Follower>,
    /// The highest index sent to any follower.
    sent: u64,
    /// The highest index that a follower was allowed to commit first.
    announced: u64,
    /// The latest `ReadIndex` round sent in a heartbeat.
    round: u64,
    /// Ticks since the last heartbeat.
    silent_ticks: u32,
    /// Ticks in the term.
    ticks: u64,
    /// Consecutive ticks at which no quorum had responded within the election timeout.
    lonely_ticks: u32,
    /// Pending `ReadIndex` requests, by requester id and request context.
    requests: BTreeMap<(u64, Vec<u8>), ReadIndexRequest>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Follower {
    /// The follower's match index.
    accepted: u64,
    /// The latest `ReadIndex` round that the follower has acknowledged.
    round: u64,
    /// The last index of the latest append sent to the follower.
    sent: u64,
    /// Whether the follower's last acknowledgement was for exactly `sent` and was not stale, so nothing is in flight.
    is_idle: bool,
    /// The tick of this term at which the follower's last message arrived.
    last_seen_tick: Option<u64>,
    /// The first tick of this term at which it was a voter, or 0 if it was one in the election.
    voter_since_tick: Option<u64>,
}

/// The leader's `ReadIndex` round and commit index when a request first arrived.
#[derive(Clone, Copy, Debug)]
struct ReadIndexRequest {
    round: u64,
    commit: u64,
    /// Pending copies of the request, since the network may duplicate it.
    copies: u32,
}

impl LeaderChecks {
    fn enter(&mut self, term: u64) {
        if term != self.term {
            *self = LeaderChecks { term, ..LeaderChecks::default() };
        }
    }

    pub(super) fn tick(&mut self, own: &RaftState<'_>, cases: &mut Cases) -> MaybeViolation {
        self.enter(own.term);
        self.ticks += 1;
        for id in own.voters {
            self.followers.entry(*id).or_default().voter_since_tick.get_or_insert(self.ticks);
        }
        // The silence of a voter that was added in this term counts from then.
        let is_new = |id| {
            let since = self.follower(id).voter_since_tick.unwrap_or(0);
            since > 0 && self.ticks - since < u64::from(own.election_ticks)
        };
        let responsive = own
            .voters
            .iter()
            .filter(|id| **id == own.id || self.is_responsive(own, **id) || is_new(**id));
        let is_lonely = own.leader == own.id && 2 * responsive.count() <= own.voters.len();
        self.lonely_ticks = if is_lonely { self.lonely_ticks + 1 } else { 0 };
        cases.add(checks::CHECK_QUORUM, is_lonely && self.ticks > u64::from(own.election_ticks));
        if self.lonely_ticks > own.election_ticks {
            let reason = format!(
                "is still leader of term {} after two election timeouts without responses from a quorum",
                own.term
            );
            return Some((checks::CHECK_QUORUM, reason));
        }
        let is_due = own.leader == own.id && own.voters.iter().any(|id| *id != own.id);
        self.silent_ticks = if is_due { self.silent_ticks + 1 } else { 0 };
        cases.add(checks::HEARTBEATS, is_due);
        report_if(self.silent_ticks > own.heartbeat_ticks, checks::HEARTBEATS, || {
            format!(
                "is leader of term {} but sent no heartbeat within its interval of {} ticks",
                own.term, own.heartbeat_ticks
            )
        })
    }

    pub(super) fn receive(&mut self, own: &RaftState<'_>, incoming: MessageSummary) {
        self.enter(own.term);
        if own.leader != own.id {
            // These are the voters that elect it.
            for id in own.voters {
                self.followers.entry(*id).or_default().voter_since_tick = Some(0);
            }
        }
        if incoming.term != own.term || own.leader != own.id {
            return;
        }
        let follower = self.followers.entry(incoming.peer).or_default();
        follower.last_seen_tick = Some(self.ticks);
        match incoming.word {
            MessageKind::Accepted(index) => {
                follower.is_idle = index == follower.sent && index >= follower.accepted;
                follower.accepted = follower.accepted.max(index);
            }
            MessageKind::HeartbeatAnswer(round) => follower.round = follower.round.max(round),
            _ => {}
        }
    }

    pub(super) fn send(&mut self, sent: MessageSummary, cases: &mut Cases) -> MaybeViolation {
        let MessageSummary { peer, term, word } = sent;
        let needed = match word {
            MessageKind::Append { last, .. } | MessageKind::Committed(last) => {
                self.enter(term);
                self.followers.entry(peer).or_default().sent = last;
                self.sent = self.sent.max(last);
                return None;
            }
            MessageKind::Heartbeat { commit, round } => {
                self.enter(term);
                (self.round, self.silent_ticks) = (self.round.max(round), 0);
                commit
            }
            MessageKind::TimeoutNow => self.sent,
            _ => return None,
        };
        let accepted = self.follower(peer).accepted;
        cases.add(checks::MATCH_INDEX, needed > 0);
        report_if(accepted < needed, checks::MATCH_INDEX, || {
            format!(
                "sent {} to {peer:016x} in term {term}, which requires match index {needed}, but the \
                 follower has acknowledged only {accepted}",
                describe(word)
            )
        })
    }

    /// Checks the appends that a leader sent in reaction to a follower's response.
    pub(super) fn acted(
        &self,
        step: &Step,
        outgoing: &[MessageSummary],
        cases: &mut Cases,
    ) -> MaybeViolation {
        let Step { incoming, own, is_from_voter } = *step;
        if incoming.term != own.term || own.leader != own.id {
            return None;
        }
        let follower = self.follower(incoming.peer);
        let next = outgoing.iter().find_map(|note| match note.word {
            MessageKind::Append { prev, .. } if note.peer == incoming.peer => Some(prev),
            _ => None,
        });
        let reason = match (incoming.word, next) {
            (MessageKind::Rejected(hint), Some(prev)) => (prev > hint.max(follower.accepted)).then(|| {
                format!(
                    "ignored a rejection hint: {:016x} reported a match up to index {hint} at most, but the \
                     next append follows index {prev}",
                    incoming.peer
                )
            }),
            // Truncated entries are sent as a snapshot, and entries that are not yet durable may be held back.
            (MessageKind::Accepted(index), _)
                if follower.is_idle
                    && is_from_voter
                    && (own.first..own.durable).contains(&index) =>
            {
                next.is_none().then(|| {
                    format!(
                        "sent no further entries after {:016x} acknowledged index {index}, although its own \
                         log is durable up to {}",
                        incoming.peer, own.durable
                    )
                })
            }
            _ => return None,
        };
        cases.add(checks::CATCHES_UP, true);
        Some((checks::CATCHES_UP, reason?))
    }

    pub(super) fn announces(&mut self, durable: u64) {
        self.announced = self.announced.max(durable);
    }

    pub(super) fn asked(&mut self, own: &RaftState<'_>, by: u64, name: &[u8]) {
        self.enter(own.term);
        if own.leader == own.id {
            let commit = own.commit.max(self.announced);
            let first = ReadIndexRequest { round: self.round, commit, copies: 0 };
            self.requests.entry((by, name.to_vec())).or_insert(first).copies += 1;
        }
    }

    pub(super) fn confirms(
        &mut self,
        own: &RaftState<'_>,
        by: u64,
        name: &[u8],
        index: u64,
        cases: &mut Cases,
    ) -> MaybeViolation {
        let key = (by, name.to_vec());
        let request = self.requests.remove(&key)?;
        if request.copies > 1 {
            self.requests.insert(key, ReadIndexRequest { copies: request.copies - 1, ..request });
        }
        // The requester counts too: its request shows that it knew of no later leader.
        let is_witness =
            |id: u64| id == own.id || id == by || self.follower(id).round > request.round;
        let witnesses = own.voters.iter().filter(|id| is_witness(**id)).count();
        let (voters, commit) = (own.voters.len(), request.commit);
        cases.add(checks::READS_CONFIRMED, true);
        report_if(2 * witnesses <= voters || index < commit, checks::READS_CONFIRMED, || {
            let problem = if index < commit {
                format!("entry {commit} may have been committed at the request")
            } else {
                format!(
                    "only {witnesses} of {voters} voters have confirmed it as leader since the request"
                )
            };
            format!("returned read index {index} in term {}, although {problem}", own.term)
        })
    }

    pub(super) fn chooses(
        &mut self,
        own: &RaftState<'_>,
        transferee: u64,
        cases: &mut Cases,
    ) -> MaybeViolation {
        self.enter(own.term);
        let is_fit = own.voters.contains(&transferee) && self.is_responsive(own, transferee);
        cases.add(checks::TRANSFEREE_ALIVE, true);
        report_if(!is_fit, checks::TRANSFEREE_ALIVE, || {
            format!(
                "chose {transferee:016x} as its successor, which is not a voter or has not responded within an \
                 election timeout"
            )
        })
    }

    /// Returns whether a message from follower `id` arrived within the last election timeout.
    fn is_responsive(&self, own: &RaftState<'_>, id: u64) -> bool {
        let last_seen_tick = self.follower(id).last_seen_tick;
        last_seen_tick.is_some_and(|at| self.ticks - at <= u64::from(own.election_ticks))
    }

    fn follower(&self, id: u64) -> Follower {
        self.followers.get(&id).copied().unwrap_or_default()
    }
}
