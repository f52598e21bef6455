//! Stores transactions compactly. The lists that reads returned form a tree for each key, so a read is one index.

use std::collections::BTreeMap;
use std::ops::Range;

/// Stands for no index.
pub(crate) const NONE: u32 = u32::MAX;
/// Maximum number of transactions, and of steps, values and distinct lists.
const ITEMS_MAX: usize = 1 << 28;

/// What the keys hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Model {
    /// A write appends to a list, and a read returns the whole list.
    ListAppend,
    /// A write replaces the value.
    RwRegister,
}

/// A key or a value: a number, or a [name](History::name).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Symbol {
    is_name: bool,
    number: i64,
}

impl From<i64> for Symbol {
    fn from(number: i64) -> Symbol {
        Symbol { is_name: false, number }
    }
}

/// One step of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// A key, and the value that is appended or written.
    Write(Symbol, Symbol),
    /// A key, and its list. That of a register has at most one value. It is ignored unless the transaction committed.
    Read(Symbol, Vec<Symbol>),
}

/// How a transaction ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It took effect.
    Committed,
    /// It certainly had no effect.
    Aborted,
    /// It may take effect at any later time, or never.
    Unknown,
}

/// A transaction, without its steps.
#[derive(Clone, Copy, Debug)]
pub struct Transaction {
    /// Its number in messages.
    pub id: u64,
    /// Its client.
    pub process: u64,
    /// How it ended.
    pub outcome: Outcome,
    /// When it began, on any scale that all transactions share. Without this, it has no place in real time.
    pub call: Option<u64>,
    /// When it ended, on the same scale.
    pub end: u64,
    /// Its position in the database's order of commits, if the database reports one.
    pub commit: Option<i64>,
    /// Whether the system had recovered when it began, so that its reads must show every acknowledged write.
    pub is_final: bool,
}

impl Transaction {
    /// Returns a transaction without a call, which ends at the time `id`.
    pub fn new(id: u64, process: u64, outcome: Outcome) -> Transaction {
        Transaction { id, process, outcome, call: None, end: id, commit: None, is_final: false }
    }

    /// Returns false if it began before an earlier transaction of its client had ended.
    pub(crate) fn may_follow(&self, earlier: &Transaction) -> bool {
        self.call.is_none_or(|call| earlier.end < call)
    }
}

#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) head: Transaction,
    pub(crate) steps: Range<u32>,
}

/// A stored step. `target` is the version of a write, or the state of a read, which is [`NONE`] if it is unknown.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Access {
    pub(crate) key: u32,
    pub(crate) target: u32,
    pub(crate) is_write: bool,
}

#[derive(Debug)]
pub(crate) struct Key {
    symbol: Symbol,
    pub(crate) versions: BTreeMap<Symbol, u32>,
    /// The empty state, and the one of the longest read.
    pub(crate) root: u32,
    pub(crate) longest: u32,
}

/// A value of one key.
#[derive(Debug)]
pub(crate) struct Version {
    pub(crate) key: u32,
    value: Symbol,
    /// The transaction that wrote it, or [`NONE`].
    pub(crate) writer: u32,
    /// Whether its writer wrote the key again.
    pub(crate) is_intermediate: bool,
    /// The latest step that read it, or [`NONE`].
    pub(crate) last_read: u32,
}

/// What a read can return: the state `parent`, followed by `version`.
#[derive(Debug)]
pub(crate) struct State {
    pub(crate) parent: u32,
    pub(crate) version: u32,
    pub(crate) length: u32,
    /// The first transaction that read this state or a longer one.
    pub(crate) witness: u32,
    /// The child that was added first. Only a faulty system gives a list more than one.
    child: u32,
}

/// The transactions of one run. Add those of each client in their order.
#[derive(Debug)]
pub struct History {
    pub(crate) model: Model,
    pub(crate) entries: Vec<Entry>,
    pub(crate) steps: Vec<Access>,
    pub(crate) keys: Vec<Key>,
    pub(crate) versions: Vec<Version>,
    pub(crate) states: Vec<State>,
    /// The transactions that read a version twice in one list, and those that read their own later write.
    pub(crate) duplicates: Vec<(u32, u32)>,
    pub(crate) future_reads: Vec<(u32, u32)>,
    key_indexes: BTreeMap<Symbol, u32>,
    /// The further children of a state, by their value.
    branches: BTreeMap<(u32, Symbol), u32>,
    names: Vec<Box<str>>,
    name_indexes: BTreeMap<Box<str>, i64>,
}

