//! Starts the test program again as one node, and answers that process's requests.

use std::collections::BTreeSet;

use mettle_probes::hook::{self, Simulator as _, Site};
use mettle_reports::program::ARGUMENTS;
use mettle_world::host::Host;
use mettle_world::member::Member;
use serde_json::{Value, json};

use super::Run;
use crate::node::Harness as _;
use crate::process::Harness as _;
use crate::process::request::{NODE, Request};
use crate::script::Harness as _;
use crate::{Answer, Command};

struct Server {
    run: Run,
    member: Member,
    sites: Vec<Site>,
    /// The keys that the process has published. It has them as constants.
    keys: BTreeSet<&'static str>,
}

impl Run {
    pub(super) fn start_isolated(&self, member: Member) {
        let (run, sites) = (self.clone(), hook::sites().into_iter().collect());
        let mut server = Server { run: self.clone(), member, sites, keys: BTreeSet::new() };
        let serve = move |request: &[u8]| {
            let request = serde_json::from_slice(request).expect("a request is well formed");
            server.serve(request).to_string().into_bytes()
        };
        self.world.start_isolated(Host::Member(member), move || run.own_command(member), serve);
    }

    /// The test's environment is left out, because any difference in it would change the run.
    fn own_command(&self, member: Member) -> Command {
        let rules = &self.system.rules;
        let mut command = Command::new("/proc/self/exe").args(std::env::args().skip(1));
        for (name, value) in &rules.environment {
            command = command.env(name, value);
        }
        // Cargo adds the directories of the libraries that it has built.
        let libraries = std::env::var_os("LD_LIBRARY_PATH").unwrap_or_default();
        let libraries = std::env::split_paths(&libraries).filter(|it| it.is_dir());
        let arguments = format!("{NODE}\x1f{}\x1f{}", rules.earlier_runs, u32::from(member));
        libraries.fold(command, Command::libraries).env(ARGUMENTS, arguments)
    }
}

impl Server {
    fn serve(&mut self, request: Request) -> Value {
        let Server { run, sites, keys, .. } = self;
        match request {
            Request::Join(site) => return json!(self.join(&site)),
            Request::HasJoined(node) => return json!(run.has_joined(Member::of(node))),
            Request::IsStopping(node) => return json!(run.is_stopping(Member::of(node))),
            Request::LastRestart(node) => return json!(run.last_restart(Member::of(node))),
            Request::Buggify(site, bits) => {
                return json!(run.buggify(sites[site], f64::from_bits(bits)));
            }
            Request::TimeIsUp => return json!(run.time_is_up()),
            Request::Published(key) => return json!(run.published(&key)),
            Request::Recall(key) => return json!(run.recall(&key)),
            Request::EnterEngine(script) => return json!(run.enter_engine(script)),
            Request::Duties => return json!(run.duties()),
            Request::BeginRead => return run.begin_read().into_iter().collect(),
            Request::BeginCall(lane) => return json!(run.begin_call(lane)),

            Request::Wait => {}
            Request::Misuse(problem) => run.record_misuse(problem),
            Request::Publish(node, key, json) => {
                let key = keys.get(&*key).copied().unwrap_or_else(|| key.leak());
                keys.insert(key);
                run.publish(Member::of(node), key, json);
            }
            Request::SetLeader(node, is_leader) => run.set_leader(Member::of(node), is_leader),
            Request::SetApplied(node, applied) => run.set_applied(Member::of(node), applied),
            Request::Reached(site) => run.reached(sites[site]),
            Request::Violated(site, message) => run.violated(sites[site], &message),
            Request::BeginScript(script) => run.begin_script(script),
            Request::EndScript(script, error) => run.end_script(script, error),
            Request::Remember(key, json) => run.remember(key, json),
            Request::LeaveEngine(script) => run.leave_engine(script),
            Request::MainReturned => run.main_returned(&run.node(self.member)),
            Request::BeginOpen => run.begin_open(),
            Request::EndOpen(error) => run.end_open(error),
            Request::Replied { lane, json, text } => self.replied(lane, &json, &text),
            Request::Refused(lane) => run.end_call(lane, Answer::DidNotHappen),
            Request::Failed(lane, error) => run.end_call(lane, Answer::Unknown(error)),
        }
        Value::Null
    }

    fn join(&self, site: &str) -> u32 {
        let Server { run, member, .. } = self;
        if *site != *run.site {
            run.record_misuse(format!(
                "{member} has reached the simulation at {site}, and not that at {}: the test's earlier code must act \
                 the same on a simulated machine",
                run.site
            ));
        }
        run.plan.members
    }

    fn replied(&self, lane: u16, json: &str, text: &str) {
        match self.run.system.workload.decode(json) {
            Ok(reply) => self.run.end_call(lane, Answer::Ok(reply)),
            Err(error) => {
                self.run.record_misuse(format!("cannot read {text} from its JSON: {error}"));
            }
        }
    }
}
