//! The faults inside an incident: crashes after the effects of startup, and peers that go away meanwhile.
//!
//! They have a random stream of their own, so a listed step keeps its incident when they change.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use futures_util::future::join_all;
use mettle_api::etcdserverpb as pb;
use mettle_observe::model::Role;
use mettle_observe::observer::EffectTrap;
use mettle_scenarios::checks::SAME_CONTENTS;
use mettle_scenarios::time::SECOND;
use mettle_world::disk::{Keep, PowerLoss};
use mettle_world::environment::Environment;
use mettle_world::host::Host;
use mettle_world::member::Member;
use mettle_world::net::LinkFault;
use mettle_world::stream::{FaultId, Stream};

use super::process::{POLL_NS, Stop};
use super::writes::{MARKER, delete};
use super::{Drill, MACHINES, Outcome};
use crate::context::RunContext;

/// The effects after which peers go away. A member that has just begun to serve has the most to forget.
const TURNING_POINTS: [&str; 8] =
    ["open", "survey", "boot", "save", "fetch", "serve", "serve", "serve"];
/// Part of the error of a member that has lost its state, and knows of no peer.
const NO_SOURCE: &str = "no other member to copy";
/// The id of the rules that cut peers off.
const ISOLATION: FaultId = FaultId(u32::MAX - 63);

pub(super) struct Faults {
    pub(super) stream: Stream,
    /// Copies of each member's small files, since its directory was last replaced.
    pub(super) earlier_files: BTreeMap<Member, Vec<BTreeMap<String, Vec<u8>>>>,
    /// The members whose small files a fault has changed since they last served.
    pub(super) tampered: BTreeSet<Member>,
    environment: Environment,
    id: FaultId,
    traps: Arc<Mutex<Traps>>,
}

#[derive(Default)]
struct Traps {
    /// For each member, the number of effects that precede the one after which it crashes, and how it does.
    crashes: BTreeMap<Member, (u64, Stop)>,
    /// The members that have crashed, each with that effect.
    crashed: BTreeMap<Member, &'static str>,
    /// The members that have restarted themselves for a repair, and so know of their loss.
    aware: BTreeSet<Member>,
    /// The members that have erased their directories since this was last asked.
    erased: BTreeSet<Member>,
    departure: Option<Departure>,
}

/// Cuts `peers` off, once each of the `awaited` members knows of its loss and has then completed `effect`.
struct Departure {
    effect: &'static str,
    awaited: BTreeSet<Member>,
    peers: Vec<Member>,
}

fn lock(traps: &Mutex<Traps>) -> MutexGuard<'_, Traps> {
    traps.lock().expect("no holder panics")
}

fn cut_off(environment: &Environment, peers: &[Member], fault: LinkFault) {
    for &peer in peers {
        for other in MACHINES.map(Member::of).filter(|other| !peers.contains(other)) {
            for (from, to) in [(peer, other), (other, peer)] {
                environment.net.inject(ISOLATION, Host::Member(from), Host::Member(to), fault);
            }
        }
    }
}

impl Faults {
    pub(super) fn new(run: &RunContext, id: FaultId) -> Faults {
        Faults {
            stream: run.environment.streams.open("drill faults", id.0.into(), 0),
            earlier_files: BTreeMap::new(),
            tampered: BTreeSet::new(),
            environment: run.environment.clone(),
            id,
            traps: Arc::default(),
        }
    }

    pub(super) fn begin_incident(&mut self, run: &RunContext, position: u32) {
        self.stream =
            run.environment.streams.open("drill faults", self.id.0.into(), position.into());
        lock(&self.traps).aware.clear();
    }

    pub(super) fn trap(&self) -> EffectTrap {
        let (traps, environment, id) = (self.traps.clone(), self.environment.clone(), self.id);
        Arc::new(move |member, effect| {
            let traps = &mut *lock(&traps);
            traps.erased.extend((effect == "erase").then_some(member));
            if let Some(departure) = &mut traps.departure
                && departure.effect == effect
                && traps.aware.contains(&member)
                && departure.awaited.remove(&member)
                && departure.awaited.is_empty()
            {
                cut_off(&environment, &departure.peers, LinkFault::Cut);
            }
            match traps.crashes.get_mut(&member) {
                None => return,
                Some((effects @ 1.., _)) => return *effects -= 1,
                Some((_, Stop::PowerLoss)) => {
                    _ = environment.power_loss(id, member, PowerLoss::clean(Keep::Nothing));
                }
                Some(_) => environment.kill(member),
            }
            traps.crashes.remove(&member);
            traps.crashed.insert(member, effect);
        })
    }

    pub(super) fn one_in(&mut self, count: u64) -> bool {
        self.stream.below(count) == 0
    }

    pub(super) fn pick<T: Copy>(&mut self, among: &[T]) -> T {
        among[self.stream.below(among.len() as u64) as usize]
    }

    /// Sometimes makes a member crash after one of its next effects. A plain start has three, and a repair a dozen.
    pub(super) fn may_crash(&mut self, member: Member) {
        if self.one_in(3) {
            let effects_max = self.pick(&[4, 16]);
            let crash = (self.stream.below(effects_max), self.pick(&[Stop::Kill, Stop::PowerLoss]));
            lock(&self.traps).crashes.insert(member, crash);
        }
    }