impl History {
    /// Returns an empty history.
    pub fn new(model: Model) -> History {
        History {
            model,
            entries: Vec::new(),
            steps: Vec::new(),
            keys: Vec::new(),
            versions: Vec::new(),
            states: Vec::new(),
            duplicates: Vec::new(),
            future_reads: Vec::new(),
            key_indexes: BTreeMap::new(),
            branches: BTreeMap::new(),
            names: Vec::new(),
            name_indexes: BTreeMap::new(),
        }
    }

    /// Returns the model.
    pub fn model(&self) -> Model {
        self.model
    }

    /// Returns the symbol of a key or a value that is no number.
    pub fn name(&mut self, name: &str) -> Symbol {
        let number = self.name_indexes.get(name).copied().unwrap_or_else(|| {
            self.name_indexes.insert(name.into(), self.names.len() as i64);
            self.names.push(name.into());
            self.names.len() as i64 - 1
        });
        Symbol { is_name: true, number }
    }

    /// Adds a transaction. It fails if a value is written twice to one key; the history is then unusable.
    pub fn push(&mut self, head: Transaction, steps: &[Step]) -> Result<(), String> {
        let index = self.entries.len() as u32;
        let first = self.steps.len() as u32;
        self.entries.push(Entry { head, steps: first..first + steps.len() as u32 });
        let mut latest_writes = BTreeMap::new();
        for step in steps {
            let access = match step {
                Step::Write(key, value) => {
                    let key = self.key(*key);
                    let target = self.write(index, key, *value)?;
                    if let Some(earlier) = latest_writes.insert(key, target) {
                        self.versions[earlier as usize].is_intermediate = true;
                    }
                    Access { key, target, is_write: true }
                }
                Step::Read(_, values) if self.model == Model::RwRegister && values.len() > 1 => {
                    return Err("a read of a register returns several values".to_owned());
                }
                Step::Read(key, values) => {
                    let key = self.key(*key);
                    let is_known = head.outcome == Outcome::Committed;
                    let target = if is_known { self.read(index, key, values) } else { NONE };
                    Access { key, target, is_write: false }
                }
            };
            self.steps.push(access);
        }
        let sizes = [self.entries.len(), self.steps.len(), self.versions.len(), self.states.len()];
        if sizes.iter().any(|size| *size > ITEMS_MAX) {
            return Err(format!("the history has more than {ITEMS_MAX} steps or values"));
        }
        Ok(())
    }

    fn key(&mut self, symbol: Symbol) -> u32 {
        *self.key_indexes.entry(symbol).or_insert_with(|| {
            let root = self.states.len() as u32;
            self.states.push(State {
                parent: NONE,
                version: NONE,
                length: 0,
                witness: NONE,
                child: NONE,
            });
            self.keys.push(Key { symbol, versions: BTreeMap::new(), root, longest: root });
            self.keys.len() as u32 - 1
        })
    }

    fn version(&mut self, key: u32, value: Symbol) -> u32 {
        *self.keys[key as usize].versions.entry(value).or_insert_with(|| {
            let version =
                Version { key, value, writer: NONE, is_intermediate: false, last_read: NONE };
            self.versions.push(version);
            self.versions.len() as u32 - 1
        })
    }

    fn write(&mut self, writer: u32, key: u32, value: Symbol) -> Result<u32, String> {
        let index = self.version(key, value);
        let earlier = self.versions[index as usize].writer;
        // A client may repeat an aborted transaction with the same values.
        if earlier != NONE && self.head(earlier).outcome != Outcome::Aborted {
            if self.head(writer).outcome == Outcome::Aborted {
                return Ok(index);
            }
            return Err(format!(
                "{} is written twice, by T{} and by T{}",
                self.describe_version(index),
                self.head(earlier).id,
                self.head(writer).id
            ));
        }
        let version = &mut self.versions[index as usize];
        version.writer = writer;
        version.is_intermediate = false;
        if self.entries[writer as usize].steps.contains(&version.last_read) {
            self.future_reads.push((writer, index));
        }
        Ok(index)
    }

    fn read(&mut self, reader: u32, key: u32, values: &[Symbol]) -> u32 {
        let step = self.steps.len() as u32;
        let mut state = self.keys[key as usize].root;
        let mut duplicate = None;
        for value in values {
            state = self.child(reader, key, state, *value);
            let version = self.states[state as usize].version;
            if std::mem::replace(&mut self.versions[version as usize].last_read, step) == step {
                duplicate.get_or_insert((reader, version));
            }
        }
        self.duplicates.extend(duplicate);
        let longest = &mut self.keys[key as usize].longest;
        if self.states[*longest as usize].length < values.len() as u32 {
            *longest = state;
        }
        state
    }

