//! Runs the test scripts in `watch/testscripts`.
//!
//! A leader and a member apply the same log, and watchers watch the member. Commands:
//! - `put`, `delete`, `txn then=`, `compact`: as in `mvcc/testscripts`; the hub is notified immediately.
//! - `cut`: partitions the member, so that only the leader applies entries.
//! - `install`: installs the leader's snapshot on the member and ends the partition.
//! - `remember`: resets the hub with the cache of recent revisions enabled.
//! - `crowd BYTES`: resets the hub with this limit on the total size of all outboxes.
//! - `open STREAM`, `close STREAM`, `read STREAM [COUNT]`.
//! - `watch STREAM RANGE [start= id=] [prev] [noput] [nodelete] [progress] [fragment]`, `cancel STREAM ID`.
//! - `ask STREAM`: requests a progress notification. `round`: sends the periodic ones.
//! - `sync`: runs one catch-up step. `state`: prints the hub's state.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use goldenscript::{Command, Context, Runner};

use crate::apply;
use crate::command::{Body, CompactRequest, RequestOp, TxnRequest};
use crate::consensus::types::Entry;
use crate::limits::StoreLimits;
use crate::limits::WatchLimits;
use crate::mvcc::Store;
use crate::mvcc::tests::disk::Disk;
use crate::mvcc::tests::script_syntax::{self, ScriptResult, has, named, number};
use crate::mvcc::tests::{IDENTITY, entry, exported};
use crate::watch::{Hub, StreamId, WatchBody, WatchRequest, WatchResponse};

/// Limits small enough for short scripts to reach.
const LIMITS: WatchLimits = WatchLimits {
    outbox_responses: 3,
    outbox_bytes: 1000,
    waiting_bytes: usize::MAX,
    fragment_bytes: 80,
    response_bytes: 200,
    scan_changes: 4,
    sync_watchers: 2,
    recent_bytes: 0,
};

struct Script {
    leader: Store,
    member: Store,
    cut: bool,
    log: Vec<Entry>,
    hub: Hub,
    streams: BTreeMap<String, StreamId>,
}

impl Script {
    fn new() -> Script {
        let fresh =
            || Store::open(Disk::default().file(), IDENTITY, StoreLimits::default()).unwrap();
        let (leader, member) = (fresh(), fresh());
        let hub = Hub::with_limits(member.revision(), LIMITS);
        Script { leader, member, cut: false, log: vec![], hub, streams: BTreeMap::new() }
    }

    fn apply(&mut self, body: Body) -> String {
        self.log.push(entry(self.log.len() as u64 + 1, body));
        let mut outcome = apply::apply_batch(&self.leader, &self.log).unwrap();
        if !self.cut {
            self.catch_up();
        }
        script_syntax::tell_applied(outcome.answers.remove(0).1)
    }

    fn catch_up(&mut self) {
        let outcome = apply::apply_batch(&self.member, &self.log).unwrap();
        for (revision, events) in outcome.events {
            self.hub.notify(revision, events);
        }
    }

    fn install(&mut self) -> ScriptResult<String> {
        let (mark, chunks) = exported(&self.leader)?;
        self.member =
            Store::import(Disk::default().file(), IDENTITY, StoreLimits::default(), chunks)?;
        self.hub.restore(&self.member);
        self.cut = false;
        Ok(format!("installed up to entry {}", mark.index))
    }

    fn stream(&self, words: &[String]) -> ScriptResult<StreamId> {
        Ok(*self.streams.get(words.get(1).ok_or("missing stream name")?).ok_or("no such stream")?)
    }

    fn sync(&mut self) -> ScriptResult<bool> {
        let mut missing = self.hub.turn(self.member.compact_revision(), 0..0);
        while !missing.is_empty() {
            self.hub.found(missing.read(&self.member)?);
        }
        Ok(self.hub.needs_sync())
    }

