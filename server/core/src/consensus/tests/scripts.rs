//! Runs the golden scripts in `testscripts/` against a test cluster. Each script's output is a trace of its events.
//!
//! Commit a changed output only if you understand the cause and the change is intended. To regenerate the outputs, run
//! `UPDATE_GOLDENFILES=1 cargo test -p mettle-server --lib consensus::tests::scripts`.
//!
//! Commands (`ID` is a member ID; `IDS` is a list such as `1/2`):
//!
//! - `cluster [voters=3] [learners=0] [window=16] [bytes=1048576]`: creates a new cluster.
//! - `change ID add=ID|learner=ID|promote=ID|remove=ID`: proposes a membership change on a leader. `cluster spares=1`
//!   provides a member to add. `change ID voters=IDS` replaces the whole voter set.
//! - `campaign ID`, `propose ID COMMAND...`, `read ID CONTEXT`, `transfer ID to=ID`: call the core's API.
//! - `hand ID to=ID`: injects a `TimeoutNow` message without starting a transfer.
//! - `tick ID [TICKS]`: ticks one member, and does nothing else.
//! - `silence IDS`: simulates an election timeout without leader contact, so that these members may vote.
//! - `pass TICKS`: ticks all members, and delivers all messages after each tick.
//! - `ready ID`: processes one `Ready`. `persist ID [BATCHES]`: completes disk writes.
//! - `deliver [from=ID] [to=ID] [copies=1]`, `lose [from=ID] [to=ID]`: deliver or drop in-flight messages.
//! - `stabilize`: runs until the cluster is quiescent.
//! - `slow IDS`, `fast IDS`: set whether these disks need an explicit `persist`, even during `stabilize`.
//! - `halt IDS`, `resume IDS`: stall or resume these state machines.
//! - `partition IDS IDS...`, `cut from=ID to=ID`, `heal`: break or restore network links.
//! - `crash IDS`, `restart IDS`: simulate a power loss, which discards non-durable state, and a restart.
//! - `compact ID INDEX`: makes the state machine durable and compacts the log up to `INDEX`.
//! - `status`, `log IDS`, `members IDS`, `wire`: print the status, logs, memberships or in-flight messages.

use std::error::Error;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use goldenscript::{Command, Context, Runner};

use super::cluster::{Cluster, ELECTION_TIMEOUT_TICKS, Setup, message};
use super::render;
use super::safety_checker::SafetyChecker;
use crate::consensus::{Membership, MembershipChange, Message, MessageBody, NodeId};

struct ScriptRunner(Cluster);

type Outcome<T> = Result<T, Box<dyn Error>>;

fn list(text: &str) -> Outcome<Vec<NodeId>> {
    text.split('/').map(|id| Ok(id.parse()?)).collect()
}

/// The arguments of one script command.
struct Args<'a>(goldenscript::ArgumentConsumer<'a>);

impl Args<'_> {
    fn key<T: std::str::FromStr>(&mut self, key: &str) -> Outcome<Option<T>>
    where
        T::Err: Error + 'static,
    {
        Ok(self.0.take_key(key).map(str::parse).transpose()?)
    }

    fn number(&mut self) -> Outcome<u64> {
        Ok(self.0.next_pos().ok_or("missing numeric argument")?.parse()?)
    }

    fn number_or(&mut self, default: u64) -> Outcome<u64> {
        Ok(self.0.next_pos().map(str::parse).transpose()?.unwrap_or(default))
    }

    fn ids(&mut self) -> Outcome<Vec<NodeId>> {
        list(self.0.next_pos().ok_or("missing list of member IDs")?)
    }

    fn rest(&mut self) -> Vec<String> {
        std::iter::from_fn(|| self.0.next_pos().map(str::to_owned)).collect()
    }
}

impl Runner for ScriptRunner {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Context) -> Outcome<String> {
        let mut args = Args(command.consume_args());
        let known = self.ask(&command.name, &mut args)?
            || self.time_and_disks(&command.name, &mut args)?
            || self.links(&command.name, &mut args)?
            || self.show(&command.name, &mut args)?;
        if !known {
            return Err(format!("unknown script command {}", command.name).into());
        }
        args.0.reject_next()?;
        self.0.watch();
        Ok(std::mem::take(&mut self.0.trace))
    }

    fn end_script(&mut self) -> Outcome<()> {
        SafetyChecker::match_logs(self.0.members.values());
        Ok(())
    }
}

