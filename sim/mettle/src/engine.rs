//! An open engine with its type erased.

use std::any::Any;
use std::sync::Arc;

use serde_json::Value;

use crate::history::Reply;
use crate::{Answer, Engine, Error, Node};

pub(crate) type Open = Arc<dyn Fn(&Node) -> Result<Opened, Error> + Send + Sync>;

type Erased = dyn Any + Send + Sync;

pub(crate) struct Opened {
    engine: Box<Erased>,
    call: fn(&Erased, &Value) -> Answer<Reply>,
    close: fn(Box<Erased>) -> Result<(), Error>,
}

impl Opened {
    pub(crate) fn new<E: Engine>(engine: E) -> Opened {
        const TYPE: &str = "the engine keeps its type";
        Opened {
            engine: Box::new(engine),
            call: |engine, op| {
                let op = serde::Deserialize::deserialize(op)
                    .expect("the plan's operations were validated");
                engine.downcast_ref::<E>().expect(TYPE).call(op).map(Reply::new)
            },
            close: |engine| engine.downcast::<E>().expect(TYPE).close(),
        }
    }

    pub(crate) fn without_model(engine: impl Any + Send + Sync) -> Opened {
        Opened {
            engine: Box::new(engine),
            call: |_, _| unreachable!("a test without a model has no operations"),
            close: |_| Ok(()),
        }
    }

    pub(crate) fn get<E: Any>(&self) -> Option<&E> {
        self.engine.downcast_ref()
    }

    pub(crate) fn call(&self, op: &Value) -> Answer<Reply> {
        (self.call)(&*self.engine, op)
    }

    pub(crate) fn close(self) -> Result<(), Error> {
        (self.close)(self.engine)
    }
}
