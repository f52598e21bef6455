//! The simulated member processes: start, kill, pause, power loss and restart.

use std::sync::Arc;
use std::time::Duration;

use mettle_cluster::members;
pub use mettle_cluster::members::Condition;
use mettle_reports::timeline::Stop;
use mettle_scenarios::Plan;
use mettle_world::disk::{FileClass, PowerLoss, PowerLossEffect};
use mettle_world::environment::Environment;
use mettle_world::member::Member;
use mettle_world::stream::FaultId;

use crate::custom::Custom;
use crate::forward::forward;
use crate::observe::Observer;
use crate::system::{CommandLine, System};
use crate::targets;

/// The processes of all members. Clones share the same state.
#[derive(Clone)]
pub struct Cluster(members::Cluster);

impl Cluster {
    /// Starts the voters of a plan.
    pub fn start(
        system: &Arc<dyn System>,
        plan: &Arc<Plan>,
        environment: Environment,
        observer: &Observer,
    ) -> Cluster {
        let custom = Custom { system: system.clone(), ..Custom::default() };
        let target = targets::choose(&custom, None, None);
        Cluster(members::Cluster::start(
            &target,
            &Arc::new(plan.clone().into()),
            environment,
            observer.inner(),
        ))
    }

    pub(crate) fn inner(&self) -> &members::Cluster {
        &self.0
    }

    /// Sets the member's flags, from its next start on.
    pub fn set_command_line(&self, number: Member, flags: CommandLine) {
        self.0.set_command_line(number, flags.into_flags());
    }

    /// Cuts a running member off from its disk and sockets by calling `fence`. This is safe from within the member's
    /// own poll. The caller must then have the tasks dropped ([`Cluster::drop_tasks`]).
    pub fn fence<T>(&self, number: Member, fence: impl FnOnce(&Environment) -> T) -> Option<T> {
        self.0.fence(number, fence)
    }

    forward! {
        /// Starts a member's process if it is down and no fault keeps it down.
        fn boot(number: Member);
        /// Starts a member after `delay`, unless it was started or taken down by a fault in the meantime.
        fn boot_after(number: Member, delay: Duration);
        /// Makes the member join an existing cluster, from its next start on.
        fn joins(number: Member);
        /// Makes the member listen on a different peer port, from its next start on.
        fn moves(number: Member);
        /// Sets or clears the member's backend quota, from its next start on.
        fn set_quota(number: Member, bytes: Option<u64>);
        /// Selects the previous or the current server version, from the member's next start on.
        fn set_program(number: Member, is_earlier: bool);
        /// Registers a new member id for a member with the observer.
        fn rename(number: Member, id: u64);
        /// Returns the boot number of the member's current or most recent process.
        fn life(number: Member) -> u64 = boot_number;
        /// Describes the state of a member's process, such as `up, boot 2`.
        fn process(number: Member) -> String;
        /// Returns the members whose process is running, in ascending order.
        fn running() -> Vec<Member>;
        /// Returns the members that the supervisor no longer restarts, in ascending order.
        fn gone() -> Vec<Member>;
        /// Returns the members that stay down because they rejected their own disk, in ascending order.
        fn refused() -> Vec<Member>;
        /// Returns the exits that the processes initiated themselves, as opposed to kills and requested stops.
        fn exits() -> Vec<Stop>;
        /// Kills the process; the page cache survives. The member stays down until [`Cluster::release`]. Returns `false` if
        /// it was not running.
        fn kill(number: Member, fault: FaultId) -> bool;
        /// Kills the process if it is running, and keeps the member down until [`Cluster::release`]. Returns `false` if the
        /// supervisor has given up on the member.
        fn take_down(number: Member, fault: FaultId) -> bool;
        /// Cuts the machine's power, and keeps the member down until [`Cluster::release`]. The page cache is lost even if
        /// the process was already down. Returns `None` if the supervisor has given up on the member.
        fn power_loss(fault: FaultId, number: Member, policy: PowerLoss) -> Option<PowerLossEffect>;
        /// Ends a fault's hold on a member, and starts the member unless another fault keeps it down.
        fn release(number: Member, fault: FaultId);
        /// Makes the supervisor drop the tasks of a fenced member and restart it after `down`.
        fn drop_tasks(number: Member, down: Duration);
        /// Requests a graceful stop. The member then stays down until [`Cluster::release`]. Returns `false` if the process
        /// is not running or is already stopping.
        fn stop(number: Member, fault: FaultId) -> bool;
        /// Marks a running member as being removed from the cluster. Its exit is then expected, and it stays down until
        /// [`Cluster::release`]. Returns `false` if it is not running.
        fn retire(number: Member, fault: FaultId) -> bool;
        /// Pauses the process. Returns `false` if it is not running.
        fn pause(number: Member, fault: FaultId) -> bool;
        /// Pauses the process and also stops its monotonic clock, like a machine suspend.
        fn suspend(number: Member, fault: FaultId) -> bool;
        /// Ends a fault's pause, and resumes the process unless another fault keeps it paused.
        fn resume(number: Member, fault: FaultId);
        /// Pauses a running member, or keeps a stopped one down, until [`Cluster::raise`].
        fn set_aside(number: Member, id: FaultId);
        /// Records that a disk fault targets these files of a member, so that it can explain a later exit.
        fn disk_fault(number: Member, fault: FaultId, files: FileClass);
        /// Forgets a fault whose damage is repaired: it explains no further exit. Does nothing for an unknown fault.
        fn forget_disk_fault(number: Member, fault: FaultId);
        /// Returns the files of a member that `fault` targets, if any.
        fn struck_files(number: Member, fault: FaultId) -> Option<FileClass> = targeted_files;
        /// Calls [`Cluster::raise`] for every member.
        fn raise_all();
        /// Resumes or starts a member regardless of any fault that holds it, and resets its restart limit.
        fn raise(number: Member);
        /// Kills all running members.
        fn end_all();
    }
}

#[cfg(test)]
mod tests;
