//! Takes a thread to the point of a [hold](mettle_kernel::holds), and holds it there.

use mettle_kernel::holds::{Attempt, Hold, Place, Point, Site};
use mettle_ptrace::{Clock, Goal, Stop};

use super::{End, Thread};
use crate::guest::mix;

/// Threads have their own stacks, so only this part of a stack pointer says how deep a call is.
const DEPTH_MASK: u64 = 0xfff;

fn shorten(hash: u64) -> u32 {
    (mix(hash, 0) >> 32) as u32
}

impl Thread<'_> {
    /// Decides about a hold. If the thread `is_leaving` its stop, the point may lie before its next one.
    pub(super) fn attempt_hold(&mut self, is_leaving: bool) -> Result<Option<Attempt>, End> {
        if !self.sys.may_hold() {
            return Ok(None);
        }
        let registers = *self.guest().registers(self.caller.registers);
        let place = mix(mix(registers.rip, registers.rsp & DEPTH_MASK), is_leaving.into());
        let coarse = shorten(mix(registers.rip, is_leaving.into()));
        match self.sys.attempt_hold(Place { exact: shorten(place), coarse }, is_leaving) {
            Some(Attempt::Hold(hold)) if hold.point == Point::Stop => {
                self.hold(hold)?;
                if is_leaving {
                    self.deliver_pending(None)?;
                }
                Ok(None)
            }
            attempt => Ok(attempt),
        }
    }

    pub(super) fn hold(&mut self, hold: Hold) -> Result<(), End> {
        let site = Site::Code(self.guest().locate(self.caller.registers)?);
        self.sys.hold_thread(hold, site);
        Ok(())
    }

    /// Runs the thread to its next stop. If that is the point of the attempt, it also returns the hold.
    pub(super) fn resume(
        &mut self,
        clock: &mut Clock,
        attempt: Option<Attempt>,
    ) -> mettle_ptrace::Result<(Stop, Option<Hold>)> {
        let mut guest = self.guest();
        let (mut hold, steps) = match attempt {
            None => return Ok((guest.resume(self.caller.registers, clock)?, None)),
            Some(Attempt::Hold(hold)) => (hold, None),
            Some(Attempt::Atomics { hold, steps }) => (hold, Some(steps)),
        };
        let wanted = steps.is_none().then_some(hold.point);
        let mut passed = Vec::new();
        let mut accept = |address, place| {
            let passes = passed.iter().filter(|earlier| **earlier == address).count() as u32;
            passed.push(address);
            hold.point = Point::Atomic { address, passes };
            wanted.map_or_else(
                || self.sys.chooses_atomic(shorten(place)),
                |point| point == hold.point,
            )
        };
        let goal = match wanted {
            Some(Point::Steps(steps)) => Goal::Steps(steps),
            Some(Point::Atomic { address, .. }) => {
                Goal::Atomic { only: Some(address), steps: 0, accept: &mut accept }
            }
            Some(Point::Stop) => Goal::Steps(0),
            None => Goal::Atomic { only: None, steps: steps.unwrap_or(0), accept: &mut accept },
        };
        let stop = guest.resume_toward(self.caller.registers, clock, Some(goal))?;
        self.sys.charge_attempt(guest.take_effort());
        Ok((stop, (stop == Stop::Goal).then_some(hold)))
    }
}
