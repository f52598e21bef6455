//! Incidents that copy, damage or misread single files of a data directory.

use mettle_observe::model::Role;
use mettle_observe::wal::WalSource as _;
use mettle_world::disk::{DiskFault, FileClass, Volume};
use mettle_world::member::Member;
use mettle_world::stream::FaultId;

use super::process::Stop;
use super::writes::MARKER;
use super::{Drill, MACHINES, Outcome};
use crate::action::operator::oracle::{Directory, Node};

/// The file in which a member keeps that file's time of creation.
const STAMP: &str = "wal/birth";
/// The id of the read errors.
const MISREAD: FaultId = FaultId(u32::MAX - 62);

impl Drill {
    /// Moves a member's directory with `cp -a`. Unless the operator deletes the stamp, it must distrust its files.
    pub(super) async fn copy_files(&mut self) -> Outcome {
        for machine in MACHINES.map(Member::of) {
            self.disks().with(machine, |volume, _| volume.tell_births());
        }
        let member = self.pick_node(|_| true);
        self.stop(&[member]).await;
        self.start_rest().await?;
        self.stop(&[member]).await;
        self.step(member, format!("replace the files of {member} with copies"));
        self.put_back(member, &self.operator.copy(member).copied_at(self.run.now_ns()));
        let is_only_voter = self.node(member).is_voter && self.situation.voters() == 1;
        // Without another copy of the keys, there is nothing to repair it from.
        let has_source = self.situation.select(Node::is_data_voter).len() > 1;
        if self.one_in(3) || !(is_only_voter || has_source) {
            self.remove_stamp(member);
        } else if is_only_voter {
            self.node(member).directory = Directory::CopyOfOnlyVoter;
        } else {
            self.node(member).directory = Directory::OldCopy;
            // A member that had not noticed would make up a quorum.
            let stopped = self.some_of(self.others(member));
            self.stop(&stopped).await;
        }
        self.start(member).await;
        self.verify().await?;
        self.start_rest().await?;
        self.reunite().await
    }

    /// Tells a stopped member that its copied files are its latest.
    pub(super) fn remove_stamp(&mut self, member: Member) {
        self.step(member, format!("delete the file `{STAMP}` of {member}"));
        self.put_back(member, &self.operator.copy(member).without(STAMP));
        self.node(member).directory = Directory::Intact;
    }

    /// Damages one place in a WAL. Its member must repair it from the others, or refuse to start if there are none.
    pub(super) async fn damage_wal(&mut self) -> Outcome {
        let member = self.pick_node(|it| it.role != Role::Arbiter);
        let is_alone = self.all() == [member];
        if !is_alone && !self.can_spare(&[member]) {
            return self.misread().await;
        }
        // The marker is then in the last batch, where rot resembles a torn write.
        let now_ns = self.run.now_ns();
        self.mark(member, now_ns).await?;
        let written = self.read(member).await?;
        self.stop_by(member, Stop::Kill).await;
        let whole = self.operator.copy(member);
        let segments = whole
            .files()
            .map(|(path, _)| path)
            .filter(|it| it.starts_with("wal/") && is_segment(it));
        let segments: Vec<String> = segments.map(str::to_owned).collect();
        self.separate_from_checks(member);
        let is_damaged = match (self.stream.below(if is_alone { 1 } else { 3 }), &segments[..]) {
            (1, [_, .., missing, _]) => {
                self.step(member, format!("delete `{missing}` of {member}"));
                self.put_back(member, &whole.clone().without(missing));
                true
            }
            (1 | 2, _) => self.corrupt_header(member),
            _ => {
                let is_hit = self.corrupt_write(member, written.value(MARKER).unwrap_or_default());
                if is_hit {
                    self.step(member, format!("corrupt the last write in the WAL of {member}"));
                }
                is_hit
            }
        };
        self.contents.insert(0, written);
        if is_damaged {
            self.node(member).directory = Directory::WalLost;
            self.faults.tampered.insert(member);
            self.run.ledger.count("drill: damaged WAL".to_owned(), 1);
        }
        self.start(member).await;
        self.verify().await?;
        if is_damaged && is_alone {
            self.step(member, format!("give {member} its undamaged files back"));
            self.put_back(member, &whole);
            self.node(member).directory = Directory::Intact;
        }
        self.start_rest().await
    }

    /// Corrupts the header of a member's first WAL segment. Sometimes no small file names the member either.
    fn corrupt_header(&mut self, member: Member) -> bool {
        self.step(member, format!("corrupt the first header in the WAL of {member}"));
        if self.one_in(2) {
            self.step(member, format!("delete the files `identity` and `members` of {member}"));
            let image = self.operator.copy(member).without("identity").without("members");
            self.put_back(member, &image);
            self.set_joining_flags(member);
        }
        let (fault, at) = (self.operator.fault, self.stream.below(32));
        self.disks().with(member, |volume, now_ns| {
            let files = volume.durable_files(now_ns, "wal");
            let first = files.iter().find(|(name, ..)| is_segment(name)).map(|it| it.1);
            first.inspect(|file| volume.rot_at(now_ns, fault, *file, at)).is_some()
        })
    }

    /// Flips a bit in the WAL's write of `value`, but not in the value. Returns `false` unless the last segment has it.
    pub(super) fn corrupt_write(&self, member: Member, value: &[u8]) -> bool {
        let (fault, valid) = (self.operator.fault, self.valid_bytes(member));
        let find = |volume: &mut Volume, now_ns| {
            let files = volume.durable_files(now_ns, "wal");
            let (_, file, bytes) = files.into_iter().rfind(|(name, ..)| is_segment(name))?;
            Some((file, bytes.windows(value.len()).take(valid).position(|it| it == value)?))
        };
        self.disks().with(member, |volume, now_ns| {
            let found = find(volume, now_ns);
            found
                .inspect(|(file, at)| volume.rot_at(now_ns, fault, *file, *at as u64 - 1))
                .is_some()
        })
    }

    /// Returns how much of a member's last WAL segment is in use. The rest of a recycled one has stale writes.
    fn valid_bytes(&self, member: Member) -> usize {
        let Some(mut scan) = self.run.target.log_reader().map(|reader| reader()) else { return 0 };
        self.disks().log(member, &mut |segments| {
            for (number, _, bytes) in segments {
                scan.read(*number, bytes);
            }
        });
        scan.recycled_end().unwrap_or(usize::MAX)
    }

    /// Fails all reads of the state of some members, or of all, for a while. No write may be lost afterwards.
    pub(super) async fn misread(&mut self) -> Outcome {
        let group = if self.one_in(2) { self.all() } else { self.some_of(self.all()) };
        self.stop(&group).await;
        for &member in &group {
            self.step(member, format!("start {member}, whose state cannot be read"));
            self.separate_from_checks(member);
            let fault = DiskFault::ReadError { class: FileClass::State, sticky: true };
            self.disks().inject(MISREAD, member, fault);
            self.boot(member);
            self.node(member).is_running = true;
        }
        let length_ns = self.stream.between(1, 6) * self.election_ns;
        self.pause(length_ns).await;
        self.stop(&group).await;
        self.step(None, "end the read errors".to_owned());
        self.disks().heal(MISREAD);
        self.repairing.extend(&group);
        self.faults.tampered.extend(&group);
        for member in self.shuffled(group) {
            self.start(member).await;
        }
        self.verify().await
    }
}

fn is_segment(path: &str) -> bool {
    path.strip_suffix(".wal").is_some()
}
