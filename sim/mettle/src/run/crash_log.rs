//! Records each crash, and copies the disk of the one that is to be exported.

use mettle_checker::display::time;
use mettle_world::disk::Image;
use mettle_world::member::Member;

use super::{Run, State};
use crate::crash::Crash;

#[derive(Default)]
pub(crate) struct CrashLog {
    pub(crate) all: Vec<Crash>,
    /// The index of the crash whose disk is wanted. Copying all would keep every deleted file in memory.
    pub(super) wanted: Option<usize>,
    pub(crate) disk: Option<Image>,
}

impl Run {
    pub(super) fn record_crash(&self, state: &mut State, member: Member, fault: Option<&str>) {
        let (at_ns, fault) = (self.world.now_ns(), fault.map(str::to_owned));
        state.crashes.all.push(Crash { node: member.into(), at_ns, fault, lost: None, hash: None });
    }

    /// Adds what a power loss took to the crash that was just recorded.
    pub(super) fn record_loss(&self, member: Member) {
        let loss = self.world.disk.last_loss(member);
        let dated = |(index, line): (usize, &String)| match loss.unsynced_since_ns(index) {
            Some(ns) => format!("{line}; it had unsynced changes since {}", time(ns)),
            None => line.clone(),
        };
        let mut lines: Vec<String> = loss.lines().iter().enumerate().map(dated).collect();
        lines.extend(lines.is_empty().then(|| loss.to_string()));
        self.state().crashes.all.last_mut().expect("the crash was recorded").lost = Some(lines);
    }

    /// Completes the record of a node's last crash, before it starts or crashes again. Faults may alter its disk until
    /// then.
    pub(super) fn complete_crash(&self, member: Member) {
        let CrashLog { all, wanted, disk } = &mut self.state().crashes;
        let last = all.iter().rposition(|it| it.node == u32::from(member));
        let Some(index) = last.filter(|index| all[*index].hash.is_none()) else { return };
        all[index].hash = Some(format!("{:032x}", self.world.trace.hash()));
        if *wanted == Some(index) {
            *disk = Some(self.world.disk.snapshot(member));
        }
    }
}
