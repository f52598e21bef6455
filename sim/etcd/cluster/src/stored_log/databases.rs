//! Compares the members' databases in one epoch with the committed log, and so with each other.
//!
//! A replay of the log keeps the values that each fact may have. An entry that may have been refused only adds values,
//! unless a client saw it acknowledged. Each database, in the order of their indexes, must have one of those values,
//! and so decides which one all later databases must have.

use std::collections::{BTreeMap, BTreeSet};

use mettle_scenarios::checks;
use mettle_world::member::Member;

use super::{Change, Database, Effect, Entry, Fact, Guard};

/// A database that was durable on a member.
pub(super) struct Observation {
    pub(super) member: Member,
    pub(super) at_ns: u64,
    pub(super) database: Database,
}

/// What the comparison needs to know about the epoch.
pub(super) trait Log {
    /// Returns the committed entry at `index`, if a WAL has shown it.
    fn committed(&self, index: u64) -> Option<&Entry>;

    /// Returns whether a client has seen this effect of `entry` succeed.
    fn is_acknowledged(&self, entry: &Entry, effect: &Effect) -> bool;
}

/// One evaluation of a check.
pub(super) struct Case {
    pub(super) check: &'static str,
    pub(super) member: Member,
    pub(super) at_ns: u64,
    pub(super) failure: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Value {
    Missing,
    Is(String),
    Any,
}

/// The values that a fact may have, and what last decided that.
#[derive(Clone)]
struct Expected {
    values: BTreeSet<Value>,
    source: Source,
}

#[derive(Clone)]
enum Source {
    Start,
    Entry { index: u64, term: u64 },
    Database { member: Member, index: u64 },
}

impl Default for Expected {
    fn default() -> Expected {
        Expected { values: BTreeSet::from([Value::Missing]), source: Source::Start }
    }
}

impl Expected {
    fn may_exist(&self) -> bool {
        self.values.iter().any(|value| *value != Value::Missing)
    }

    fn allows(&self, value: &Value) -> bool {
        self.values.contains(value) || *value != Value::Missing && self.values.contains(&Value::Any)
    }

    fn change(&mut self, change: &Change, is_certain: bool, entry: &Entry) {
        let given = |value: &Option<String>| value.clone().map_or(Value::Any, Value::Is);
        let after = |before: &Value| match (change, before) {
            (Change::Delete, _) | (Change::Update(_), Value::Missing) => Value::Missing,
            (Change::Create(value), Value::Missing) | (Change::Update(value), _) => given(value),
            (Change::Create(_), _) => before.clone(),
        };
        let mut values: BTreeSet<Value> = self.values.iter().map(after).collect();
        if !is_certain {
            values.extend(self.values.iter().cloned());
        }
        if values != self.values {
            let source = Source::Entry { index: entry.index, term: entry.term };
            *self = Expected { values, source };
        }
    }
}

/// The state of the replay. A fact without a key is missing.
#[derive(Default)]
struct Replay {
    facts: BTreeMap<Fact, Expected>,
    /// Each wrong value is reported once for each member.
    reported: BTreeSet<(Member, Fact, Value)>,
}

impl Replay {
    fn may_exist(&self, is_wanted: impl Fn(&Fact) -> bool) -> bool {
        self.facts.iter().any(|(fact, expected)| is_wanted(fact) && expected.may_exist())
    }

    fn apply(&mut self, entry: &Entry, log: &dyn Log) {
        for effect in &entry.effects {
            let may_deny = || self.may_exist(|fact| *fact == Fact::Authentication);
            let may_refuse = match effect.guard {
                Guard::None => false,
                Guard::Permission => may_deny(),
                Guard::AlarmOrPermission => {
                    may_deny() || self.may_exist(|fact| matches!(fact, Fact::Alarm { .. }))
                }
                Guard::Membership | Guard::Other => true,
            };
            let is_certain = !may_refuse || log.is_acknowledged(entry, effect);
            self.facts.entry(effect.fact.clone()).or_default().change(
                &effect.change,
                is_certain,
                entry,
            );
            if let (Fact::Role(_), Change::Delete) = (&effect.fact, &effect.change) {
                // Its users lose it.
                let users = self.facts.iter_mut().filter(|(fact, _)| matches!(fact, Fact::User(_)));
                users.for_each(|(_, user)| user.change(&Change::Update(None), false, entry));
            }
        }
    }

