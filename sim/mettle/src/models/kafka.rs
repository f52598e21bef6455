//! One log for each key, with offsets and consumers. Each connection is another consumer, and may begin anywhere.

use serde::{Deserialize, Serialize};

use super::{Draw, Kind, Model, NoSpec, ReplyFormat};

/// The model. A third of its operations poll.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Kafka;

/// An operation on a [`Kafka`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Op {
    /// Appends a value to the log of a key.
    Send(u64, u64),
    /// Returns any number of the next records of these keys, and moves this consumer past them.
    Poll(Vec<u64>),
    /// Returns all records of these keys, and does not move the consumer. It is a final operation.
    Read(Vec<u64>),
}

/// The reply to an [`Op`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Reply {
    /// The reply to a send. Offsets may have gaps.
    Offset(u64),
    /// The reply to a poll or a read. Each record is a key, an offset and a value.
    Records(Vec<[u64; 3]>),
}

impl Model for Kafka {
    type Op = Op;
    type Reply = Reply;
    type Spec = NoSpec;

    const REPLY_FORMAT: Option<ReplyFormat<Reply>> = Some(ReplyFormat::JSON);
    const KIND: Kind = Kind::Standard(mettle_workloads::Model::Kafka);

    fn draw(draw: &mut Draw) -> Op {
        if draw.below(3) == 0 {
            Op::Poll((0..draw.keys()).collect())
        } else {
            Op::Send(draw.below(draw.keys()), draw.unique())
        }
    }

    fn final_ops(draw: &mut Draw) -> Vec<Op> {
        let read = Op::Read((0..draw.keys()).collect());
        let sends = (0..draw.keys()).map(|key| Op::Send(key, draw.unique()));
        [read.clone()].into_iter().chain(sends).chain([read]).collect()
    }

    fn record(op: &Op, _: Option<&Reply>) -> Option<()> {
        matches!(op, Op::Send(..)).then_some(())
    }
}
