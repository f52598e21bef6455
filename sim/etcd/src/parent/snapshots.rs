//! Keeps snapshots of one plan's run, and continues from the latest one before a time.
//!
//! A snapshot is only a shortcut: a continuation from it is the same run as one from the start.

use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use mettle_cluster::run::snapshot::{Goal, Order, Request};
use mettle_scenarios::Plan;
use mettle_scenarios::time::MILLISECOND;
use mettle_sweep::snapshot::{BYTES_MAX, Snapshot, total_bytes};
use mettle_world::stream::Fork;

use super::{ChildResult, Judged, Program, RunJob, process};

/// A snapshot is asked for this long before the time that it is for, because it is taken at the next event (ns).
const LEAD_NS: u64 = 150 * MILLISECOND;

/// The snapshots of the latest plan.
pub(crate) struct Snapshots {
    program: Program,
    /// The real time within which a snapshot or a copy must answer.
    patience: Duration,
    plan: Option<Plan>,
    /// Each with the simulated time that it has reached (ns), in that order.
    kept: Vec<(u64, Arc<Snapshot>)>,
    /// Whether one has not answered, so that no more are tried.
    has_failed: AtomicBool,
}

impl Snapshots {
    pub(crate) fn new(program: Program, patience: Duration) -> Snapshots {
        Snapshots { program, patience, plan: None, kept: Vec::new(), has_failed: false.into() }
    }

    /// Takes a snapshot shortly before `at_ns`, unless there is one.
    pub(crate) fn prepare(&mut self, plan: &Plan, at_ns: u64) {
        if self.plan.as_ref() != Some(plan) {
            (self.plan, self.kept) = (Some(plan.clone()), Vec::new());
        }
        let base = self.before(at_ns).cloned();
        let reached_ns = base.as_ref().map_or(0, |it| it.0);
        if at_ns - reached_ns > 2 * LEAD_NS && !self.has_failed.load(Relaxed) {
            let bytes = total_bytes(self.kept.iter().map(|it| &it.1));
            let request =
                Request { from_ns: at_ns - LEAD_NS, bytes_max: BYTES_MAX.saturating_sub(bytes) };
            let taken = self.take(plan, base.map(|it| it.1), request);
            self.kept.extend(taken);
            self.kept.sort_by_key(|it| it.0);
        }
    }

    /// Continues the plan that was last prepared. Returns `None` if it must run from the start.
    pub(crate) fn run(&self, Fork { at_ns, number }: Fork) -> Option<Judged> {
        let socket =
            self.before(at_ns).filter(|_| !self.has_failed.load(Relaxed))?.1.copy().ok()?;
        match self.ask(&socket, &self.order(Goal::Continuation { at_ns, number }))? {
            ChildResult::Judged(judged) => Some(*judged),
            _ => None,
        }
    }

    fn before(&self, at_ns: u64) -> Option<&(u64, Arc<Snapshot>)> {
        self.kept.iter().rfind(|it| it.0 < at_ns)
    }

    fn order(&self, goal: Goal) -> String {
        serde_json::json!(Order { goal, seconds: self.patience.as_secs() as u32 }).to_string()
    }

    fn take(
        &self,
        plan: &Plan,
        base: Option<Arc<Snapshot>>,
        request: Request,
    ) -> Option<(u64, Arc<Snapshot>)> {
        let (mut snapshot, line) = if let Some(base) = base {
            (Snapshot::continuing(base).ok()?, self.order(Goal::Snapshot(request)))
        } else {
            let mut job = RunJob::by(self.program, plan.clone());
            job.words.extend(["--snapshot".into(), serde_json::json!(request).to_string().into()]);
            (Snapshot::start(process::command(&job).ok()?).ok()?, plan.print().replace('\n', " "))
        };
        let ChildResult::Snapshot { at_ns, bytes } = self.ask(&snapshot.channel, &line)? else {
            return None;
        };
        snapshot.bytes = bytes;
        Some((at_ns, Arc::new(snapshot)))
    }

    fn ask(&self, mut socket: &UnixStream, line: &str) -> Option<ChildResult> {
        socket.write_all(format!("{line}\n").as_bytes()).ok()?;
        let mut lines = BufReader::new(socket).lines().map_while(Result::ok);
        let answer = lines.find_map(|line| serde_json::from_str(&line).ok());
        self.has_failed.fetch_or(answer.is_none(), Relaxed);
        answer
    }
}
