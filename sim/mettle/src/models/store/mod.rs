//! An ordered store of bytes, with deletes, scans, atomic batches and flushes.
//!
//! In a `Store`, each write is durable when it returns. In a `Store<AfterFlush>`, a crash may lose any writes that no
//! later flush has covered. They need not be the most recent ones, but a batch is lost as a whole. Between crashes,
//! both are linearizable. A write that an engine's crash interrupts takes effect before the recovery, or never.

mod data;
mod spec;
mod versions;

use std::marker::PhantomData;

use mettle_search::Call;
use serde::{Deserialize, Serialize};

use super::{Crashes, Draw, Model, ReplyFormat};
use data::{HEADER_BYTES, VALUE_BYTES_MAX};
pub use data::{Key, Value};
use spec::StoreAction;
pub use spec::{Contents, Mismatch, Recorded, Spec};
use versions::Status;

/// The maximum length of a small value.
const SMALL_BYTES: usize = 1024;

/// The model. Of 20 operations, 7 are puts, 5 gets, 3 batches, 2 deletes, 2 scans, and one is a flush.
#[derive(Clone, Copy, Debug)]
pub struct Store<O = Durable>(PhantomData<O>);

/// What a [`Store`] promises and supports. Implement it on a type of your own to change a default.
pub trait Options: 'static {
    /// Whether a write is durable only after a flush.
    const NEEDS_FLUSH: bool = false;
    /// The maximum length of a value, from 16 bytes to 64 MiB. Half of the values have at most 1 KiB. By default, two
    /// clients write about 90 MiB in a run, which fills a memtable of 64 MiB.
    const VALUE_BYTES: usize = 1 << 20;
    /// Whether the workload has scans.
    const SCANS: bool = true;
    /// Whether the workload has batches.
    const BATCHES: bool = true;
}

/// The [`Options`] of a store whose writes are durable when they return.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Durable;

impl Options for Durable {}

/// The [`Options`] of a store whose writes are durable after a flush.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct AfterFlush;

impl Options for AfterFlush {
    const NEEDS_FLUSH: bool = true;
}

/// An operation on a [`Store`]. A further kind will be drawn only if the [`Options`] ask for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Op {
    /// Sets a key to a value.
    Put(Key, Value),
    /// Reads a key. Reply with [`Reply::value`].
    Get(Key),
    /// Removes a key, if it exists.
    Delete(Key),
    /// Reads from the first key up to, but not including, the second, at one instant. Reply with [`Reply::entries`].
    Scan(Key, Key),
    /// Sets or removes several different keys atomically.
    Batch(Vec<(Key, Option<Value>)>),
    /// Makes all completed writes durable, including those recovered from an earlier process.
    Flush,
}

/// The reply to an [`Op`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Reply {
    /// The reply to a write or a flush.
    Done,
    /// The reply to a get.
    Value(Option<Value>),
    /// The reply to a scan.
    Entries(Vec<(Key, Value)>),
    /// Bytes that no client wrote, which are always a violation.
    Damaged(String),
}

impl Reply {
    /// Returns the reply to a get, after checking every byte.
    pub fn value(bytes: Option<impl AsRef<[u8]>>) -> Reply {
        bytes
            .map(|it| Value::parse(it.as_ref()))
            .transpose()
            .map_or_else(Reply::Damaged, Reply::Value)
    }

    /// Returns the reply to a scan, after checking every byte. The keys must ascend.
    pub fn entries(
        entries: impl IntoIterator<Item = (impl AsRef<[u8]>, impl AsRef<[u8]>)>,
    ) -> Reply {
        let parsed = entries
            .into_iter()
            .map(|(key, value)| Ok((Key::parse(key.as_ref())?, Value::parse(value.as_ref())?)));
        parsed.collect::<Result<_, _>>().map_or_else(Reply::Damaged, Reply::Entries)
    }
}

fn key(draw: &mut Draw) -> Key {
    Key(draw.below(draw.keys()) as u16)
}

fn value<O: Options>(draw: &mut Draw) -> Value {
    const {
        assert!(
            HEADER_BYTES <= O::VALUE_BYTES && O::VALUE_BYTES <= VALUE_BYTES_MAX,
            "`VALUE_BYTES` must be from 16 bytes to 64 MiB"
        );
    }
    let most = if draw.below(2) == 0 { O::VALUE_BYTES.min(SMALL_BYTES) } else { O::VALUE_BYTES };
    Value(draw.unique(), HEADER_BYTES + draw.below((most - HEADER_BYTES + 1) as u64) as usize)
}

/// A batch begins with a put, whose value shows whether the batch took effect.
fn batch<O: Options>(draw: &mut Draw) -> Op {
    let mut changes = vec![(key(draw), Some(value::<O>(draw)))];
    for _ in 0..=draw.below(4) {
        let key = key(draw);
        if changes.iter().all(|(other, _)| *other != key) {
            changes.push((key, (draw.below(4) > 0).then(|| value::<O>(draw))));
        }
    }
    Op::Batch(changes)
}

impl<O: Options> Model for Store<O> {
    type Op = Op;
    type Reply = Reply;
    type Spec = Spec;

    const REPLY_FORMAT: Option<ReplyFormat<Reply>> = Some(ReplyFormat::JSON);

    fn draw(draw: &mut Draw) -> Op {
        match draw.below(20) {
            0..3 if O::BATCHES => batch::<O>(draw),
            10..12 if O::SCANS => {
                let (one, other) = (key(draw), key(draw));
                Op::Scan(one.min(other), Key(one.max(other).0 + 1))
            }
            0..10 => Op::Put(key(draw), value::<O>(draw)),
            10..17 => Op::Get(key(draw)),
            17..19 => Op::Delete(key(draw)),
            _ => Op::Flush,
        }
    }

    fn final_ops(draw: &mut Draw) -> Vec<Op> {
        let (first, end) = (Key(0), Key(draw.keys() as u16));
        let reads = O::SCANS
            .then_some(Op::Scan(first, end))
            .into_iter()
            .chain((0..end.0).map(Key).map(Op::Get));
        let writes = (0..end.0).map(|key| Op::Put(Key(key), value::<O>(draw)));
        reads.chain(writes).chain([Op::Flush, Op::Get(first)]).collect()
    }

    fn record(op: &Op, reply: Option<&Reply>) -> Option<Recorded> {
        let write = |changes| StoreAction::Write { id: 0, changes, status: Status::DURABLE };
        Some(Recorded(match (op, reply) {
            (Op::Put(key, value), None | Some(Reply::Done)) => write(vec![(*key, Some(*value))]),
            (Op::Delete(key), None | Some(Reply::Done)) => write(vec![(*key, None)]),
            (Op::Batch(changes), None | Some(Reply::Done)) => write(changes.clone()),
            (Op::Flush, None | Some(Reply::Done)) => StoreAction::Flush,
            (Op::Get(key), Some(Reply::Value(value))) => StoreAction::Get(*key, *value),
            (&Op::Scan(first, end), Some(Reply::Entries(entries)))
                if entries.is_sorted_by(|a, b| a.0 < b.0)
                    && entries.iter().all(|(key, _)| (first..end).contains(key)) =>
            {
                StoreAction::Scan(first..end, entries.iter().copied().collect())
            }
            _ => return None,
        }))
    }

    fn prepare(calls: &mut Vec<Call<Recorded>>, crashes: &Crashes) {
        spec::prepare(calls, crashes, O::NEEDS_FLUSH);
    }
}
