//! Checks the leader's side of a leadership transfer (Ongaro's Raft dissertation, section 3.10).

use mettle_platform::hook::{Fact, MessageKind, RaftEvent};
use mettle_scenarios::checks;

use super::{Cases, Event, MaybeViolation, report_if};

/// The transfer that the member began within the last election timeout, if it still leads and has not cancelled it.
#[derive(Debug, Default)]
pub(super) struct TransferChecks(Option<Transfer>);

#[derive(Debug)]
struct Transfer {
    to: u64,
    ticks: u32,
    /// The leader's last index when it first reported its state during the transfer.
    last: Option<u64>,
}

impl TransferChecks {
    pub(super) fn on(&mut self, event: Event<'_>, cases: &mut Cases) -> MaybeViolation {
        match event {
            Event::Fact(Fact::Other { what: "begins transfer", number }) => {
                cases.add(checks::TRANSFER_BOUNDS, true);
                self.0 = Some(Transfer { to: number, ticks: 0, last: None });
            }
            Event::Fact(
                Fact::SteppedDown { .. } | Fact::Other { what: "cancels transfer", .. },
            ) => self.0 = None,
            Event::Raft(RaftEvent::Says(sent)) if sent.word == MessageKind::TimeoutNow => {
                let is_stray = self.0.as_ref().is_none_or(|it| it.to != sent.peer);
                return report_if(is_stray, checks::TRANSFER_BOUNDS, || {
                    format!(
                        "sent TimeoutNow to {:016x}, which is not the target of a recent transfer",
                        sent.peer
                    )
                });
            }
            Event::Raft(event @ (RaftEvent::Tick(own) | RaftEvent::Hears(own, _))) => {
                let transfer = self.0.as_mut()?;
                let last = *transfer.last.get_or_insert(own.last);
                // The tick in which a transfer begins may count towards its timeout.
                let has_grown = transfer.ticks + 1 < own.election_ticks && own.last > last;
                transfer.ticks += u32::from(matches!(event, RaftEvent::Tick(_)));
                self.0.take_if(|it| it.ticks > own.election_ticks);
                return report_if(has_grown, checks::TRANSFER_BOUNDS, || {
                    format!("appended entry {} during a leadership transfer", last + 1)
                });
            }
            _ => {}
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use mettle_platform::hook::RaftState;

    use super::*;
    use crate::fixture::{FOLLOWS, message};

    #[test]
    fn a_transfer_stops_the_log_and_times_out() {
        let holds = |events: &[RaftEvent<'_>]| {
            let mut checks = TransferChecks(Some(Transfer { to: 2, ticks: 0, last: None }));
            events.iter().all(|it| checks.on(Event::Raft(it), &mut Cases::default()).is_none())
        };
        let tick = |last| RaftEvent::Tick(RaftState { last, election_ticks: 3, ..FOLLOWS });
        let order = |to| RaftEvent::Says(message(to, 5, MessageKind::TimeoutNow));
        assert!(holds(&[tick(9), order(2), tick(9), tick(9), tick(10)]));
        assert!(!holds(&[order(3)]) && !holds(&[tick(9), tick(10)]));
        assert!(!holds(&[tick(9), tick(9), tick(9), tick(9), order(2)]));
    }

    #[test]
    fn a_cancelled_transfer_frees_the_log_and_has_no_target() {
        let mut checks = TransferChecks(Some(Transfer { to: 2, ticks: 0, last: Some(9) }));
        let mut holds = |event: Event<'_>| checks.on(event, &mut Cases::default()).is_none();
        let grown = RaftEvent::Tick(RaftState { last: 10, election_ticks: 3, ..FOLLOWS });
        assert!(holds(Event::Fact(Fact::Other { what: "cancels transfer", number: 2 })));
        assert!(holds(Event::Raft(&grown)));
        assert!(!holds(Event::Raft(&RaftEvent::Says(message(2, 5, MessageKind::TimeoutNow)))));
    }
}
