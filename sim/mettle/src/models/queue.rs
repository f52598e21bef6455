//! A queue that must deliver each acknowledged value at least once, in any order.

use serde::{Deserialize, Serialize};

use super::{Draw, Kind, Model, NoSpec, ReplyFormat};

/// The model. It enqueues a little more than it dequeues, so that crashes meet values in the queue.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Queue;

/// An operation on a [`Queue`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Op {
    /// Adds a value.
    Enqueue(u64),
    /// Takes one value, if there is any.
    Dequeue,
    /// Takes all values. It is a final operation.
    Drain,
}

/// The reply to an [`Op`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Reply {
    /// The reply to an enqueue.
    Done,
    /// The reply to a dequeue.
    Value(Option<u64>),
    /// The reply to a drain.
    Values(Vec<u64>),
}

impl Model for Queue {
    type Op = Op;
    type Reply = Reply;
    type Spec = NoSpec;

    const REPLY_FORMAT: Option<ReplyFormat<Reply>> = Some(ReplyFormat::JSON);
    const KIND: Kind = Kind::Standard(mettle_workloads::Model::Queue);

    fn draw(draw: &mut Draw) -> Op {
        if draw.below(5) < 2 { Op::Dequeue } else { Op::Enqueue(draw.unique()) }
    }

    fn final_ops(draw: &mut Draw) -> Vec<Op> {
        vec![Op::Enqueue(draw.unique()), Op::Dequeue, Op::Dequeue, Op::Drain]
    }

    fn record(_: &Op, _: Option<&Reply>) -> Option<()> {
        Some(())
    }
}
