//! A map from numbers to numbers. Each key is an independent register.

use mettle_search::register::{Register, RegisterOp};
use serde::{Deserialize, Serialize};

use super::{Draw, Kind, Model, ReplyFormat};

/// The model. Half of its operations are puts.
#[derive(Clone, Copy, Debug)]
pub struct Map;

/// An operation on a [`Map`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Op {
    /// Sets a key to a value.
    Put(u64, u64),
    /// Reads a key.
    Get(u64),
}

/// The reply to an [`Op`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The reply to a put.
    Done,
    /// The reply to a get.
    Value(Option<u64>),
}

impl Model for Map {
    type Op = Op;
    type Reply = Reply;
    type Spec = Register;

    const REPLY_FORMAT: Option<ReplyFormat<Reply>> = Some(ReplyFormat::JSON);
    const KIND: Kind = Kind::Standard(mettle_workloads::Model::Map);

    fn draw(draw: &mut Draw) -> Op {
        let key = draw.below(draw.keys());
        if draw.below(2) == 0 { Op::Put(key, draw.unique()) } else { Op::Get(key) }
    }

    fn final_ops(draw: &mut Draw) -> Vec<Op> {
        let keys = 0..draw.keys();
        let writes = keys.clone().flat_map(|key| [Op::Put(key, draw.unique()), Op::Get(key)]);
        keys.map(Op::Get).chain(writes).collect()
    }

    fn record(op: &Op, reply: Option<&Reply>) -> Option<RegisterOp> {
        match (*op, reply) {
            (Op::Put(_, value), None | Some(Reply::Done)) => Some(RegisterOp::Write(value)),
            (Op::Get(_), Some(Reply::Value(value))) => Some(RegisterOp::Read(*value)),
            _ => None,
        }
    }

    fn partition(op: &Op) -> u64 {
        let (Op::Put(key, _) | Op::Get(key)) = *op;
        key
    }
}
