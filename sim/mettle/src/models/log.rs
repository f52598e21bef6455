//! An append-only log of numbers.

use std::fmt::Write as _;

use mettle_search::append::{Append, AppendOp, ReadValue, Text};
use mettle_search::{Call, Lookahead};
use serde::{Deserialize, Serialize};

use super::{Draw, Kind, Model, ReplyFormat};

/// The model. A quarter of its operations read the whole log.
#[derive(Clone, Copy, Debug)]
pub struct Log;

/// An operation on a [`Log`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Op {
    /// Adds an entry at the end.
    Append(u64),
    /// Reads all entries.
    Read,
}

/// The reply to an [`Op`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The reply to an append.
    Done,
    /// The reply to a read: the entries, oldest first.
    Entries(Vec<u64>),
}

/// The specification of a [`Log`]: a string, to which each entry adds its digits and a comma.
#[derive(Clone, Copy, Debug, Default)]
pub struct Entries;

impl mettle_search::Model for Entries {
    type Op = AppendOp;
    type State = Text;
    type Mismatch = &'static str;

    fn initial(&self) -> Text {
        Append.initial()
    }

    fn step(&self, state: &Text, op: &AppendOp) -> Result<Text, &'static str> {
        Append.step(state, op).map_err(|_| "the log held other entries")
    }

    fn digest(&self, state: &Text) -> u128 {
        Append.digest(state)
    }

    fn is_pure(&self, op: &AppendOp) -> bool {
        Append.is_pure(op)
    }

    fn lookahead(&self, calls: &[Call<AppendOp>]) -> Option<Box<dyn Lookahead<Text>>> {
        Append.lookahead(calls)
    }

    fn lookahead_bytes(&self, calls: &[Call<AppendOp>]) -> usize {
        Append.lookahead_bytes(calls)
    }
}

fn text(entries: &[u64]) -> String {
    entries.iter().fold(String::new(), |mut text, entry| {
        let _ = write!(text, "{entry},");
        text
    })
}

impl Model for Log {
    type Op = Op;
    type Reply = Reply;
    type Spec = Entries;

    const REPLY_FORMAT: Option<ReplyFormat<Reply>> = Some(ReplyFormat::JSON);
    const KIND: Kind = Kind::Standard(mettle_workloads::Model::Log);

    fn draw(draw: &mut Draw) -> Op {
        if draw.below(4) == 0 { Op::Read } else { Op::Append(draw.unique()) }
    }

    fn final_ops(draw: &mut Draw) -> Vec<Op> {
        vec![Op::Read, Op::Append(draw.unique()), Op::Read]
    }

    fn record(op: &Op, reply: Option<&Reply>) -> Option<AppendOp> {
        match (*op, reply) {
            (Op::Append(entry), None | Some(Reply::Done)) => {
                Some(AppendOp::Append(Text::of(&text(&[entry]))))
            }
            (Op::Read, Some(Reply::Entries(entries))) => {
                Some(AppendOp::Get(ReadValue::of(&text(entries))))
            }
            _ => None,
        }
    }
}
