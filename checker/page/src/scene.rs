//! The scene: the timeline's data in compact form. 100,000 operations take a few MB.
//!
//! Data is stored in columns, with delta-encoded times and interned strings. For very long histories, only the rows
//! around the highlighted ones are included, plus operation counts for the whole history.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::lanes::{self, Lane};
use mettle_checker::changes::{Changed, Changes};
use mettle_checker::display::long_keys;
use mettle_checker::display::row::Row;
use mettle_checker::history::{History, Op, OpKind, Outcome};

/// Maximum number of rows for which the entire history is drawn.
pub const ALL_ROWS: usize = 250_000;
/// Number of rows drawn around the highlighted ones, for histories longer than [`ALL_ROWS`].
pub const NEAR_ROWS: usize = 100_000;
/// Number of time buckets in the overview of a history longer than [`ALL_ROWS`].
const BUCKETS: u64 = 800;

/// The timeline's data. Times are relative to `base`.
#[derive(Debug, Default, Serialize)]
pub struct Scene {
    /// Start time of the timeline.
    pub base: u64,
    /// Duration of the timeline.
    pub end: u64,
    /// Whether times are event sequence numbers instead of nanoseconds.
    pub counted: bool,
    /// The time range whose rows are included; `None` if all rows are.
    pub part: Option<(u64, u64)>,
    /// The number of rows in the entire history.
    pub rows: usize,
    /// Counts of ok, failed and unknown operations per time bucket. Present only if some rows are omitted.
    pub overview: Option<[Vec<u32>; 3]>,
    /// Maximum duration with which an operation of unknown outcome is drawn.
    pub deadline: u64,
    /// The number of members.
    pub members: u64,
    /// The first revision whose changes are unknown, if any.
    pub hole: Option<i64>,
    lanes: Vec<Lane>,
    records: Columns,
}

/// The rows in columnar form, in call order.
#[derive(Debug, Default, Serialize)]
struct Columns {
    /// The label and category index of each operation type, indexed by the values in `op`.
    ops: Vec<(&'static str, usize)>,
    /// The names of the operation categories.
    kinds: [&'static str; OpKind::NAMES.len()],
    words: Vec<String>,
    id: Vec<i64>,
    lane: Vec<usize>,
    process: Vec<u64>,
    member: Vec<u64>,
    op: Vec<u8>,
    call: Vec<u64>,
    took: Vec<i64>,
    out: Vec<u8>,
    ask: Vec<u32>,
    say: Vec<u32>,
    rev: Vec<i64>,
    /// 1 if the operation created its revision, otherwise 0.
    made: Vec<u8>,
    events: Vec<usize>,
    /// Each row's changed keys as `[key, old value, old revision, new value]`. Strings are indices into `words`, and
    /// -1 means no value. A final entry with key -1 holds the number of omitted keys.
    diff: BTreeMap<usize, Vec<[i64; 4]>>,
    /// The full form of keys that a row's text abbreviates, by row id.
    keys: BTreeMap<u64, Vec<String>>,
}

/// Options for building a [`Scene`].
#[derive(Clone, Copy, Debug, Default)]
pub struct Stage<'a> {
    /// The clients' request timeout, or 0 if unknown.
    pub deadline: u64,
    /// Start time of the timeline; `None` to start at the first call.
    pub base: Option<u64>,
    /// End time of the timeline. It is extended to the last row if that is later.
    pub end: u64,
    /// Whether times are event sequence numbers instead of nanoseconds.
    pub counted: bool,
    /// The ids of the rows to highlight.
    pub marked: &'a [u64],
    /// The changes made by the rows, if they are known.
    pub changes: Option<&'a Changes>,
}

impl Scene {
    /// Builds the scene of the given rows.
    pub fn new(mut rows: Vec<Row>, stage: Stage<'_>) -> Self {
        rows.sort_by_key(|row| (row.call, row.id));
        let base = stage.base.unwrap_or_else(|| rows.first().map_or(0, |row| row.call));
        let last = rows.iter().map(|row| row.returned.unwrap_or(row.call)).max();
        let end = stage.end.max(last.unwrap_or(base)).saturating_sub(base).max(1);
        let took = rows.iter().filter_map(|row| Some(row.returned? - row.call)).max();
        let deadline = if stage.deadline > 0 { stage.deadline } else { took.unwrap_or(0).max(1) };
        // Member numbers start at 1. Large values are member ids, which get no member rows.
        let members = rows.iter().map(|row| row.member).max().filter(|most| *most <= 64);
        let mut scene = Scene {
            base,
            end,
            counted: stage.counted,
            rows: rows.len(),
            deadline,
            members: members.unwrap_or(0),
            ..Scene::default()
        };
        if rows.len() > ALL_ROWS {
            scene.overview = Some(overview(&rows, base, end));
            let (near, part) = near(rows, base, stage.marked);
            rows = near;
            scene.part = Some(part);
        }
        let (lanes, of) = lanes::assign(&rows, deadline);
        scene.lanes = lanes;
        scene.hole = stage.changes.and_then(|changes| changes.hole);
        scene.records = Columns::of(&rows, base, &of, stage.changes);
        scene
    }

