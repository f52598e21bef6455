//! The initial worlds. Each is built by running the model itself.

use mettle_core::identity::Identity;

use super::disk::{Disk, Forgetting, Wal, bits};
use super::incidents::Incident;
use super::log::{Keyed, identity};
use super::process::INCARNATIONS;
use super::rules::Rule;
use super::{Action, Budget, MACHINES, Run, World};
use crate::server::startup::{Phase, Record, StateFault};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Shape {
    /// A sole voter that has never held a write.
    Unwritten,
    Sole,
    WithLearner,
    Pair,
    PairWithLearner,
    Three,
    /// Three voters, of which the last is an arbiter.
    WithArbiter,
    /// Three voters, of which the first founded the cluster alone.
    Grown,
}

/// A cluster that serves. Its old copies predate its write, and any added member.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cluster {
    pub shape: Shape,
    /// Otherwise the stores are still empty, and the WALs complete.
    pub is_compacted: bool,
    /// The flags were changed to `existing` after the first start.
    pub joins: bool,
}

impl Cluster {
    pub(super) fn new(shape: Shape) -> Cluster {
        Cluster { shape, is_compacted: true, joins: false }
    }

    pub(super) fn build(self, left: Budget) -> (String, World) {
        let (founders, who) = match self.shape {
            Shape::Unwritten => (1, "m1 serves alone, without a write"),
            Shape::Sole => (1, "m1 serves alone, with write 1"),
            Shape::WithLearner => (1, "m1 and its learner m2 serve, with write 1"),
            Shape::Pair => (2, "m1 and m2 serve, with write 1"),
            Shape::PairWithLearner => (2, "m1, m2 and their learner m3 serve, with write 1"),
            Shape::WithArbiter => (3, "m1, m2 and their arbiter m3 serve, with write 1"),
            Shape::Three => (3, "m1, m2 and m3 serve, with write 1"),
            Shape::Grown => (1, "m1 has added m2 and m3, and they serve, with write 1"),
        };
        // The first two members found the cluster, so that m2 leads it.
        let mut run = Run { broken: Some(Rule::AllFoundersAnswer), ..Run::default() };
        for (own, url) in run.world.machines.iter_mut().zip(1..) {
            (own.options.url, own.incarnation) = (url, INCARNATIONS * u64::from(url));
            own.options.listed = (1..=founders).filter(|_| url <= founders).collect();
        }
        run.world.machines[2].options.is_arbiter = self.shape == Shape::WithArbiter;
        run.start_all();
        let added: &[bool] = match self.shape {
            Shape::WithLearner | Shape::PairWithLearner => &[true],
            Shape::Grown => &[false, false],
            _ => &[],
        };
        for (m, is_learner) in (usize::from(founders)..).zip(added) {
            if !is_learner {
                run.back_up();
            }
            run.add(m, *is_learner).expect("the cluster has a leader");
            run.start_all();
        }
        run.back_up();
        if self.shape != Shape::Unwritten {
            let leader = run.world.leader().expect("the cluster has a leader");
            run.acknowledge(leader);
        }
        for own in run.world.machines.iter_mut().filter(|it| it.is_used()) {
            assert!(own.serves(), "{self:?} does not start");
            own.options.joins |= self.joins;
            if self.is_compacted {
                own.wal_mut().start = own.log().clone();
                own.disk.store.as_mut().unwrap().log = own.log().clone();
            }
        }
        let log = if self.is_compacted { "" } else { ", before any checkpoint" };
        let flags = if self.joins { ". The flags say `existing`" } else { "" };
        (format!("{who}{log}{flags}"), World { left, ..run.world })
    }
}

impl Run {
    fn back_up(&mut self) {
        for own in self.world.machines.iter_mut().filter(|it| it.serves() && it.backup.is_none()) {
            own.backup = Some(Keyed::new(own.disk.clone()));
        }
    }
}

/// A cluster, and what has happened to it while m1 was down.
type Surroundings = (Shape, &'static str, &'static [(usize, Incident)]);

const PEERS: [Surroundings; 7] = [
    (Shape::Sole, "No member dials it", &[]),
    (Shape::Unwritten, "Another cluster dials it", &[(0, Incident::StrayAdd)]),
    (Shape::WithLearner, "The learner runs", &[]),
    (Shape::Grown, "The others serve", &[]),
    (Shape::Three, "The others are down", &[(0, Incident::StopAll)]),
    (Shape::Three, "Only m2 runs", &[(2, Incident::Stop)]),
    (Shape::Three, "The others have removed m1", &[(0, Incident::Remove)]),
];

pub(super) fn phases(own: Identity) -> [Phase; 12] {
    use Phase::{
        Active, Blank, Conflict, Erasing, Forked, Installing, OldCopy, Removed, SettingAside,
    };
    use Phase::{WalDamaged, WalUnread, Wiped};
    let peer = Record::unknown_peer(own);
    [
        Blank,
        Active,
        Wiped,
        WalUnread,
        OldCopy,
        WalDamaged,
        SettingAside(1),
        Installing,
        Erasing,
        Forked,
        Conflict(peer),
        Removed,
    ]
}

