//! A test's model with its types erased.

use std::marker::PhantomData;

use mettle_checker::display::cut;
use mettle_reports::verdict::Finding;
use serde_json::Value;

use crate::check::typed;
use crate::history::{Record, Reply, TEXT_CHARS, text, verb_and_argument};
use crate::models::{Crashes, Kind};
use crate::{Draw, Model, check};

/// A [`Model`], with its operations as JSON.
pub(crate) trait Workload: Send + Sync {
    fn kind(&self) -> Kind;
    fn draw(&self, draw: &mut Draw) -> Value;
    fn final_ops(&self, draw: &mut Draw) -> Vec<Value>;
    /// Returns an operation's text, and whether it can change the state. Fails if it is not one of the model's.
    fn describe(&self, op: &Value) -> serde_json::Result<(String, bool)>;
    /// Returns whether an operation can change the state, and its partition.
    fn access(&self, op: &Value) -> (bool, u64);
    /// Applies the model's own specification or check, if it has one.
    fn check(&self, history: &[Record], crashes: &Crashes) -> Vec<Finding>;
    /// Returns a whole reply, as a client that is a program would print it.
    fn result(&self, reply: &Reply) -> Value;
    /// Returns whether all its replies can be encoded.
    fn has_format(&self) -> bool;
    fn encode(&self, reply: &Reply) -> serde_json::Result<String>;
    fn decode(&self, json: &str) -> serde_json::Result<Reply>;
}

/// The workload of a system file whose operations only its own programs understand.
pub(crate) struct Opaque {
    /// The verbs of the operations that change nothing.
    pub(crate) reads: Vec<String>,
    pub(crate) final_ops: Vec<Value>,
}

/// The workload of a test without a model, which has no operations.
pub(crate) static NO_MODEL: Opaque = Opaque { reads: Vec::new(), final_ops: Vec::new() };

impl Workload for Opaque {
    fn kind(&self) -> Kind {
        Kind::Custom
    }

    /// The generator replaces it.
    fn draw(&self, _: &mut Draw) -> Value {
        Value::Null
    }

    fn final_ops(&self, draw: &mut Draw) -> Vec<Value> {
        let default = draw.last_read.iter().filter(|_| self.final_ops.is_empty());
        self.final_ops.iter().chain(default).cloned().collect()
    }

    fn describe(&self, op: &Value) -> serde_json::Result<(String, bool)> {
        let (verb, argument) = verb_and_argument(op);
        if ["", "id", "connect"].contains(&verb) {
            let expected =
                "expected {\"VERB\": ARGUMENT}, with a verb other than `id` and `connect`";
            return Err(serde::de::Error::custom(expected));
        }
        let text = if argument.is_null() { verb.to_owned() } else { format!("{verb} {argument}") };
        Ok((cut(&text, TEXT_CHARS), self.access(op).0))
    }

    fn access(&self, op: &Value) -> (bool, u64) {
        (!self.reads.iter().any(|read| read == verb_and_argument(op).0), 0)
    }

    fn check(&self, _: &[Record], _: &Crashes) -> Vec<Finding> {
        Vec::new()
    }

    fn result(&self, reply: &Reply) -> Value {
        reply.printed.clone().unwrap_or_default()
    }

    fn has_format(&self) -> bool {
        true
    }

    fn encode(&self, _: &Reply) -> serde_json::Result<String> {
        unreachable!("an engine has typed replies or none")
    }

    fn decode(&self, _: &str) -> serde_json::Result<Reply> {
        unreachable!("an engine has typed replies or none")
    }
}

struct Erased<M>(PhantomData<fn() -> M>);

pub(crate) fn workload<M: Model>() -> &'static dyn Workload {
    &Erased::<M>(PhantomData)
}

fn json(op: impl serde::Serialize) -> Value {
    serde_json::to_value(op).expect("a model's operations serialize as JSON")
}

impl<M: Model> Workload for Erased<M> {
    fn kind(&self) -> Kind {
        M::KIND
    }

    fn draw(&self, draw: &mut Draw) -> Value {
        json(M::draw(draw))
    }

    fn final_ops(&self, draw: &mut Draw) -> Vec<Value> {
        M::final_ops(draw).into_iter().map(json).collect()
    }

    fn describe(&self, op: &Value) -> serde_json::Result<(String, bool)> {
        let op: M::Op = serde::Deserialize::deserialize(op)?;
        Ok((text(&op), M::record(&op, None).is_some()))
    }

    fn access(&self, op: &Value) -> (bool, u64) {
        let op = typed::<M>(op);
        (M::record(&op, None).is_some(), M::partition(&op))
    }

    fn check(&self, history: &[Record], crashes: &Crashes) -> Vec<Finding> {
        match M::CHECK {
            Some(custom) => check::custom::<M>(history, custom).into_iter().collect(),
            None if M::KIND.is_sequential() => check::linearizability::<M>(history, crashes),
            None => Vec::new(),
        }
    }

    fn result(&self, reply: &Reply) -> Value {
        if let Some(printed) = &reply.printed {
            return printed.clone();
        }
        let typed: &M::Reply = reply.value.downcast_ref().expect("a reply has its model's type");
        let json = M::REPLY_FORMAT.and_then(|format| (format.encode)(typed).ok());
        match json.and_then(|json| serde_json::from_str(&json).ok()) {
            // The variants of these replies only repeat the operation.
            Some(variant) if M::KIND.is_built_in() => verb_and_argument(&variant).1.clone(),
            Some(value) => value,
            None => format!("{typed:?}").into(),
        }
    }

    fn has_format(&self) -> bool {
        M::REPLY_FORMAT.is_some()
    }

    fn encode(&self, reply: &Reply) -> serde_json::Result<String> {
        let reply = reply.value.downcast_ref().expect("a reply has its model's type");
        (M::REPLY_FORMAT.expect("the test was validated").encode)(reply)
    }

    fn decode(&self, json: &str) -> serde_json::Result<Reply> {
        (M::REPLY_FORMAT.expect("the test was validated").decode)(json).map(Reply::new)
    }
}