    /// Adopts the values of a database. Unless it `is_first` of an unknown state, it must have expected ones.
    fn observe(&mut self, observation: &Observation, is_first: bool, cases: &mut Vec<Case>) {
        let Observation { member, at_ns, ref database } = *observation;
        if is_first {
            self.facts.clear();
        }
        for fact in database.facts.keys() {
            self.facts.entry(fact.clone()).or_default();
        }
        let mut checks = BTreeSet::new();
        for (fact, expected) in &mut self.facts {
            let value = database.facts.get(fact).cloned().map_or(Value::Missing, Value::Is);
            let check = match expected.source {
                Source::Database { member: other, .. } if other != member => {
                    checks::DATABASES_EQUAL
                }
                _ => checks::DATABASE_FOLLOWS_LOG,
            };
            checks.extend((!is_first).then_some(check));
            if is_first || expected.allows(&value) {
                // Where the log alone decides, it stays the better explanation.
                if is_first || expected.values != BTreeSet::from([value.clone()]) {
                    let source = Source::Database { member, index: database.index };
                    *expected = Expected { values: BTreeSet::from([value]), source };
                }
            } else if self.reported.insert((member, fact.clone(), value.clone())) {
                let failure = Some(describe(observation, fact, &value, expected));
                cases.push(Case { check, member, at_ns, failure });
            }
        }
        cases.extend(checks.into_iter().map(|check| Case { check, member, at_ns, failure: None }));
    }
}

fn describe(observation: &Observation, fact: &Fact, value: &Value, expected: &Expected) -> String {
    let words = |value: &Value| match value {
        Value::Missing => "lacks it".to_owned(),
        Value::Is(text) => format!("has it {text}"),
        Value::Any => "has it".to_owned(),
    };
    let found = match value {
        Value::Is(text) => format!("has {fact} {text}"),
        _ => format!("lacks {fact}"),
    };
    let wanted = expected.values.iter().map(words).collect::<Vec<_>>().join(" or ");
    let because = match expected.source {
        Source::Start => "no entry has created that".to_owned(),
        Source::Entry { index, term } => {
            format!("since entry {index} of term {term} the log {wanted}")
        }
        Source::Database { member, index } => {
            format!("that of {member} at entry {index} {wanted}, and no entry since changes that")
        }
    };
    let Observation { member, database, .. } = observation;
    format!("the database of {member} at entry {} {found}, but {because}", database.index)
}

/// Checks the databases of an epoch, which `is_empty_at_start` or has inherited an unknown state.
///
/// Stops at a database that has applied an entry that the log lacks, because its history is then another one.
pub(super) fn check(
    mut observations: Vec<Observation>,
    log: &dyn Log,
    is_empty_at_start: bool,
) -> Vec<Case> {
    observations.retain(|observation| observation.database.index > 0);
    observations.sort_by_key(|observation| observation.database.index);
    let mut replay = Replay::default();
    let mut applied = is_empty_at_start.then_some(0);
    let mut cases = Vec::new();
    for observation in &observations {
        let Observation { member, at_ns, database: Database { index, term, .. } } = *observation;
        let logged_term = log.committed(index).map(|entry| entry.term);
        // An inherited log may begin after the database's entry.
        if logged_term.is_some() || applied.is_some_and(|applied| applied < index) {
            let failure = match logged_term {
                Some(logged) if term == 0 || term == logged => None,
                Some(logged) => Some(format!("but the committed one has term {logged}")),
                None => Some("but no member's WAL holds that".to_owned()),
            };
            let failure = failure.map(|defect| {
                format!(
                    "the database of {member} has applied entry {index} of term {term}, {defect}"
                )
            });
            let is_broken = failure.is_some();
            cases.push(Case { check: checks::DATABASE_INDEX, member, at_ns, failure });
            if is_broken {
                break;
            }
        }
        let is_replayed = applied.is_some_and(|applied| {
            let mut entries = (applied + 1..=index).map(|index| log.committed(index));
            entries.all(|entry| entry.inspect(|entry| replay.apply(entry, log)).is_some())
        });
        replay.observe(observation, !is_replayed, &mut cases);
        applied = Some(index);
    }
    cases
}

#[cfg(test)]
mod tests {
    use super::super::Content;
    use super::*;

