//! The process of an engine: it opens the engine, calls it from several threads, and closes it at a graceful stop.
//!
//! The main thread holds one strong reference to the engine, and each call another. After an error none is dropped, so
//! the process exits as in a crash.

use std::collections::BTreeSet;
use std::mem::ManuallyDrop;
use std::sync::{Arc, Weak, mpsc};
use std::thread;
use std::time::Duration;

use serde_json::Value;

use super::{Duties, FINAL, Harness, Next, RETRY, with_sources};
use crate::engine::{Open, Opened};
use crate::script::Script;
use crate::{Answer, Context, Node};

/// The interval at which the main thread looks for a stop, and for threads to start.
const POLL: Duration = Duration::from_millis(50);

pub(super) struct Driver<'a> {
    pub(super) node: &'a Node,
    pub(super) harness: &'a Arc<dyn Harness>,
    pub(super) scripts: &'a [Script],
}

impl Driver<'_> {
    /// Returns after a graceful stop, or with the first error.
    pub(super) fn run(&self, open: &Open) -> Result<(), String> {
        self.harness.begin_open();
        let opened = open(self.node).map_err(|error| error.to_string());
        self.harness.end_open(opened.as_ref().err().cloned());
        let engine = ManuallyDrop::new(Arc::new(opened?));
        while let Some(op) = self.harness.begin_read() {
            thread::sleep(call(&**self.harness, &engine, FINAL, &op)?);
        }
        self.serve(&Arc::downgrade(&engine))?;
        let engine =
            Arc::into_inner(ManuallyDrop::into_inner(engine)).expect("no call is under way");
        engine.close().map_err(|error| format!("`close` failed: {}", with_sources(&*error)))
    }

    /// Runs a thread for each lane and each script, until a stop is requested and no call is under way.
    fn serve(&self, engine: &Weak<Opened>) -> Result<(), String> {
        let (failed, errors) = mpsc::channel();
        let (mut started_lanes, mut started_scripts) = (BTreeSet::new(), BTreeSet::new());
        loop {
            let Duties { is_stopping, lanes, scripts } = self.harness.duties();
            if is_stopping && engine.strong_count() == 1 {
                return Ok(());
            }
            for lane in lanes.into_iter().filter(|lane| started_lanes.insert(*lane)) {
                let (harness, engine, failed) =
                    (self.harness.clone(), engine.clone(), failed.clone());
                thread::spawn(move || drive(&*harness, &engine, lane).map(|it| failed.send(it)));
            }
            for index in scripts.into_iter().filter(|index| started_scripts.insert(*index)) {
                let context = Context {
                    first: self.node.clone(),
                    script: index,
                    engine: Some(engine.clone()),
                    harness: self.harness.clone(),
                };
                let script = self.scripts[index].clone();
                thread::spawn(move || script.run(context));
            }
            if let Ok(error) = errors.recv_timeout(POLL) {
                return Err(error);
            }
        }
    }
}

/// Works through a lane. Returns at its end, or with the error of an unknown outcome.
fn drive(harness: &dyn Harness, engine: &Weak<Opened>, lane: u16) -> Option<String> {
    loop {
        let engine = engine.upgrade()?;
        let pause = match harness.begin_call(lane)? {
            Next::Sleep(pause) => pause,
            Next::Call(op) => match call(harness, &engine, lane, &op) {
                Ok(pause) => pause,
                Err(error) => {
                    std::mem::forget(engine);
                    thread::sleep(retry_pause(lane));
                    return Some(error);
                }
            },
        };
        drop(engine);
        thread::sleep(pause);
    }
}

/// Makes a call that the run has begun. Returns the pause before the next one.
fn call(harness: &dyn Harness, engine: &Opened, lane: u16, op: &Value) -> Result<Duration, String> {
    let answer = engine.call(op);
    let result = match &answer {
        Answer::Ok(_) => Ok(Duration::ZERO),
        Answer::DidNotHappen => Ok(retry_pause(lane)),
        Answer::Unknown(error) => Err(error.clone()),
    };
    harness.end_call(lane, answer);
    result
}

fn retry_pause(lane: u16) -> Duration {
    if lane == FINAL { RETRY } else { Duration::ZERO }
}