impl ScriptRunner {
    fn ask(&mut self, verb: &str, args: &mut Args) -> Outcome<bool> {
        let cluster = &mut self.0;
        match verb {
            "cluster" => {
                let defaults = Setup::default();
                *cluster = Cluster::new(&Setup {
                    voters: args.key("voters")?.unwrap_or(defaults.voters),
                    learners: args.key("learners")?.unwrap_or(defaults.learners),
                    spares: args.key("spares")?.unwrap_or(defaults.spares),
                    inflight_max: args.key("window")?.unwrap_or(defaults.inflight_max),
                    append_bytes_max: args.key("bytes")?.unwrap_or(defaults.append_bytes_max),
                    seed: args.key("seed")?.unwrap_or(defaults.seed),
                });
            }
            "campaign" => cluster.core(args.number()?).campaign(),
            "propose" => {
                let id = args.number()?;
                for command in args.rest() {
                    if !cluster.propose(id, &command) {
                        cluster.log_event(format!("n{id} rejects proposal {command}"));
                    }
                }
            }
            "read" => {
                let id = args.number()?;
                for context in args.rest() {
                    cluster.read(id, &context);
                }
            }
            "hand" => {
                let (from, to) = (args.number()?, args.key("to")?.ok_or("to= is missing")?);
                let term = cluster.core(from).status().term;
                cluster.core(to).step(message(from, to, term, MessageBody::TimeoutNow));
            }
            "change" => {
                let id = args.number()?;
                let changed = changed(cluster.core(id).membership(), args)?;
                let proposed = cluster.core(id).propose_membership(changed, Bytes::new());
                if let Err(error) = proposed {
                    cluster.log_event(format!("n{id} rejects the change: {error}"));
                }
            }
            "transfer" => {
                let (id, to) = (args.number()?, args.key("to")?.ok_or("to= is missing")?);
                if let Err(error) = cluster.core(id).transfer(to) {
                    cluster
                        .log_event(format!("n{id} cannot transfer leadership to n{to}: {error}"));
                }
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn time_and_disks(&mut self, verb: &str, args: &mut Args) -> Outcome<bool> {
        let cluster = &mut self.0;
        match verb {
            "silence" => {
                for id in args.ids()? {
                    let core = cluster.core(id);
                    core.election_elapsed_ticks = ELECTION_TIMEOUT_TICKS;
                }
            }
            "tick" => {
                let id = args.number()?;
                for _ in 0..args.number_or(1)? {
                    cluster.core(id).tick();
                }
            }
            "pass" => cluster.pass(args.number()? as u32),
            "ready" => {
                cluster.ready(args.number()?);
            }
            "persist" => {
                let id = args.number()?;
                for _ in 0..args.number_or(1)? {
                    cluster.persist(id);
                }
            }
            "stabilize" => cluster.stabilize(),
            "slow" => cluster.slow.extend(args.ids()?),
            "fast" => {
                for id in args.ids()? {
                    cluster.slow.remove(&id);
                }
            }
            "halt" | "resume" => {
                for id in args.ids()? {
                    cluster.member(id).is_halted = verb == "halt";
                    cluster.member(id).apply(&[]);
                }
            }
            "crash" => {
                for id in args.ids()? {
                    cluster.member(id).crash();
                    cluster.lose(|message| message.to == id);
                }
            }
            "restart" => {
                for id in args.ids()? {
                    cluster.member(id).restart();
                }
            }
            "compact" => {
                let (id, index) = (args.number()?, args.number()?);
                cluster.member(id).compact(index);
                let first = cluster.core(id).first_index();
                cluster.log_event(format!("n{id} compacted its log, first index {first}"));
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn links(&mut self, verb: &str, args: &mut Args) -> Outcome<bool> {
        let cluster = &mut self.0;
        match verb {
            "partition" => {
                let groups: Outcome<Vec<_>> = args.rest().iter().map(|ids| list(ids)).collect();
                cluster.partition(&groups?);
            }
            "cut" => {
                let link = (args.key("from")?, args.key("to")?);
                let (Some(from), Some(to)) = link else {
                    return Err("cut needs from= and to=".into());
                };
                cluster.cut.insert((from, to));
            }
            "heal" => cluster.cut.clear(),
            "deliver" => {
                let copies = args.key("copies")?.unwrap_or(1);
                let is_meant = message_filter(args)?;
                let wire = std::mem::take(&mut cluster.wire);
                let (now, later) = wire.into_iter().partition(|packet| is_meant(&packet.message));
                cluster.wire = later;
                let now: Vec<_> = now;
                for _ in 0..copies {
                    for packet in now.clone() {
                        cluster.deliver(packet);
                    }
                }
            }
            "lose" => {
                let is_meant = message_filter(args)?;
                cluster.lose(is_meant);
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn show(&mut self, verb: &str, args: &mut Args) -> Outcome<bool> {
        let cluster = &mut self.0;
        match verb {
            "status" => {
                for id in cluster.ids() {
                    let member = &cluster.members[&id];
                    let (status, core) = (member.core.status(), &member.core);
                    let line = if member.is_up {
                        format!(
                            "n{id} {} term={} leader={} commit={} durable={} last={}",
                            render::role(status.role),
                            status.term,
                            status.leader,
                            status.commit,
                            core.log.stable(),
                            core.last_index(),
                        )
                    } else {
                        format!("n{id} down")
                    };
                    cluster.log_event(line);
                }
            }
            "log" => {
                for id in args.ids()? {
                    let core = &cluster.members[&id].core;
                    let line = render::entries(&core.log.slice(core.first_index(), usize::MAX));
                    cluster.log_event(format!("n{id} {line}"));
                }
            }
            "members" => {
                for id in args.ids()? {
                    let line = format!("n{id} uses {:?}", cluster.members[&id].core.membership());
                    cluster.log_event(line);
                }
            }
            "wire" => {
                for packet in cluster.wire.clone() {
                    cluster.log_event(render::packet(&packet, true));
                }
            }
            _ => return Ok(false),
        }
        Ok(true)
    }
}

/// Parses the arguments of a `change` command and returns the requested membership.
fn changed(now: &Membership, args: &mut Args) -> Outcome<Membership> {
    if let Some(voters) = args.key::<String>("voters")? {
        return Ok(Membership { voters: list(&voters)?, ..Membership::default() });
    }
    let (adds, removes) = (args.key("add")?, args.key("remove")?);
    Ok(now.with(match (adds, args.key("learner")?, args.key("promote")?, removes) {
        (Some(id), ..) => MembershipChange::AddVoter(id),
        (_, Some(id), ..) => MembershipChange::AddLearner(id),
        (_, _, Some(id), _) => MembershipChange::Promote(id),
        (.., Some(id)) => MembershipChange::Remove(id),
        _ => return Err("change needs voters=, add=, learner=, promote= or remove=".into()),
    }))
}

/// Parses the optional `from=` and `to=` arguments into a message filter.
fn message_filter(args: &mut Args) -> Outcome<impl Fn(&Message) -> bool + use<>> {
    let (from, to): (Option<NodeId>, Option<NodeId>) = (args.key("from")?, args.key("to")?);
    Ok(move |message: &Message| {
        from.is_none_or(|from| from == message.from) && to.is_none_or(|to| to == message.to)
    })
}

fn scripts_dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("src/consensus/testscripts")
}

/// Returns whether the script `name` produces its recorded output.
#[cfg(madsim)]
pub(super) fn matches_recorded_output(name: &str) -> bool {
    let script = std::fs::read_to_string(scripts_dir().join(name)).expect("the script is readable");
    let mut runner = ScriptRunner(Cluster::new(&Setup::default()));
    let telling = std::panic::AssertUnwindSafe(|| goldenscript::generate(&mut runner, &script));
    matches!(std::panic::catch_unwind(telling), Ok(Ok(told)) if told == script)
}

#[test]
fn every_script_matches_its_recorded_output() {
    let mut scripts: Vec<_> = std::fs::read_dir(scripts_dir())
        .expect("the testscripts directory is readable")
        .map(|file| file.expect("the directory entry is readable").path())
        .collect();
    scripts.sort();
    assert!(scripts.len() >= 15, "expected at least 15 scripts, found {}", scripts.len());
    for script in scripts {
        let mut runner = ScriptRunner(Cluster::new(&Setup::default()));
        if let Err(error) = goldenscript::run(&mut runner, &script) {
            panic!("{}: {error}", script.display());
        }
    }
}
