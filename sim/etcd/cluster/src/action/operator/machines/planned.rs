//! The machines of the run's own cluster. The model, the observer and the supervisor learn of each step.

use std::time::Duration;

use mettle_observe::model::{Flags, Impairment};
use mettle_observe::wal::Damage;
use mettle_platform::Platform;
use mettle_world::disk::Image;
use mettle_world::member::Member;
use mettle_world::stream::FaultId;
use mettle_world::trace::Kind;

use super::{Machines, TIMEOUT};
use crate::action::operator::maintenance::markers::Markers;
use crate::action::repair;
use crate::context::RunContext;
use crate::target::{Placement, Settings};

/// The reserved fault id that keeps a process down while the operator has stopped it.
const STOPPED: FaultId = FaultId(u32::MAX - 16);

impl Machines for RunContext {
    const POLL: Duration = Duration::from_millis(50);
    const TOOL_TIMEOUT: Option<Duration> = Some(TIMEOUT);

    fn flags(&self, member: Member) -> Flags {
        self.model().machine(member).flags
    }

    fn set_flags(&mut self, member: Member, flags: Flags) {
        self.model().update(member, |it| it.flags = flags);
    }

    fn start(&mut self, member: Member) {
        self.model().update(member, |it| it.is_enabled = true);
        self.model().restore(member, Impairment::Stopped, self.now_ns());
        let args = self.flags(member).args(member, 1)[4..].join(" ");
        self.note(Kind::Fault, format_args!("the operator starts {member} {args}"));
        self.cluster.restart(member, STOPPED);
    }

    fn terminate(&self, member: Member) -> bool {
        self.model().set_impaired(member, Impairment::Stopped, true, self.now_ns());
        self.cluster.stop(member, STOPPED)
    }

    fn is_running(&self, member: Member) -> bool {
        self.cluster.running().contains(&member)
    }

    fn kill(&mut self, member: Member) {
        self.cluster.take_down(member, STOPPED);
        self.model().update(member, |it| it.is_enabled = false);
        self.model().set_impaired(member, Impairment::Stopped, true, self.now_ns());
    }

    fn replace_directory(&self, fault: FaultId, member: Member, image: Option<&Image>) {
        self.observer.disk_damaged(member, Damage::Once);
        Markers::of(self).displace(self, member);
        self.cluster.set_old_copy(member, false);
        self.cluster.set_copied(member, image.is_some());
        self.environment.disk.roll_back(fault, member, image.unwrap_or(&Image::default()));
        if image.is_some() {
            repair::inherit(self, member);
        } else {
            self.model().impair(member, Impairment::Wiped, self.now_ns());
            self.model().restore(member, Impairment::Wiped, self.now_ns() + 1);
        }
    }

    fn start_tool(&self, member: Member, on: Member) -> (Settings, Platform) {
        let settings = self.tool_settings(member, Placement::Flags(self.flags(member)));
        (settings, self.cluster.start_command(on))
    }

    fn end_tool(&self, on: Member, _has_written: bool) {
        self.environment.kill(on);
    }
}
