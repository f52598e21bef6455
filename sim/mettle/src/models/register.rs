//! A single register with reads, writes and compare-and-set.

use mettle_search::register::{self as spec, RegisterOp};
use serde::{Deserialize, Serialize};

use super::{Draw, Kind, Model, ReplyFormat};

/// A compare-and-set expects one of this many latest values, so that some succeed.
const RECENT: u64 = 3;

/// The model. The register starts empty.
#[derive(Clone, Copy, Debug)]
pub struct Register;

/// An operation on a [`Register`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Op {
    /// Reads the value.
    Read,
    /// Sets the value.
    Write(u64),
    /// Sets the second value if the register holds the first.
    Cas(u64, u64),
}

/// The reply to an [`Op`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The reply to a read.
    Value(Option<u64>),
    /// The reply to a write.
    Done,
    /// The reply to a compare-and-set: whether it set the value.
    Swapped(bool),
}

impl Model for Register {
    type Op = Op;
    type Reply = Reply;
    type Spec = spec::Register;

    const REPLY_FORMAT: Option<ReplyFormat<Reply>> = Some(ReplyFormat::JSON);
    const KIND: Kind = Kind::Register;

    fn draw(draw: &mut Draw) -> Op {
        match draw.below(3) {
            0 => Op::Read,
            1 => Op::Write(draw.unique()),
            _ => {
                let value = draw.unique();
                Op::Cas(value.saturating_sub(1 + draw.below(RECENT)), value)
            }
        }
    }

    fn final_ops(draw: &mut Draw) -> Vec<Op> {
        vec![Op::Read, Op::Write(draw.unique()), Op::Read]
    }

    fn record(op: &Op, reply: Option<&Reply>) -> Option<RegisterOp> {
        match (*op, reply) {
            (Op::Read, Some(Reply::Value(value))) => Some(RegisterOp::Read(*value)),
            (Op::Write(value), None | Some(Reply::Done)) => Some(RegisterOp::Write(value)),
            (Op::Cas(from, to), None | Some(Reply::Swapped(true))) => {
                Some(RegisterOp::Cas(from, to))
            }
            (Op::Cas(from, _), Some(Reply::Swapped(false))) => Some(RegisterOp::FailedCas(from)),
            _ => None,
        }
    }
}
