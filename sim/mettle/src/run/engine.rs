//! Tells an engine's process what to do, and records what it has done.

use mettle_world::member::Member;
use serde_json::Value;

use super::Run;
use super::lanes::Step;
use crate::history::Reply;
use crate::process::{Duties, FINAL, Harness, Next};
use crate::script::Main;
use crate::{Answer, Node};

const ENGINE: Member = Member::first();

impl Run {
    pub(super) fn is_engine_stopping(&self) -> bool {
        self.system.is_engine() && self.state().node(ENGINE).stop.is_requested
    }

    fn begin_step(&self, lane: u16, step: Step) -> Value {
        let (id, op) = (self.record_call(lane, &step), Value::clone(&step.op));
        self.state().engine_calls.insert(lane, (step, id));
        op
    }
}

impl Harness for Run {
    fn main_returned(&self, node: &Node) {
        self.state().node(node.member).stop.has_returned = true;
    }

    fn begin_open(&self) {
        let (mut state, now_ns) = (self.state(), self.world.now_ns());
        state.pending.begin(FINAL, None, now_ns);
        state.node(ENGINE).opening_since_ns.get_or_insert(now_ns);
    }

    fn end_open(&self, error: Option<String>) {
        self.state().pending.end(FINAL, self.world.now_ns());
        self.state().node(ENGINE).opening_since_ns = None;
        self.spread_damage(&mut self.state(), ENGINE);
        if let Some(error) = error {
            self.open_failed(ENGINE, &error);
        }
    }

    fn duties(&self) -> Duties {
        let (is_stopping, state) = (self.is_engine_stopping(), self.state());
        let lanes = if state.origin_ns.is_some() { state.traffic.lanes() } else { Vec::new() };
        let mut scripts = state.scripts.clone();
        scripts.retain(|script| matches!(self.system.scripts[*script].main, Main::Function(_)));
        Duties { is_stopping, lanes, scripts }
    }

    fn begin_read(&self) -> Option<Value> {
        let step = self.state().traffic.read_back.next()?;
        (!self.is_engine_stopping()).then(|| self.begin_step(FINAL, step))
    }

    fn begin_call(&self, lane: u16) -> Option<Next<Value>> {
        Some(match self.next(lane)? {
            Next::Call(step) => Next::Call(self.begin_step(lane, step)),
            Next::Sleep(pause) => Next::Sleep(pause),
        })
    }

    fn end_call(&self, lane: u16, answer: Answer<Reply>) {
        let (step, id) = self.state().engine_calls.remove(&lane).expect("the call has begun");
        self.record_answer(lane, &step, id, answer);
    }
}