    fn child(&mut self, witness: u32, key: u32, parent: u32, value: Symbol) -> u32 {
        let State { child, length, .. } = self.states[parent as usize];
        let new = self.states.len() as u32;
        if child == NONE {
            self.states[parent as usize].child = new;
        } else if self.versions[self.states[child as usize].version as usize].value == value {
            return child;
        } else {
            let branch = *self.branches.entry((parent, value)).or_insert(new);
            if branch != new {
                return branch;
            }
        }
        let version = self.version(key, value);
        self.states.push(State { parent, version, length: length + 1, witness, child: NONE });
        new
    }

    pub(crate) fn head(&self, transaction: u32) -> &Transaction {
        &self.entries[transaction as usize].head
    }

    pub(crate) fn committed(&self) -> impl Iterator<Item = (u32, &Entry)> + Clone {
        (0..).zip(&self.entries).filter(|(_, entry)| entry.head.outcome == Outcome::Committed)
    }

    /// Returns a transaction's steps, each with its index.
    pub(crate) fn steps_of(
        &self,
        transaction: u32,
    ) -> impl DoubleEndedIterator<Item = (u32, Access)> + Clone {
        let steps = self.entries[transaction as usize].steps.clone();
        steps.map(|index| (index, self.steps[index as usize]))
    }

    /// Returns the writer of a version, unless it has none or that aborted.
    pub(crate) fn writer(&self, version: u32) -> Option<u32> {
        let writer = self.versions.get(version as usize)?.writer;
        (writer != NONE && self.head(writer).outcome != Outcome::Aborted).then_some(writer)
    }

    /// Returns whether a state ends with a value that no transaction wrote, not even one that aborted.
    pub(crate) fn is_unwritten(&self, state: &State) -> bool {
        self.versions.get(state.version as usize).is_some_and(|version| version.writer == NONE)
    }

    /// Returns the states that lead to a state, itself first and without the empty one.
    pub(crate) fn ancestry(&self, state: u32) -> impl Iterator<Item = (u32, &State)> {
        let at = |index: u32| Some((index, self.states.get(index as usize)?));
        let all = std::iter::successors(at(state), move |(_, state)| at(state.parent));
        all.filter(|(_, state)| state.version != NONE)
    }

    fn text(&self, symbol: Symbol) -> String {
        if symbol.is_name {
            self.names[symbol.number as usize].to_string()
        } else {
            symbol.number.to_string()
        }
    }

    pub(crate) fn key_text(&self, key: u32) -> String {
        self.text(self.keys[key as usize].symbol)
    }

    pub(crate) fn value_text(&self, version: u32) -> String {
        self.versions.get(version as usize).map_or("nil".to_owned(), |found| self.text(found.value))
    }

    /// Returns a text such as `5 of key 3`.
    pub(crate) fn describe_version(&self, version: u32) -> String {
        let key = self.key_text(self.versions[version as usize].key);
        format!("{} of key {key}", self.value_text(version))
    }

    /// Returns a text such as `append of 5 to key 3`.
    pub(crate) fn describe_write(&self, version: u32) -> String {
        let verb = if self.model == Model::ListAppend { "append" } else { "write" };
        let key = self.key_text(self.versions[version as usize].key);
        format!("{verb} of {} to key {key}", self.value_text(version))
    }

    /// Returns what a read returned. A long list shows only its end.
    pub(crate) fn state_text(&self, state: u32) -> String {
        const SHOWN: usize = 6;
        let State { version, length, .. } = self.states[state as usize];
        if self.model == Model::RwRegister {
            return self.value_text(version);
        }
        let last = self.ancestry(state).take(SHOWN);
        let mut values: Vec<_> = last.map(|(_, state)| self.value_text(state.version)).collect();
        values.extend((length as usize > SHOWN).then(|| "…".to_owned()));
        values.reverse();
        format!("[{}]", values.join(" "))
    }

    /// Returns each transaction with the text of its steps, and whether it writes.
    pub fn transactions(&self) -> impl ExactSizeIterator<Item = (&Transaction, String, bool)> {
        (0..self.entries.len() as u32).map(|index| {
            let text = |(_, Access { key, target, is_write })| {
                let key = self.key_text(key);
                match (is_write, self.model) {
                    (true, Model::ListAppend) => {
                        format!("append {key} {}", self.value_text(target))
                    }
                    (true, Model::RwRegister) => format!("w {key} {}", self.value_text(target)),
                    _ if target == NONE => format!("r {key}"),
                    _ => format!("r {key} {}", self.state_text(target)),
                }
            };
            let steps = self.steps_of(index);
            let writes = steps.clone().any(|(_, step)| step.is_write);
            (self.head(index), steps.map(text).collect::<Vec<_>>().join(", "), writes)
        })
    }

    /// Returns each transaction, without its steps.
    pub fn heads(&self) -> impl ExactSizeIterator<Item = &Transaction> + Clone {
        self.entries.iter().map(|entry| &entry.head)
    }
}
