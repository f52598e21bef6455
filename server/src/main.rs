//! `mettled`: the server binary.

#[cfg(not(madsim))]
fn main() -> std::process::ExitCode {
    real::main()
}

#[cfg(madsim)]
#[allow(clippy::print_stderr, reason = "this build only prints an error")]
fn main() {
    eprintln!("this mettled was built for the simulator: rebuild it without --cfg madsim");
    std::process::exit(4);
}

#[cfg(not(madsim))]
mod real {
    //! The entry point outside the simulator: flags, logging, the runtime and signals.

    use std::ffi::OsString;
    use std::io::{IsTerminal, Write as _};
    use std::os::unix::process::CommandExt as _;
    use std::process::{Command, ExitCode};
    use std::sync::Arc;
    use std::time::Duration;

    use mettle_core::remedy::Remedy;
    use mettle_server::flags::{self, Flags, ParsedFlags, StartError};
    use mettle_server::node::Fatal;
    use mettle_server::platform::real::{self, Syncs};
    use mettle_server::process::panics::end_on_panic;
    use mettle_server::process::signals::Stop;
    use mettle_server::process::{descriptors, file_size, log, memory, runtime, systemd};
    use mettle_server::proxy::command::ProxyFlags;
    use mettle_server::server::ReadyNotifier;
    use mettle_server::{adopt, discovery, format1, server, snapshot_command, wal_dir};

    /// With mimalloc a put uses a fifth less CPU than with glibc's allocator.
    #[global_allocator]
    static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

    /// Exit code for every failure: bad usage, bad input or untrustworthy data.
    const EXIT_FAILED: u8 = 4;

    /// Time allowed for the remaining tasks to exit after the member has stopped. The last one closes the state file; a
    /// reader that holds the store for longer is abandoned.
    const CLOSING_MAX: Duration = Duration::from_secs(1);

    /// Delay before the member restarts itself, so that a disk that corrupts every write does not cause a busy loop.
    const RESTART_DELAY: Duration = Duration::from_secs(1);

    pub(super) fn main() -> ExitCode {
        memory::take_small_pages();
        // If this fails, SIGXFSZ keeps its default action, which need not prevent startup.
        let _ = file_size::ignore_signal();
        let code = run();
        log::end();
        code
    }

    fn run() -> ExitCode {
        let mut args = texts(std::env::args_os().skip(1)).peekable();
        if args.next_if(|arg| arg == "snapshot").is_some() {
            return print_result(snapshot_command::run(args.collect(), environment()));
        }
        if args.next_if(|arg| arg == "export").is_some() {
            return print_result(snapshot_command::export(args.collect(), environment()));
        }
        if args.next_if(|arg| arg == "proxy" || arg == "grpc-proxy").is_some() {
            return proxy(args);
        }
        let ParsedFlags { flags, warnings, .. } = match flags::read(args, environment()) {
            Ok(started) => started,
            Err(why) => return refuse(why),
        };
        if let Err(why) = log::open(&flags) {
            let _ = writeln!(std::io::stderr(), "mettled: {why}");
            return ExitCode::from(EXIT_FAILED);
        }
        end_on_panic();
        for warning in warnings {
            tracing::warn!("{warning}");
        }
        begin(&flags).unwrap_or_else(|why| fail(&why))
    }

    fn proxy(args: impl Iterator<Item = String>) -> ExitCode {
        let flags = match ProxyFlags::read(args) {
            Ok(flags) => flags,
            Err(error) => return refuse(error.into()),
        };
        end_on_panic();
        flags.run().map_or_else(|why| fail(&why), |()| ExitCode::SUCCESS)
    }

    /// Runs the member until it exits. An error is a message for the operator.
    fn begin(flags: &Flags) -> Result<ExitCode, String> {
        // Validate the flags before anything is written to disk.
        flags.config().map_err(|error| error.to_string())?;
        let access = flags.access().map_err(|error| error.to_string())?;
        let data_dir = flags.data_dir();
        if adopt::prepare(flags)? {
            return Ok(take_over(flags));
        }
        if snapshot_command::was_interrupted(&data_dir) {
            let why = "a restore into this directory was interrupted: run the restore again";
            return Err(format!("{}: {why}", data_dir.display()));
        }
        let _log_lock = wal_dir::place(&data_dir, flags.wal_dir.as_deref())?;
        format1::convert(flags)?.inspect(|converted| tracing::warn!("{converted}"));
        let stop = Stop::listen().map_err(|error| format!("listen for signals: {error}"))?;
        let listening = ReadyNotifier {
            tell: Arc::new(systemd::notify_ready),
            patience: flags.wait_cluster_ready_timeout,
        };
        let Some(flags) = discovery::settle(flags, &stop, &listening)? else {
            return Ok(ExitCode::SUCCESS);
        };
        let mut config = flags.config().map_err(|error| error.to_string())?;
        config.limits.client_connections =
            config.limits.client_connections.min(descriptors::for_clients());
        let security = flags.security().map_err(|error| error.to_string())?;
        let syncs = if flags.unsafe_no_fsync {
            tracing::warn!(
                "--unsafe-no-fsync is set: a power loss will corrupt this member's data"
            );
            Syncs::Skipped
        } else {
            Syncs::Real
        };
        let platform = real::secure_platform(&data_dir, security, syncs);
        let platform = platform.map_err(|error| error.to_string())?;
        for (addr, url) in flags.sockets() {
            platform.net.named(addr, url);
        }
        mettle_server::etcd_guard::keep_etcd_out(&data_dir);
        // Hold the data directory lock until the state file is closed.
        let _lock = platform.disk.clone();
        let version = env!("CARGO_PKG_VERSION");
        tracing::info!(version, name = config.name, kind = ?config.kind(), data_dir = %data_dir.display(), "starting");
        let member =
            server::run_with_access(config, access, platform, stop.clone().wait(), Some(listening));
        // All data is already durable, but a cleanly closed state file opens faster next time.
        let ended = runtime::run(member, CLOSING_MAX)
            .map_err(|error| format!("start the runtime: {error}"))?;
        match ended {
            Ok(()) => Ok(ExitCode::SUCCESS),
            Err(error @ Fatal::StartsAnew(_)) => Ok(start_again(&error, &stop)),
            // Exit with status 0, as etcd does, so that a supervisor does not restart the removed member.
            Err(error @ Fatal::Removed { .. }) => {
                fail(&with_directories(&error, &flags));
                Ok(ExitCode::SUCCESS)
            }
            Err(error) => Err(with_directories(&error, &flags)),
        }
    }