    fn run(&mut self, words: &[String]) -> ScriptResult<String> {
        Ok(match words[0].as_str() {
            "put" => self.apply(Body::Put(script_syntax::to_put(words)?)),
            "delete" => self.apply(Body::DeleteRange(script_syntax::to_delete(words)?)),
            "txn" => self.apply(Body::Txn(to_txn(words)?)),
            "compact" => self.apply(Body::Compact(CompactRequest {
                revision: words[1].parse()?,
                physical: false,
            })),
            "cut" => {
                self.cut = true;
                String::new()
            }
            "install" => self.install()?,
            "remember" => {
                let limits = WatchLimits { recent_bytes: 1000, ..LIMITS };
                self.hub = Hub::with_limits(self.member.revision(), limits);
                String::new()
            }
            "crowd" => {
                let limits = WatchLimits { waiting_bytes: words[1].parse()?, ..LIMITS };
                self.hub = Hub::with_limits(self.member.revision(), limits);
                String::new()
            }
            "sync" => format!("more: {}", self.sync()?),
            "round" => {
                self.hub.progress_round();
                String::new()
            }
            "state" => {
                format!("at {}, sync has work: {}", self.hub.revision(), self.hub.needs_sync())
            }
            _ => self.ask(words)?,
        })
    }

    /// Runs a command that targets one stream.
    fn ask(&mut self, words: &[String]) -> ScriptResult<String> {
        match words[0].as_str() {
            "open" => {
                let id = self.hub.open(Box::new(|| ()));
                self.streams.insert(words[1].clone(), id);
            }
            "watch" => self.hub.create(self.stream(words)?, to_watch(words)?),
            "cancel" => self.hub.cancel(self.stream(words)?, words[2].parse()?),
            "ask" => self.hub.progress(self.stream(words)?),
            "close" => self.hub.close(self.stream(words)?),
            "read" => {
                let stream = self.stream(words)?;
                let most = words.get(2).map_or(Ok(usize::MAX), |most| most.parse())?;
                let mut told = String::new();
                for response in std::iter::from_fn(|| self.hub.next(stream)).take(most) {
                    writeln!(told, "{}", tell(&response))?;
                }
                return Ok(if told.is_empty() { "nothing".to_owned() } else { told });
            }
            other => return Err(format!("unknown command: {other}").into()),
        }
        Ok(String::new())
    }
}

fn to_txn(words: &[String]) -> ScriptResult<TxnRequest> {
    let ops = named(words, "then").unwrap_or_default().split(';').map(|op| {
        let words: Vec<String> = op.split_whitespace().map(str::to_owned).collect();
        Ok(match words[0].as_str() {
            "put" => RequestOp::Put(script_syntax::to_put(&words)?),
            _ => RequestOp::DeleteRange(script_syntax::to_delete(&words)?),
        })
    });
    Ok(TxnRequest { compare: vec![], success: ops.collect::<ScriptResult<_>>()?, failure: vec![] })
}

fn to_watch(words: &[String]) -> ScriptResult<WatchRequest> {
    Ok(WatchRequest {
        range: script_syntax::to_range(&words[2]),
        start_revision: number(words, "start")?,
        watch_id: number(words, "id")?,
        progress_notify: has(words, "progress"),
        no_put: has(words, "noput"),
        no_delete: has(words, "nodelete"),
        prev_kv: has(words, "prev"),
        fragment: has(words, "fragment"),
    })
}

fn tell(response: &WatchResponse) -> String {
    let mut told = format!("watcher {} at {}: ", response.watch_id, response.revision);
    match &response.body {
        WatchBody::Created => told += "created",
        WatchBody::Rejected(rejected) => write!(told, "rejected, {rejected}").unwrap(),
        WatchBody::Canceled => told += "canceled",
        WatchBody::Compacted(revision) => write!(told, "compacted at {revision}").unwrap(),
        WatchBody::Progress => told += "progress",
        WatchBody::Events { events, fragment } => {
            told += if *fragment { "events, more of them follow" } else { "events" };
            for event in events {
                told += "\n  ";
                told += &script_syntax::tell_event(&event.to_event());
            }
        }
    }
    told
}

impl Runner for Script {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Context) -> ScriptResult<String> {
        Script::run(self, &script_syntax::words(command)).map(script_syntax::in_lines)
    }
}

#[test]
fn scripts_match_their_expected_output() {
    script_syntax::tell_all("src/watch/testscripts", Script::new);
}
