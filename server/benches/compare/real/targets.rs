//! The performance targets of `mettled` relative to etcd, and the rows that miss them.

use super::load::{Load, Work};
use super::table::Row;

/// Returns one Markdown list item per target.
pub(crate) fn lines(rows: &[Row]) -> String {
    let is_busy = |load: Load| {
        matches!(load.work, Work::Put | Work::Swap | Work::Range)
            && matches!(load.clients, 16 | 64 | 256)
    };
    let is_single_put = |load: Load| load.work == Work::Put && load.clients == 1;
    let busy: Vec<&Row> = rows.iter().filter(|row| is_busy(row.load)).collect();
    let at_64: Vec<&Row> = busy.iter().copied().filter(|row| row.load.clients == 64).collect();
    let single: Vec<&Row> = rows.iter().filter(|row| is_single_put(row.load)).collect();
    let cpu_of = |what: &str, works: &[Work]| {
        let rows: Vec<&Row> = rows.iter().filter(|row| works.contains(&row.load.work)).collect();
        let target = format!("CPU per {what} at most 0.6 times etcd's");
        line(&target, &rows, Row::cpu_ratio, |ratio| ratio <= 0.6)
    };
    [
        line("CPU at most 0.6 times etcd's", &busy, Row::cpu_ratio, |ratio| ratio <= 0.6),
        line("Throughput at least 1.3 times etcd's", &busy, Row::calls_ratio, |ratio| ratio >= 1.3),
        line("p99 latency at most etcd's", &busy, Row::p99_ratio, |ratio| ratio <= 1.0),
        line("CPU with 64 clients at most 0.3 times etcd's", &at_64, Row::cpu_ratio, |it| {
            it <= 0.3
        }),
        line(
            "Single-client median put latency at most 0.65 times etcd's",
            &single,
            Row::median_ratio,
            |ratio| ratio <= 0.65,
        ),
        line(
            "Single-client p99 put latency at most 0.65 times etcd's",
            &single,
            Row::p99_ratio,
            |ratio| ratio <= 0.65,
        ),
        line(
            "Single-client bytes written per put at most etcd's",
            &single,
            Row::written_ratio,
            |ratio| ratio <= 1.0,
        ),
        cpu_of("lease request", &[Work::Grant, Work::KeepAlive]),
        cpu_of("snapshot", &[Work::Snapshot]),
        cpu_of("restore", &[Work::Restore]),
    ]
    .concat()
}

fn line(target: &str, rows: &[&Row], ratio: fn(&Row) -> f64, is_met: fn(f64) -> bool) -> String {
    if rows.is_empty() {
        return format!("- **{target}**: not measured.\n");
    }
    let mut missed = Vec::new();
    for &row in rows {
        let (Load { members, work, clients }, ratio) = (row.load, ratio(row));
        if !is_met(ratio) {
            missed.push(format!("{} {members}/{clients} ({ratio:.3})", work.name()));
        }
    }
    let (met, all) = (rows.len() - missed.len(), rows.len());
    let misses =
        if missed.is_empty() { String::new() } else { format!(" Missed: {}.", missed.join(", ")) };
    format!("- **{target}**: met in {met} of {all} rows.{misses}\n")
}
