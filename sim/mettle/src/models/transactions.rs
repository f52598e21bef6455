//! Transactions on lists or on registers. [`Sim::isolation`](crate::Sim::isolation) says what the system promises.
//!
//! A client performs all steps of a [`Transaction`] in order, fills in what each read returned, and replies with the
//! transaction once it has committed. If the system aborts it, the answer is
//! [`DidNotHappen`](crate::Answer::DidNotHappen).

use std::fmt;
use std::marker::PhantomData;

use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Value, json};

use super::{Draw, Kind, Model, NoSpec, ReplyFormat, contention};

/// The number of keys that one of the final transactions reads.
const FINAL_READS: usize = 16;

/// The model in which each key has a list, which starts empty. A read reveals the order of all earlier appends.
pub type ListAppend = Transactions<Vec<u64>>;
/// The model in which each key has one value, or none at first. It reveals less than [`ListAppend`].
pub type RwRegister = Transactions<Option<u64>>;

/// A model of transactions on keys that hold a `V`.
#[derive(Clone, Copy, Debug)]
pub struct Transactions<V>(PhantomData<V>);

/// One step of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Step<V> {
    /// Reads a key. The client stores the result here.
    Read(u64, V),
    /// Appends a value to the list of a key, or sets its register.
    Write(u64, u64),
}

/// An operation, and also its reply.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Transaction<V> {
    /// The steps.
    pub steps: Vec<Step<V>>,
    /// Its position in the system's order of commits, which only the assumption `commit-order` needs.
    pub commit: Option<i64>,
}

/// What a key holds.
#[doc(hidden)]
pub trait Contents:
    Clone + Default + PartialEq + Send + Serialize + DeserializeOwned + 'static
{
    const WRITE: &str;
    const MODEL: mettle_workloads::Model;
}

impl Contents for Vec<u64> {
    const WRITE: &str = "append";
    const MODEL: mettle_workloads::Model = mettle_workloads::Model::ListAppend;
}

impl Contents for Option<u64> {
    const WRITE: &str = "w";
    const MODEL: mettle_workloads::Model = mettle_workloads::Model::RwRegister;
}

/// A transaction as plans and programs have it. Its steps are in Jepsen's form.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Written {
    txn: Vec<(String, Option<u64>, Value)>,
}

impl<V: Contents> Transaction<V> {
    fn new(steps: impl IntoIterator<Item = (u64, Option<u64>)>) -> Transaction<V> {
        let step = |(key, value): (u64, Option<u64>)| {
            value.map_or_else(|| Step::Read(key, V::default()), |value| Step::Write(key, value))
        };
        Transaction { steps: steps.into_iter().map(step).collect(), commit: None }
    }

    fn written(&self) -> Written {
        let steps = self.steps.iter().map(|step| match step {
            Step::Read(key, found) if *found == V::default() => ("r", Some(*key), Value::Null),
            Step::Read(key, found) => ("r", Some(*key), json!(found)),
            Step::Write(key, value) => (V::WRITE, Some(*key), json!(value)),
        });
        let steps = steps.chain(self.commit.map(|commit| ("commit", None, json!(commit))));
        Written { txn: steps.map(|(verb, key, value)| (verb.to_owned(), key, value)).collect() }
    }

    fn parse(written: Written) -> serde_json::Result<Transaction<V>> {
        let mut transaction = Transaction::new([]);
        for (verb, key, value) in written.txn {
            match (verb.as_str(), key) {
                ("r", Some(key)) => {
                    let found = Option::<V>::deserialize(value)?;
                    transaction.steps.push(Step::Read(key, found.unwrap_or_default()));
                }
                (verb, Some(key)) if verb == V::WRITE => {
                    transaction.steps.push(Step::Write(key, u64::deserialize(value)?));
                }
                ("commit", None) => transaction.commit = Some(i64::deserialize(value)?),
                _ => {
                    let expected = format!("each step must be \"r\" or {:?}, with a key", V::WRITE);
                    return Err(serde_json::Error::custom(expected));
                }
            }
        }
        Ok(transaction)
    }
}

impl<V: Contents> Serialize for Transaction<V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.written().serialize(serializer)
    }
}

impl<'de, V: Contents> Deserialize<'de> for Transaction<V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Transaction::parse(Written::deserialize(deserializer)?).map_err(D::Error::custom)
    }
}

impl<V: Contents> fmt::Debug for Transaction<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", json!(self.written().txn))
    }
}

/// Returns the keys of an operation of a plan, if it is a transaction.
pub(crate) fn keys_of(op: &Value) -> impl Iterator<Item = u64> {
    op["txn"].as_array().into_iter().flatten().filter_map(|step| step[1].as_u64())
}

impl<V: Contents> Model for Transactions<V> {
    type Op = Transaction<V>;
    type Reply = Transaction<V>;
    type Spec = NoSpec;

    const REPLY_FORMAT: Option<ReplyFormat<Transaction<V>>> = Some(ReplyFormat::JSON);
    const KIND: Kind = Kind::Standard(V::MODEL);

    fn draw(draw: &mut Draw) -> Transaction<V> {
        Transaction::new(contention::steps(draw))
    }

    fn final_ops(draw: &mut Draw) -> Vec<Transaction<V>> {
        let read = |keys: &[u64]| Transaction::new(keys.iter().map(|key| (*key, None)));
        let fresh_key = draw.used_keys.last().map_or(0, |last| last.saturating_add(1));
        let write = Transaction::new([(fresh_key, Some(draw.unique()))]);
        draw.used_keys.chunks(FINAL_READS).map(read).chain([write, read(&[fresh_key])]).collect()
    }

    fn record(op: &Transaction<V>, _: Option<&Transaction<V>>) -> Option<()> {
        op.steps.iter().any(|step| matches!(step, Step::Write(..))).then_some(())
    }
}
