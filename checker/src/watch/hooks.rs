//! The check functions registered for each hook, in the order of `WATCH_GUARANTEES`. The lists are built at
//! compile time because the hooks run for every event.

use super::WATCH_GUARANTEES;
use super::guarantee::{AtChange, AtEvent, AtResponse};

macro_rules! registered {
    ($place:ident, $asks:ty) => {{
        const COUNT: usize = {
            let (mut count, mut row) = (0, 0);
            while row < WATCH_GUARANTEES.len() {
                if WATCH_GUARANTEES[row].$place.is_some() {
                    count += 1;
                }
                row += 1;
            }
            count
        };
        const NOTHING: $asks = |_, _| Ok(());
        const REGISTERED: [$asks; COUNT] = {
            let mut registered = [NOTHING; COUNT];
            let (mut count, mut row) = (0, 0);
            while row < WATCH_GUARANTEES.len() {
                if let Some(ask) = WATCH_GUARANTEES[row].$place {
                    registered[count] = ask;
                    count += 1;
                }
                row += 1;
            }
            registered
        };
        &REGISTERED
    }};
}

/// The checks that run on each response that has events.
pub(super) const AT_RESPONSE: &[AtResponse] = registered!(response, AtResponse);

/// The checks that run on each event, in arrival order.
pub(super) const AT_EVENT: &[AtEvent] = registered!(event, AtEvent);

/// The checks that compare each event with the corresponding change in the replayed store.
pub(super) const AT_CHANGE: &[AtChange] = registered!(change, AtChange);
