//! The faults that wait to be injected into a member's own code: stalls of a task, and alterations of the state.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

use mettle_platform::BoxFuture;
use mettle_platform::hook::StatePart;
use mettle_world::member::Member;
use tokio::sync::oneshot;

use super::Observer;

#[derive(Default)]
pub(super) struct Internal {
    stalls: Vec<Stall>,
    pub(super) holds: Vec<super::windows::Hold>,
    alterations: BTreeMap<Member, StatePart>,
    /// The members whose state is altered. Their digests are expected to differ.
    pub(super) altered: BTreeSet<Member>,
}

struct Stall {
    task: &'static str,
    members: Vec<Member>,
    began: oneshot::Sender<Stalled>,
}

/// A stalled task of `member`. It resumes when this value is dropped.
pub struct Stalled {
    pub member: Member,
    _resume: oneshot::Sender<()>,
}

impl Observer {
    /// Stalls the task with this name when it next runs on one of `members`, unless the receiver is dropped first.
    pub fn stall_next(
        &self,
        task: &'static str,
        members: Vec<Member>,
    ) -> oneshot::Receiver<Stalled> {
        let (began, stalled) = oneshot::channel();
        self.state().internal.stalls.push(Stall { task, members, began });
        self.0.has_internal.store(true, Ordering::Relaxed);
        stalled
    }

    /// Makes a member alter its state when it next applies an entry.
    pub fn alter(&self, member: Member, part: StatePart) {
        self.state().internal.alterations.insert(member, part);
        self.0.has_internal.store(true, Ordering::Relaxed);
    }

    /// Returns whether a member's state is altered, or is about to be.
    pub fn is_altered(&self, member: Member) -> bool {
        let Internal { alterations, altered, .. } = &self.state().internal;
        alterations.contains_key(&member) || altered.contains(&member)
    }

    /// Returns the calling member, unless no such fault was ever armed. This is checked at every poll of a task.
    fn affected_member(&self) -> Option<Member> {
        self.0.has_internal.load(Ordering::Relaxed).then(|| self.current_member())?
    }

    pub(super) fn take_stall(&self, task: &'static str) -> Option<BoxFuture<'static, ()>> {
        let member = self.affected_member()?;
        let stalls = &mut self.state().internal.stalls;
        stalls.retain(|stall| !stall.began.is_closed());
        let at = stalls.iter().position(|it| it.task == task && it.members.contains(&member))?;
        let (resume, resumed) = oneshot::channel();
        stalls.remove(at).began.send(Stalled { member, _resume: resume }).ok()?;
        Some(Box::pin(async move { resumed.await.unwrap_or_default() }))
    }

    pub(super) fn take_alteration(&self) -> Option<StatePart> {
        let member = self.affected_member()?;
        let internal = &mut self.state().internal;
        let part = internal.alterations.remove(&member)?;
        internal.altered.insert(member);
        Some(part)
    }
}