    pub(super) fn disarm(&self, member: Member) {
        lock(&self.traps).crashes.remove(&member);
    }

    /// Returns the effect after which a member has crashed, if it has.
    pub(super) fn take_crash(&self, member: Member) -> Option<&'static str> {
        lock(&self.traps).crashed.remove(&member)
    }

    pub(super) fn take_erasure(&self, member: Member) -> bool {
        lock(&self.traps).erased.remove(&member)
    }

    pub(super) fn note_aware(&self, member: Member) {
        lock(&self.traps).aware.insert(member);
    }
}

impl Drill {
    /// Breaks the links between a member and its peers. Its clients still reach it.
    pub(super) fn isolate(&mut self, member: Member, fault: LinkFault) {
        self.step(member, format!("cut {member} off"));
        cut_off(&self.run.environment, &[member], fault);
    }

    pub(super) fn reconnect(&mut self) {
        self.step(None, "repair the network".to_owned());
        self.run.environment.net.heal(ISOLATION);
    }

    /// Makes a member the leader, cuts it off, and gives its log a tail that no peer has. Those entries change no key,
    /// so it does not matter whether they are ever committed.
    pub(super) async fn diverge(&mut self, member: Member) -> Outcome {
        self.step(member, format!("let {member} lead, and append entries that reach no peer"));
        let status = self.served(member, self.at(member).call(pb::StatusRequest {})).await?;
        let transfer =
            pb::MoveLeaderRequest { target_id: status.header.unwrap_or_default().member_id };
        for at in self.others(member) {
            // Only the leader accepts it.
            self.within(2 * self.election_ns, self.at(at).call(transfer)).await.ok();
        }
        self.pause(self.election_ns / 2).await;
        self.isolate(member, LinkFault::Cut);
        let writes =
            (0..self.faults.pick(&[3, 40, 90])).map(|_| self.at(member).call(delete("absent")));
        self.operator.client.within(self.election_ns / 2, join_all(writes)).await;
        Ok(())
    }

    /// Starts all members. Once the `damaged` ones know of their loss, their peers go away and they restart. They have no
    /// excuse for serving without a write then.
    pub(super) async fn start_and_interrupt(&mut self, damaged: &[Member]) -> Outcome {
        let mut peers = self.all();
        peers.retain(|member| !damaged.contains(member));
        let effect = self.faults.pick(&TURNING_POINTS);
        let departure =
            Departure { effect, awaited: damaged.iter().copied().collect(), peers: peers.clone() };
        lock(&self.faults.traps).departure = Some(departure);
        for member in self.shuffled(self.situation.select(|node| !node.is_running)) {
            self.start(member).await;
        }
        let until_ns = self.run.now_ns() + 2 * SECOND + 6 * self.election_ns;
        let is_awaiting = |drill: &Drill| {
            lock(&drill.faults.traps)
                .departure
                .as_ref()
                .is_some_and(|departure| !departure.awaited.is_empty())
        };
        while is_awaiting(self) && self.run.now_ns() < until_ns {
            self.pause(POLL_NS).await;
        }
        let has_departed = !is_awaiting(self);
        lock(&self.faults.traps).departure = None;
        if !has_departed {
            return Ok(());
        }
        let names: Vec<_> = peers.iter().map(Member::to_string).collect();
        self.step(
            None,
            format!("cut {} off after the effect `{effect}` of the others", names.join(" and ")),
        );
        self.run.ledger.count("drill: peers go away during a repair".to_owned(), 1);
        for &member in damaged {
            if !self.faults.one_in(6) {
                self.crash(member).await;
            }
        }
        self.pause(5 * self.election_ns).await;
        let outcome = self.check_none_lacks_a_write().await;
        self.reconnect();
        // The sole founder knows of no peer if it has lost its state and its list, and nobody dials it.
        if let [(founder, _)] = self.founding.cluster[..] {
            self.pause(2 * self.election_ns).await;
            self.exits.retain(|(member, reason)| *member != founder || !reason.contains(NO_SOURCE));
        }
        outcome
    }

    /// Checks that each member either waits, or has the latest write.
    pub(super) async fn check_none_lacks_a_write(&self) -> Outcome {
        let members = self.situation.select(|node| node.is_running && node.role != Role::Arbiter);
        let read = |member: &Member| {
            let range = pb::RangeRequest { key: MARKER.into(), ..Default::default() };
            self.within(self.election_ns, self.at(*member).call(range))
        };
        let latest = self.contents[&0].value(MARKER);
        self.run.count_case(SAME_CONTENTS);
        for (member, response) in members.iter().zip(join_all(members.iter().map(read)).await) {
            if response.is_ok_and(|range| range.kvs.first().map(|kv| &kv.value[..]) != latest) {
                return Err((
                    SAME_CONTENTS,
                    Some(*member),
                    format!("{member} serves without the latest acknowledged write"),
                ));
            }
        }
        Ok(())
    }
}