    /// Adds the paths to a message whose remedies move this member's directories.
    fn with_directories(error: &Fatal, flags: &Flags) -> String {
        if !error.remedies().iter().any(Remedy::moves_directories) {
            return error.to_string();
        }
        let data_dir = flags.data_dir();
        let wal_dir = std::fs::read_link(data_dir.join(mettle_server::wal::DIR));
        let wal_dir = wal_dir.map(|path| format!(", and its --wal-dir is {}", path.display()));
        format!(
            "{error}. This member's data directory is {}{}",
            data_dir.display(),
            wal_dir.unwrap_or_default()
        )
    }

    /// Prints a command-line error, or the requested help or version.
    fn refuse(why: StartError) -> ExitCode {
        match why {
            StartError::Usage(error) => {
                let _ = error.print();
                if error.use_stderr() { EXIT_FAILED.into() } else { ExitCode::SUCCESS }
            }
            StartError::Flag(error) => {
                tracing_subscriber::fmt()
                    .log_internal_errors(false)
                    .with_writer(anstream::stderr)
                    .init();
                fail(&error.to_string())
            }
        }
    }

    /// Converts an etcd data directory, then restarts the process.
    fn take_over(flags: &Flags) -> ExitCode {
        match adopt::adopt(flags) {
            Ok(taken) => {
                tracing::warn!("{taken}");
                re_exec()
            }
            Err(why) => fail(&why),
        }
    }

    /// Prints a subcommand's result or error, and returns the exit code.
    #[expect(clippy::print_stdout, clippy::print_stderr, reason = "subcommand output")]
    fn print_result(done: Result<String, String>) -> ExitCode {
        match done {
            Ok(done) => {
                println!("{done}");
                ExitCode::SUCCESS
            }
            Err(why) => {
                eprintln!("{why}");
                ExitCode::from(EXIT_FAILED)
            }
        }
    }

    #[expect(clippy::disallowed_methods, reason = "the runtime is gone, and nothing else runs")]
    fn start_again(why: &Fatal, stop: &Stop) -> ExitCode {
        tracing::error!("{why}");
        std::thread::sleep(RESTART_DELAY);
        log::end();
        if stop.is_asked() { ExitCode::SUCCESS } else { re_exec() }
    }

    /// Re-executes the binary in this process, so that only the data directory carries over.
    fn re_exec() -> ExitCode {
        log::end();
        let error = match std::env::current_exe() {
            Ok(program) => {
                // Linux appends this to the path once an upgrade has replaced the file.
                let replaced = program.to_str().and_then(|path| path.strip_suffix(" (deleted)"));
                let program = replaced.map_or(program.as_os_str(), std::ffi::OsStr::new);
                Command::new(program).args(std::env::args_os().skip(1)).exec()
            }
            Err(error) => error,
        };
        let _ = writeln!(std::io::stderr(), "mettled: cannot restart: {error}");
        ExitCode::from(EXIT_FAILED)
    }

    /// Converts the arguments lossily. An argument that is not UTF-8 is never valid, and shows up in the later error.
    fn texts(args: impl Iterator<Item = OsString>) -> impl Iterator<Item = String> {
        args.map(|arg| arg.to_string_lossy().into_owned())
    }

    fn environment() -> impl Iterator<Item = (String, String)> {
        let variables = std::env::vars_os();
        variables
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
    }

    /// Reports a fatal error: as plain text on a terminal, otherwise in the log.
    fn fail(why: &str) -> ExitCode {
        if std::io::stderr().is_terminal() {
            let _ = writeln!(std::io::stderr(), "mettled: {why}");
        } else {
            tracing::error!("{why}");
        }
        ExitCode::from(EXIT_FAILED)
    }
}
