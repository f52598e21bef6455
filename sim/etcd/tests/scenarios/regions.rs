//! Tests that a write takes one round trip from every region, in simulated time.

use mettle_checker::history::{Limits, Outcome, Request, read_file};
use mettle_testing::Failed;

use super::workspace::Workspace;

/// The limit of the median write at each member (ms), if `m1` leads. Waiting for the leader takes 60, 120 and 140.
const MEDIANS_MS: [u64; 3] = [70, 70, 90];

pub(super) fn writes_take_one_round_trip() -> Result<(), Failed> {
    let dir = Workspace::new("regions")?;
    for seed in 1..20 {
        dir.run(&format!("run traffic/regions --seed {seed} --report-dir report"), 0)?;
        let log = dir.read("report/log.txt").ok_or("the report has no log")?;
        if !log
            .lines()
            .filter(|line| line.contains("role=Leader"))
            .all(|line| line.contains(r#"name="m1""#))
        {
            continue;
        }
        let records =
            read_file(&dir.path().join("report/history.ndjson"), Limits::default())?.records;
        for (member, limit_ms) in (1..).zip(MEDIANS_MS) {
            let writes =
                records.iter().filter(|it| it.member == member && it.outcome == Outcome::Ok);
            let writes = writes.filter(|it| matches!(it.request, Request::Put(_)));
            let mut times: Vec<u64> =
                writes.filter_map(|it| Some(it.return_ns? - it.call_ns)).collect();
            times.sort_unstable();
            let median_ns =
                times.get(times.len() / 2).filter(|_| times.len() > 20).ok_or("too few writes")?;
            if *median_ns > limit_ms * 1_000_000 {
                return Err(format!(
                    "seed {seed}: the median write at m{member} takes {median_ns} ns"
                )
                .into());
            }
        }
        return dir.remove();
    }
    Err("m1 led in no run".into())
}
