//! Holds the server's tasks at a window: a probe between a read and the action that relies on it.

use std::sync::atomic::Ordering;

use mettle_platform::BoxFuture;
use mettle_scenarios::fault::Trigger;
use mettle_world::member::Member;
use tokio::sync::{mpsc, oneshot};

use super::{Observer, wake};
use crate::wait::RunEvent;

/// The most tasks that one gate holds. Further ones pass.
const HELD_MAX: usize = 256;

/// Receives a sender for each task that is held, which goes on when that is dropped. Closing it lets later tasks pass.
pub type Gate = mpsc::Receiver<oneshot::Sender<()>>;

pub(super) struct Hold {
    probe: &'static str,
    member: Option<Member>,
    held: mpsc::Sender<oneshot::Sender<()>>,
}

impl Observer {
    /// Holds the tasks that reach the window `probe` on `member`, or else in any member or the proxy.
    pub fn hold_window(&self, probe: &'static str, member: Option<Member>) -> Gate {
        let (held, gate) = mpsc::channel(HELD_MAX);
        self.state().internal.holds.push(Hold { probe, member, held });
        self.0.has_internal.store(true, Ordering::Relaxed);
        gate
    }

    /// Counts a window's probe. Every request passes several, so they are neither traced nor checked.
    pub(super) fn reach_window(&self, name: &'static str) {
        let (member, mut state) = (self.current_member(), self.state());
        *state.probes.entry(name).or_default() += 1;
        wake(state, member, |it| matches!(it, RunEvent::Trigger(Trigger::Probe(it)) if it == name));
        if let Some(member) = member
            && let Some(trap) = self.triggered_trap(member, name)
        {
            (trap.strike)(member);
        }
    }

    pub(super) fn take_hold(&self, probe: &'static str) -> Option<BoxFuture<'static, ()>> {
        self.0.has_internal.load(Ordering::Relaxed).then_some(())?;
        let member = self.current_member();
        let holds = &mut self.state().internal.holds;
        holds.retain(|it| !it.held.is_closed());
        let applies =
            |it: &&Hold| it.probe == probe && (it.member.is_none() || it.member == member);
        let (release, released) = oneshot::channel();
        holds.iter().find(applies)?.held.try_send(release).ok()?;
        Some(Box::pin(async move { released.await.unwrap_or_default() }))
    }
}
