//! Holds the instances of the registered checks, and passes each event to them.

use mettle_world::member::Member;

use crate::check::{Check, Context, Event, Registration, Scope, Work};

/// The checks, in the order in which they see an event.
#[derive(Debug)]
pub(crate) struct Checks(Vec<Slot>);

#[derive(Debug)]
struct Slot {
    scope: Scope,
    new: fn() -> Box<dyn Check>,
    /// One instance per member for [`Scope::Process`], and otherwise a single one.
    instances: Vec<Option<Box<dyn Check>>>,
    has_ended: bool,
}

impl Default for Checks {
    fn default() -> Checks {
        Checks::matching(|_| true)
    }
}

impl Checks {
    pub(crate) fn matching(is_wanted: impl Fn(&Registration) -> bool) -> Checks {
        let mut all: Vec<_> =
            inventory::iter::<Registration>().filter(|it| is_wanted(it)).collect();
        // The order of linking varies.
        all.sort_by_key(|it| (it.rank, (it.name)()));
        let slot = |it: &Registration| Slot {
            scope: it.scope,
            new: it.new,
            instances: Vec::new(),
            has_ended: false,
        };
        Checks(all.into_iter().map(slot).collect())
    }

    /// Passes an event to the checks from position `first` on. If one leaves [work](Context::unlocked), returns that
    /// and the position at which to continue.
    pub(super) fn on(
        &mut self,
        first: usize,
        event: Event<'_>,
        at: &mut Context<'_>,
    ) -> Option<(Work, usize)> {
        for (position, slot) in self.0.iter_mut().enumerate().skip(first) {
            if slot.has_ended || slot.scope == Scope::Epoch && !at.in_epoch {
                continue;
            }
            let owner = if slot.scope == Scope::Process { at.member.index() } else { 0 };
            if slot.instances.len() <= owner {
                slot.instances.resize_with(owner + 1, || None);
            }
            let check = slot.instances[owner].get_or_insert_with(slot.new);
            if let violation @ Some((rule, _)) = check.on(event, at) {
                slot.has_ended = check.reports_once();
                if slot.has_ended {
                    at.model.end_check(rule);
                }
                at.report(violation);
            }
            if at.unlocked.is_some() {
                return at.unlocked.take().map(|work| (work, position + 1));
            }
        }
        None
    }

    pub(super) fn begin_process(&mut self, member: Member) {
        for slot in self.0.iter_mut().filter(|it| it.scope == Scope::Process) {
            slot.instances.get_mut(member.index()).map(Option::take);
        }
    }

    #[cfg(madsim)]
    pub(super) fn begin_epoch(&mut self) {
        for slot in self.0.iter_mut().filter(|it| it.scope == Scope::Epoch) {
            slot.instances.clear();
        }
    }
}
