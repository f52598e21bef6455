//! An isolated process: the test program, started again as one node. Its harness sends each call to the run.

use std::sync::Arc;

use mettle_probes::hook::{self, Kind, Simulator, Site};
use mettle_world::member::Member;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::request::Request;
use super::{Duties, Harness, Next};
use crate::history::Reply;
use crate::system::System;
use crate::{Answer, Node, node, script};

/// Runs a node of the simulation whose code is at `site`.
pub(crate) fn main(system: System, site: String, member: Member) -> ! {
    mettle_libc::isolated::run(member.to_string(), move || {
        let members = ask(Request::Join(site));
        hook::install(Box::new(Sites(hook::sites().into_iter().collect())));
        let remote = Arc::new(Remote(system.clone()));
        let node = Node { member, members, harness: remote.clone() };
        super::main(&system, &node, &(remote as _))
    })
}

fn ask<T: DeserializeOwned>(request: Request) -> T {
    let request = serde_json::to_vec(&request).expect("a request serializes");
    serde_json::from_slice(&mettle_libc::isolated::ask(&request)).expect("the reply fits")
}

fn send(request: Request) {
    ask::<()>(request);
}

struct Remote(System);

impl node::Harness for Remote {
    fn role(&self, member: Member) -> &'static str {
        self.0.role_name(member)
    }

    fn joins_later(&self, member: Member) -> bool {
        self.0.joins_later(member)
    }

    fn has_joined(&self, member: Member) -> bool {
        ask(Request::HasJoined(member.into()))
    }

    fn last_restart(&self, member: Member) -> Option<&'static str> {
        let name: String = ask::<Option<_>>(Request::LastRestart(member.into()))?;
        self.0.actions.iter().map(|action| action.name).find(|known| *known == name)
    }

    fn is_stopping(&self, member: Member) -> bool {
        ask(Request::IsStopping(member.into()))
    }

    fn publish(&self, member: Member, key: &'static str, json: String) {
        send(Request::Publish(member.into(), key.to_owned(), json));
    }

    fn misuse(&self, problem: String) -> ! {
        send(Request::Misuse(problem));
        loop {
            std::thread::park();
        }
    }

    fn set_leader(&self, member: Member, is_leader: bool) {
        send(Request::SetLeader(member.into(), is_leader));
    }

    fn set_applied(&self, member: Member, applied: u64) {
        send(Request::SetApplied(member.into(), applied));
    }
}

impl script::Harness for Remote {
    fn begin_script(&self, script: usize) {
        send(Request::BeginScript(script));
    }

    fn end_script(&self, script: usize, error: Option<String>) {
        send(Request::EndScript(script, error));
    }

    fn time_is_up(&self) -> bool {
        ask(Request::TimeIsUp)
    }

    fn published(&self, key: &str) -> Vec<(u64, Arc<str>)> {
        ask(Request::Published(key.to_owned()))
    }

    fn remember(&self, key: String, json: String) {
        send(Request::Remember(key, json));
    }

    fn recall(&self, key: &str) -> Option<String> {
        ask(Request::Recall(key.to_owned()))
    }

    fn enter_engine(&self, script: usize) -> bool {
        ask(Request::EnterEngine(script))
    }

    fn leave_engine(&self, script: usize) {
        send(Request::LeaveEngine(script));
    }
}

impl Harness for Remote {
    fn main_returned(&self, _: &Node) {
        send(Request::MainReturned);
    }

    fn begin_open(&self) {
        send(Request::BeginOpen);
    }

    fn end_open(&self, error: Option<String>) {
        send(Request::EndOpen(error));
    }

    fn duties(&self) -> Duties {
        ask(Request::Duties)
    }

    fn begin_read(&self) -> Option<Value> {
        // An operation may be JSON's null, which an `Option` would lose.
        ask::<Vec<Value>>(Request::BeginRead).pop()
    }

    fn begin_call(&self, lane: u16) -> Option<Next<Value>> {
        ask(Request::BeginCall(lane))
    }

    fn end_call(&self, lane: u16, answer: Answer<Reply>) {
        send(match answer {
            Answer::Ok(reply) => match self.0.workload.encode(&reply) {
                Ok(json) => Request::Replied { lane, json, text: reply.text },
                Err(error) => {
                    Request::Misuse(format!("cannot write {} as JSON: {error}", reply.text))
                }
            },
            Answer::DidNotHappen => Request::Refused(lane),
            Answer::Unknown(error) => Request::Failed(lane, error),
        });
    }
}

/// The sites of the executable in ascending order, which the run has too.
struct Sites(Vec<Site>);

impl Sites {
    fn index(&self, site: Site) -> usize {
        self.0.binary_search(&site).expect("every site is registered")
    }
}

impl Simulator for Sites {
    fn simulates_this_thread(&self) -> bool {
        true
    }

    fn reached(&self, site: Site) {
        send(Request::Reached(self.index(site)));
        if site.kind == Kind::Probe {
            // The thread would run up to its next system call, and could write to a mapped file on the way.
            send(Request::Wait);
        }
    }

    fn violated(&self, site: Site, message: &str) {
        send(Request::Violated(self.index(site), message.to_owned()));
        send(Request::Wait);
    }

    fn buggify(&self, site: Site, probability: f64) -> bool {
        ask(Request::Buggify(self.index(site), probability.to_bits()))
    }
}