    struct Entries {
        entries: Vec<Entry>,
        is_acknowledged: bool,
    }

    impl Log for Entries {
        fn committed(&self, index: u64) -> Option<&Entry> {
            self.entries.get(index as usize - 1)
        }

        fn is_acknowledged(&self, _: &Entry, _: &Effect) -> bool {
            self.is_acknowledged
        }
    }

    const LEASE: Fact = Fact::Lease(7);
    const ALARM: Fact = Fact::Alarm { member: 1, kind: "NOSPACE" };

    fn log(effects: &[(Fact, Change, Guard)]) -> Entries {
        let entry = |(index, (fact, change, guard))| {
            let effects = vec![Effect { fact, change, guard }];
            Entry { index, term: 2, hash: 0, content: Content::Other, effects }
        };
        Entries {
            entries: (1..).zip(effects.to_vec()).map(entry).collect(),
            is_acknowledged: false,
        }
    }

    /// A database's member, index and facts.
    type Stored<'a> = (u8, u64, &'a [(Fact, &'a str)]);

    fn failures(log: &Entries, databases: &[Stored<'_>]) -> Vec<String> {
        let observation = |(member, index, facts): &Stored<'_>| {
            let facts = facts.iter().map(|(fact, value)| (fact.clone(), (*value).to_owned()));
            let database = Database { index: *index, term: 2, facts: facts.collect() };
            Observation { member: Member::new(*member), at_ns: 0, database }
        };
        let cases = check(databases.iter().map(observation).collect(), log, true);
        let failure = |case: Case| Some(format!("{}: {}", id(case.check), case.failure?));
        cases.into_iter().filter_map(failure).collect()
    }

    fn id(rule: &str) -> &str {
        mettle_observe::model::id_of(rule)
    }

    #[test]
    fn a_promoted_learner_must_be_stored_as_a_voter() {
        let member = Fact::Member(5);
        let log = log(&[
            (member.clone(), Change::Create(Some("as a learner".into())), Guard::Membership),
            (member.clone(), Change::Update(Some("as a voter".into())), Guard::None),
        ]);
        let learner = &[(member.clone(), "as a learner")][..];
        assert!(failures(&log, &[(1, 1, learner), (1, 2, &[(member, "as a voter")])]).is_empty());
        assert_eq!(
            failures(&log, &[(1, 1, learner), (1, 2, learner), (1, 2, learner)]),
            [
                "database.follows_log: the database of m1 at entry 2 has member 0000000000000005 as a learner, \
              but since entry 2 of term 2 the log has it as a voter"
            ]
        );
    }

    #[test]
    fn an_entry_may_be_refused_only_for_a_reason_and_only_by_all() {
        let grant = (LEASE, Change::Create(None), Guard::AlarmOrPermission);
        assert_eq!(failures(&log(std::slice::from_ref(&grant)), &[(1, 1, &[])]).len(), 1);
        let mut alarmed = log(&[(ALARM, Change::Create(None), Guard::None), grant]);
        let refused = &[(ALARM, "raised")][..];
        let granted = &[(ALARM, "raised"), (LEASE, "for 5 s")][..];
        assert!(failures(&alarmed, &[(1, 2, refused), (2, 2, refused)]).is_empty());
        assert!(failures(&alarmed, &[(1, 2, granted), (2, 2, granted)]).is_empty());
        let differing = failures(&alarmed, &[(1, 2, granted), (2, 2, refused)]);
        assert!(
            differing[0].starts_with("database.equal: the database of m2 at entry 2 lacks lease 7")
        );
        alarmed.is_acknowledged = true;
        assert_eq!(failures(&alarmed, &[(1, 2, refused)]).len(), 1);
    }

    #[test]
    fn a_database_holds_nothing_that_the_log_lacks() {
        let log = log(&[(ALARM, Change::Delete, Guard::None)]);
        let invented = failures(&log, &[(1, 1, &[(Fact::User("u".into()), "with no role")])]);
        assert!(invented[0].ends_with("but no entry has created that"), "{invented:?}");
        assert!(failures(&log, &[(1, 2, &[])])[0].starts_with("database.index: "));
    }
}
