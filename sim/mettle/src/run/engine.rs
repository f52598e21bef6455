//! The process of an engine: it opens the engine, calls it from several threads, and closes it at a graceful stop.

use std::collections::BTreeSet;
use std::mem::ManuallyDrop;
use std::sync::{Arc, Weak, mpsc};
use std::thread;
use std::time::Duration;

use mettle_world::member::Member;

use super::Run;
use super::lanes::FINAL;
use super::traffic::RETRY;
use crate::Answer;
use crate::engine::{Open, Opened};

/// The interval at which the main thread looks for a stop, and for threads to start.
const POLL: Duration = Duration::from_millis(50);

impl Run {
    /// Returns after a graceful stop, or with the first error.
    pub(super) fn drive_engine(&self, member: Member, open: &Open) -> Result<(), String> {
        let now_ns = self.world.now_ns();
        self.state().pending.begin(FINAL, None, now_ns);
        self.state().node(member).opening_since_ns.get_or_insert(now_ns);
        let opened = open(&self.node(member)).map_err(|error| error.to_string());
        self.state().pending.end(FINAL, self.world.now_ns());
        self.state().node(member).opening_since_ns = None;
        self.spread_damage(&mut self.state(), member);
        // After an error, the process exits as in a crash, without closing the engine.
        let engine = ManuallyDrop::new(Arc::new(
            opened.inspect_err(|error| self.open_failed(member, error))?,
        ));
        self.state().engine = Arc::downgrade(&engine);
        self.read_back(&mut Arc::downgrade(&engine))?;
        self.serve(&Arc::downgrade(&engine))?;
        let engine =
            Arc::into_inner(ManuallyDrop::into_inner(engine)).expect("no call is under way");
        engine.close().map_err(|error| format!("`close` failed: {error}"))
    }

    pub(super) fn is_engine_stopping(&self) -> bool {
        self.system.is_engine() && self.state().node(Member::first()).stop.is_requested
    }

    fn read_back(&self, engine: &mut Weak<Opened>) -> Result<(), String> {
        let next_read = || self.state().traffic.read_back.next();
        while let Some(step) = next_read().filter(|_| !self.is_engine_stopping()) {
            match self.perform(FINAL, engine, &step) {
                Answer::Ok(()) => {}
                Answer::DidNotHappen => thread::sleep(RETRY),
                Answer::Unknown(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Runs a thread for each lane and each script, until a stop is requested and no call is under way.
    fn serve(&self, engine: &Weak<Opened>) -> Result<(), String> {
        let (failed, errors) = mpsc::channel();
        let (mut lanes, mut started) = (self.state().traffic.lanes(), BTreeSet::new());
        loop {
            let is_idle = self.is_engine_stopping() && engine.strong_count() == 1;
            if is_idle && !self.state().node(Member::first()).has_failed_call {
                return Ok(());
            }
            if self.state().origin_ns.is_some() {
                for lane in lanes.drain(..) {
                    let (run, mut engine, failed) = (self.clone(), engine.clone(), failed.clone());
                    thread::spawn(move || {
                        run.drive(lane, &mut engine).map(|error| failed.send(error))
                    });
                }
            }
            let due = self.state().scripts.clone();
            for script in due.into_iter().filter(|script| started.insert(*script)) {
                let run = self.clone();
                thread::spawn(move || run.run_script(script));
            }
            if let Ok(error) = errors.recv_timeout(POLL) {
                return Err(error);
            }
        }
    }
}
