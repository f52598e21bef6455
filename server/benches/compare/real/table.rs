//! The figures as a page in Markdown, with a table for each etcd.

use std::fmt::{self, Display, Formatter, Write as _};
use std::time::Duration;

use super::bars;
use super::load::Load;
use super::turns::{Figures, TURNS};

const HEAD: &str = "| members | work | clients | CPU (µs) | CPU, ratio | calls a second | calls, ratio | median (ms) | p99 (ms) | syncs |
|--:|---|--:|--:|--:|--:|--:|--:|--:|--:|";

/// `mettled` beside one etcd.
pub(crate) struct Table {
    pub(crate) version: String,
    pub(crate) rows: Vec<Row>,
}

/// One kind of work, done by both servers.
pub(crate) struct Row {
    pub(crate) load: Load,
    pub(crate) mettled: Figures,
    pub(crate) etcd: Figures,
}

impl Row {
    pub(crate) fn cpu_ratio(&self) -> f64 {
        self.mettled.cpu_us / self.etcd.cpu_us
    }

    pub(crate) fn calls_ratio(&self) -> f64 {
        self.mettled.calls_per_second / self.etcd.calls_per_second
    }

    pub(crate) fn median_ratio(&self) -> f64 {
        self.mettled.latencies.median.div_duration_f64(self.etcd.latencies.median)
    }

    pub(crate) fn p99_ratio(&self) -> f64 {
        self.mettled.latencies.p99.div_duration_f64(self.etcd.latencies.p99)
    }
}

impl Display for Row {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Row { load, mettled, etcd } = self;
        let ms = |time: Duration| time.as_secs_f64() * 1e3;
        write!(f, "| {} | {} | {} ", load.members, load.work.name(), load.clients)?;
        write!(f, "| {:.1} : {:.1} ", mettled.cpu_us, etcd.cpu_us)?;
        write!(f, "| **{:.2}** ", self.cpu_ratio())?;
        write!(f, "| {:.0} : {:.0} ", mettled.calls_per_second, etcd.calls_per_second)?;
        write!(f, "| {:.2} ", self.calls_ratio())?;
        write!(f, "| {:.2} : {:.2} ", ms(mettled.latencies.median), ms(etcd.latencies.median))?;
        write!(f, "| {:.1} : {:.1} ", ms(mettled.latencies.p99), ms(etcd.latencies.p99))?;
        write!(f, "| {:.2} : {:.2} |", mettled.syncs_per_call, etcd.syncs_per_call)
    }
}

/// The whole page.
pub(crate) fn page(tables: &[Table], seconds: u64) -> String {
    let mut page = format!(
        "# `mettled` beside etcd

Written by `cargo ci compare --peer PATH_TO_ETCD`, with one `--peer` for each table. Each figure stands as `mettled : etcd`.
All servers run on one machine, with the clients. For a row each server is asked for {seconds} s, in {TURNS} turns between those of the others.
`mettled` is measured once for all tables. Ratios count, since machines differ.

- **Work**: a `put` of a value of 256 bytes; Kubernetes' `compare and swap`, a transaction that writes unless somebody changed the key; a `linearizable range` of one key; a `lease grant`; a `lease keep-alive` on a stream of the client; a `snapshot of 100 MB`, in 50,000 values, as `etcdctl snapshot save` asks for it. Every answer is checked.
- **Restore**: `mettled snapshot restore` beside `etcdctl snapshot restore`, each with the snapshot of its own server, once in each turn. The figures are those of the tool alone. The server is then started on the result, and its keys are counted. Syncs are not counted. The row is missing where no `etcdctl` lies beside the `etcd`.
- **Watchers**: 1,000 watch one key, on 10 connections to the leader. One client puts 256 bytes, and puts again when all have their event. In this row each event counts as a call, and its latency runs from the sending of the put. Every event is checked.
- **Clients**: they share four connections, which go to the members in turn. The first goes to the leader, so one client asks the leader.
- **CPU**: processor time of all members together for a call. Below 1 the ratio is in our favour. What a server spends between its turns counts too.
- **Calls**: above 1 the ratio is in our favour.
- **Syncs**: how often the leader made its log durable, for a call. A single member of etcd 3.5 before 3.5.5 answers a write while its sync still runs (etcd's issue 14370), so its latency leaves the sync out. With every sync delayed by 500 ms (`strace -e inject=fdatasync:delay_enter=500000`), 3.5.1 answered a put in 5 ms; 3.4.23 and `mettled` took over 500 ms.
- **Keep-alive**: `mettled` has a quorum confirm the leader before it answers a renewal. With three members and one client, that is a round of messages for each call.
- **Bars**: the first three below a table are for put, compare and swap, and range, at 16, 64 and 256 clients. The bar of leases is for all rows of grant and keep-alive. A row that misses a bar stands as `work members/clients (ratio)`.
"
    );
    for Table { version, rows } in tables {
        let _ = writeln!(page, "\n## Beside etcd {version}\n\n{HEAD}");
        for row in rows {
            let _ = writeln!(page, "{row}");
        }
        let _ = write!(page, "\n{}", bars::lines(rows));
    }
    page
}
