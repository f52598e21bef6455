//! The actions that have a [declaration](mettle_scenarios::kinds::Declaration) instead of a variant, one file each.
//!
//! To add one, write a file with its declaration, its function and a [`register!`](super::registry::register), and
//! name the file here. An action that a shipped scenario names is declared in [`mettle_scenarios::kinds::shipped`].

#[cfg(madsim)]
pub(super) mod freeze_thread;
#[cfg(madsim)]
mod hold_threads;
#[cfg(madsim)]
mod hold_window;
mod phase_requests;
#[cfg(madsim)]
mod request_burst;
pub(super) mod rolling_restart;
#[cfg(madsim)]
mod suspend_unevenly;
#[cfg(madsim)]
mod write_burst;