const RECORDS: [&str; 5] =
    ["valid", "missing", "stale", "valid and reports a damaged store", "valid, set-aside/ full"];
const PARTS: [&str; 5] = ["intact", "absent", "fresh", "damaged", "old"];
const FLAGS: [&str; 8] = [
    "",
    "existing",
    "force",
    "existing force",
    "other",
    "other existing",
    "other force",
    "other existing force",
];

/// Returns every `stride`th combination of peers, phase, record, WAL, store and flags, for a stopped m1.
pub(super) fn directories(stride: usize, left: Budget) -> Vec<(String, World)> {
    let surroundings = PEERS.map(|(shape, peers, incidents)| {
        let (who, world) = Cluster::new(shape).build(Budget { incidents: 9, ..left });
        let mut run = Run { world, ..Run::default() };
        for (m, incident) in [(0, Incident::Stop)].iter().chain(incidents) {
            run.act(*m, Action::Suffer(*incident)).expect("the incident is possible");
            (1..MACHINES).for_each(|m| _ = run.act(m, Action::Elect));
        }
        (format!("{who}. m1 is stopped. {peers}"), World { left, ..run.world })
    });
    let sizes = [PEERS.len(), 12, RECORDS.len(), PARTS.len(), PARTS.len(), FLAGS.len()];
    let build = |mut number: usize| {
        let [peers, phase, record, wal, store, flags] = sizes.map(|size| {
            let digit = number % size;
            number /= size;
            digit
        });
        let (who, mut world) = surroundings[peers].clone();
        let own = &mut world.machines[0];
        let phase = phases(identity(own.wal().owner))[phase];
        let old = own.backup.clone().expect("every member has an old copy");
        set_phase(&mut own.disk, phase, RECORDS[record]);
        set_parts(&mut own.disk, &old, PARTS[wal], PARTS[store]);
        // These phases say that there never was a write, and nothing is left to contradict them.
        let is_unused =
            matches!(phase, Phase::Blank | Phase::Wiped | Phase::Erasing) && own.disk.copies() == 0;
        // Without a record and any contents, the directory is that of a first start that did not get far.
        let is_wiped = phase == Phase::Active
            && RECORDS[record] == "missing"
            && [wal, store].iter().all(|part| matches!(PARTS[*part], "absent" | "fresh"));
        own.disk.held.take_if(|_| is_unused || is_wiped);
        own.disk.is_full = RECORDS[record].contains("full");
        let has = |word| FLAGS[flags].contains(word);
        (own.options.joins, own.options.forces) = (has("existing"), has("force"));
        if has("other") {
            own.options.listed =
                if own.options.listed.len() == 1 { vec![1, 2, 3] } else { vec![1] };
        }
        let (record, wal, store, options) =
            (RECORDS[record], PARTS[wal], PARTS[store], &own.options);
        let files = format!(
            "Its phase is {phase:?}, its record {record}, its WAL {wal}, its store {store}"
        );
        (format!("{who}. {files}. It has {options:?}"), world)
    };
    (0..sizes.iter().product()).step_by(stride).map(build).collect()
}

fn set_phase(disk: &mut Disk, phase: Phase, condition: &str) {
    let mut record = Record {
        phase,
        boot: disk.wal.as_ref().unwrap().boot,
        ..Record::clone(disk.record.as_ref().unwrap())
    };
    record.state = condition.contains("damaged").then_some(StateFault::Damaged);
    if condition == "stale" {
        // An earlier release has since repaired the member, and removed the markers.
        record.boot.incarnation += 1;
    } else {
        disk.markers = bits(record.markers());
    }
    disk.record = (condition != "missing").then(|| Keyed::by_text(record));
}

fn set_parts(disk: &mut Disk, old: &Disk, log: &str, state: &str) {
    let (wal, mut store) = (disk.wal.take().unwrap(), disk.store.take().unwrap());
    disk.wal = match log {
        "absent" => None,
        "fresh" => {
            Some(Wal { owner: wal.owner, forgot: Some(Forgetting::Empty), ..Wal::default() })
        }
        "old" => old.wal.clone().map(|it| Wal { forgot: Some(Forgetting::OldCopy), ..it }),
        _ => Some(Wal { is_damaged: log == "damaged", ..wal }),
    };
    store.is_damaged = state == "damaged";
    match state {
        "fresh" => store.log = super::Log::default(),
        "old" => store.log = old.wal.as_ref().unwrap().log.clone(),
        _ => {}
    }
    disk.store = (state != "absent").then_some(store);
    // All that can be read is a copy from before the first write.
    disk.held.take_if(|_| log == "old" && state != "intact");
}