    /// Adds the full form of long keys in the drawn records, for the detail panel.
    #[must_use]
    pub fn with_keys(mut self, history: &History) -> Self {
        let ids = self.records.id.iter().scan(0, |id, step| {
            *id += step;
            Some(*id as u64)
        });
        let mut drawn: Vec<u64> = ids.collect();
        drawn.sort_unstable();
        let records = history.records.iter().filter(|it| drawn.binary_search(&it.id).is_ok());
        let keys = records.map(|record| (record.id, long_keys(record)));
        self.records.keys = keys.filter(|(_, keys)| !keys.is_empty()).collect();
        self
    }

    /// Returns the number of rows that are drawn.
    pub fn drawn(&self) -> usize {
        self.records.id.len()
    }
}

/// Returns the rows around the highlighted ones (or the first rows if there are none), and their time range.
fn near(rows: Vec<Row>, base: u64, marked: &[u64]) -> (Vec<Row>, (u64, u64)) {
    let places: Vec<usize> = rows
        .iter()
        .enumerate()
        .filter(|(_, row)| marked.contains(&row.id))
        .map(|(place, _)| place)
        .collect();
    // Centre on the last evidence record, which is the one that violates the guarantee.
    let middle = places.last().copied().unwrap_or(0);
    let from = middle.saturating_sub(NEAR_ROWS / 2).min(rows.len() - NEAR_ROWS);
    let to = from + NEAR_ROWS;
    let part = (rows[from].call - base, rows[to - 1].call - base);
    let kept = |(place, row): (usize, Row)| {
        let inside = (from..to).contains(&place) || marked.contains(&row.id);
        inside.then_some(row)
    };
    (rows.into_iter().enumerate().filter_map(kept).collect(), part)
}

fn overview(rows: &[Row], base: u64, end: u64) -> [Vec<u32>; 3] {
    let mut counts = [(); 3].map(|()| vec![0; BUCKETS as usize]);
    for row in rows.iter().filter(|row| !row.op.is_watch()) {
        let share = u128::from(row.call - base) * u128::from(BUCKETS) / (u128::from(end) + 1);
        counts[usize::from(outcome(row.outcome))][share as usize] += 1;
    }
    counts
}

fn outcome(outcome: Outcome) -> u8 {
    match outcome {
        Outcome::Ok => 0,
        Outcome::Fail => 1,
        Outcome::Unknown => 2,
    }
}

impl Columns {
    fn of<'a>(
        rows: &'a [Row],
        base: u64,
        lanes: &BTreeMap<u64, usize>,
        changes: Option<&'a Changes>,
    ) -> Self {
        let mut columns = Columns {
            ops: Op::ALL.map(|op| (op.label(), op.kind() as usize)).to_vec(),
            kinds: OpKind::NAMES,
            ..Columns::default()
        };
        let mut known: BTreeMap<&str, u32> = BTreeMap::new();
        let (mut id, mut call) = (0, base);
        for (place, row) in rows.iter().enumerate() {
            let mut word = |text: &'a str| {
                *known.entry(text).or_insert_with(|| {
                    columns.words.push(text.to_owned());
                    columns.words.len() as u32 - 1
                })
            };
            let (ask, say) = (word(&row.ask), word(&row.say));
            if let Some((keys, more)) = changes.and_then(|changes| changes.by_id.get(&row.id)) {
                let mut diff: Vec<[i64; 4]> =
                    keys.iter().map(|key| entry(key, &mut word)).collect();
                if *more > 0 {
                    diff.push([-1, *more as i64, 0, -1]);
                }
                columns.diff.insert(place, diff);
            }
            columns.ask.push(ask);
            columns.say.push(say);
            columns.id.push(row.id as i64 - id);
            id = row.id as i64;
            columns.call.push(row.call - call);
            call = row.call;
            columns.took.push(row.returned.map_or(-1, |returned| (returned - row.call) as i64));
            columns.lane.push(lanes[&row.process]);
            columns.process.push(row.process);
            columns.member.push(row.member);
            columns.op.push(row.op as u8);
            columns.out.push(outcome(row.outcome));
            columns.rev.push(row.revision.unwrap_or(0));
            columns.made.push(u8::from(row.made));
            columns.events.push(row.events);
        }
        columns
    }
}

/// Encodes one changed key, interning its strings with `word`.
fn entry<'a>(changed: &'a Changed, word: &mut impl FnMut(&'a str) -> u32) -> [i64; 4] {
    let (was, at) = match &changed.before {
        Some((value, revision)) => (i64::from(word(value)), *revision),
        None => (-1, 0),
    };
    let now = changed.after.as_deref().map_or(-1, |value| i64::from(word(value)));
    [i64::from(word(&changed.key)), was, at, now]
}
