//! Process metrics from `/proc`, under the standard Prometheus names and etcd's aliases.

use procfs::process::{LimitValue, Process};
use procfs::{ProcError, WithCurrentSystemInfo as _};

use super::Page;

/// Writes the process metrics, omitting those that cannot be read.
pub(super) fn write_metrics(page: &mut Page) {
    let _ = try_write_metrics(page);
}

fn try_write_metrics(page: &mut Page) -> Result<(), ProcError> {
    let process = Process::myself()?;
    let stat = process.stat()?;
    let per_second = procfs::ticks_per_second() as f64;
    page.counter(
        "process_cpu_seconds_total",
        "User and system CPU time, in seconds.",
        (stat.utime + stat.stime) as f64 / per_second,
    );
    page.gauge(
        "process_resident_memory_bytes",
        "Resident memory, in bytes.",
        stat.rss_bytes().get(),
    );
    page.gauge("process_virtual_memory_bytes", "Virtual memory size, in bytes.", stat.vsize);
    let open = process.fd_count()?;
    for name in ["process_open_fds", "os_fd_used"] {
        page.gauge(name, "Open file descriptors.", open);
    }
    if let LimitValue::Value(most) = process.limits()?.max_open_files.soft_limit {
        for name in ["process_max_fds", "os_fd_limit"] {
            page.gauge(name, "Limit on open file descriptors.", most);
        }
    }
    page.gauge(
        "process_start_time_seconds",
        "Unix time at which the process started.",
        procfs::boot_time_secs()? as f64 + stat.starttime as f64 / per_second,
    );
    Ok(())
}
