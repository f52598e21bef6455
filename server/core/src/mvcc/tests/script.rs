//! Runs the golden scripts in `mvcc/testscripts`.
//!
//! Verbs: `put KEY VALUE [prev] [keep-value] [keep-lease] [lease=N]`, `get RANGE [rev= limit= sort=
//! min-mod= …] [keys] [count]`, `delete RANGE [prev]`, `txn if="…, …" then="…; …" else="…"` (an
//! operation `run NAME` is the transaction made by `name NAME if= then= else=`), `compact REV
//! [physical]`, `events RANGE from=`, `flush`, `reopen`, `crash`, `state`.

use std::collections::BTreeMap;

use goldenscript::{Command, Context, Runner};

use super::disk::Disk;
use super::script_syntax::{self, ScriptResult, has, named, number};
use super::{IDENTITY, entry, events_in};
use crate::apply;
use crate::command::*;
use crate::consensus::types::Entry;
use crate::limits::StoreLimits;
use crate::mvcc::Store;

struct ScriptRunner {
    disk: Disk,
    store: Option<Store>,
    log: Vec<Entry>,
    named: BTreeMap<String, TxnRequest>,
}

impl ScriptRunner {
    fn new() -> ScriptRunner {
        let disk = Disk::default();
        let store = Store::open(disk.file(), IDENTITY, StoreLimits::default()).unwrap();
        ScriptRunner { disk, store: Some(store), log: Vec::new(), named: BTreeMap::new() }
    }

    fn store(&self) -> &Store {
        self.store.as_ref().unwrap()
    }

    fn apply(&mut self, body: Body) -> String {
        self.log.push(entry(self.log.len() as u64 + 1, body));
        let mut outcome = apply::apply_batch(self.store(), &self.log).unwrap();
        script_syntax::tell_applied(outcome.answers.remove(0).1)
    }

    fn txn(&self, words: &[String]) -> ScriptResult<TxnRequest> {
        let list = |name: &str, between: char| {
            let text = named(words, name).unwrap_or_default();
            text.split(between).map(str::trim).filter(|part| !part.is_empty()).collect::<Vec<_>>()
        };
        let ops =
            |name| list(name, ';').into_iter().map(|op| self.op(op)).collect::<ScriptResult<_>>();
        Ok(TxnRequest {
            compare: list("if", ',')
                .into_iter()
                .map(script_syntax::to_compare)
                .collect::<ScriptResult<_>>()?,
            success: ops("then")?,
            failure: ops("else")?,
        })
    }

    fn op(&self, text: &str) -> ScriptResult<RequestOp> {
        let words: Vec<String> = text.split_whitespace().map(str::to_owned).collect();
        Ok(match words[0].as_str() {
            "get" => RequestOp::Range(script_syntax::to_read(&words)?),
            "put" => RequestOp::Put(script_syntax::to_put(&words)?),
            "delete" => RequestOp::DeleteRange(script_syntax::to_delete(&words)?),
            "run" => RequestOp::Txn(self.named.get(&words[1]).ok_or("no such txn")?.clone()),
            other => return Err(format!("no such operation: {other}").into()),
        })
    }

    fn run(&mut self, words: &[String]) -> ScriptResult<String> {
        Ok(match words[0].as_str() {
            "put" => self.apply(Body::Put(script_syntax::to_put(words)?)),
            "delete" => self.apply(Body::DeleteRange(script_syntax::to_delete(words)?)),
            "txn" => {
                let request = self.txn(words)?;
                self.apply(Body::Txn(request))
            }
            "name" => {
                let request = self.txn(words)?;
                self.named.insert(words[1].clone(), request);
                String::new()
            }
            "compact" => {
                let (revision, physical) = (words[1].parse()?, has(words, "physical"));
                let told = self.apply(Body::Compact(CompactRequest { revision, physical }));
                while physical && self.store().is_removing() {
                    self.store().store_some()?;
                }
                told
            }
            "get" => match self.store().range(&script_syntax::to_read(words)?)? {
                Ok(response) => script_syntax::tell_range(&response),
                Err(rejected) => format!("refused: {rejected}"),
            },
            "events" => {
                let range = script_syntax::to_range(&words[1]);
                match events_in(self.store(), &range, number(words, "from")?, 100)? {
                    Ok(history) => script_syntax::tell_changes(&history.changes),
                    Err(rejected) => format!("refused: {rejected}"),
                }
            }
            "flush" => format!("durable up to entry {}", self.store().flush()?.index),
            "reopen" => {
                self.store = None;
                self.open()?
            }
            "crash" => {
                self.disk = self.disk.after_power_loss(|| false);
                self.open()?
            }
            "again" => {
                apply::apply_batch(self.store(), &self.log)?;
                self.state()
            }
            "state" => self.state(),
            other => return Err(format!("unknown script command: {other}").into()),
        })
    }

    fn open(&mut self) -> ScriptResult<String> {
        self.store = Some(Store::open(self.disk.file(), IDENTITY, StoreLimits::default())?);
        Ok(self.state())
    }

    fn state(&self) -> String {
        let store = self.store();
        let (applied, revision) = (store.applied().index, store.revision());
        let unreachable = store.memory().unwrap().awaiting_removal.len();
        let compacted = store.compact_revision();
        format!(
            "applied {applied}, revision {revision}, compacted {compacted}, \
             unreachable records {unreachable}"
        )
    }
}

impl Runner for ScriptRunner {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Context) -> ScriptResult<String> {
        ScriptRunner::run(self, &script_syntax::words(command)).map(script_syntax::in_lines)
    }
}

#[test]
fn every_story_is_told_the_same_way() {
    script_syntax::tell_all("src/mvcc/testscripts", ScriptRunner::new);
}
