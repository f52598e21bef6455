//! `mettled`: the server as a program of the real world.

#[cfg(not(madsim))]
fn main() -> std::process::ExitCode {
    real::main()
}

#[cfg(madsim)]
#[allow(clippy::print_stderr, reason = "the one sentence this build has to say")]
fn main() {
    eprintln!("mettled is built for the simulator here: build it without --cfg madsim");
    std::process::exit(4);
}

#[cfg(not(madsim))]
mod real {
    //! Flags, logs, runtime and signals.

    use std::ffi::OsString;
    use std::io::{IsTerminal, Write as _};
    use std::os::unix::process::CommandExt as _;
    use std::process::{Command, ExitCode};
    use std::sync::Arc;
    use std::time::Duration;

    use mettle_server::adopt;
    use mettle_server::flags::{self, Flags, StartError, Started};
    use mettle_server::node::Fatal;
    use mettle_server::platform::real::{self, Syncs};
    use mettle_server::process::panics::end_on_panic;
    use mettle_server::process::stop::Stop;
    use mettle_server::process::{descriptors, file_size, log, memory, runtime};
    use mettle_server::server::Listening;
    use mettle_server::{discovery, format1, server, snapshot_command, wal_dir};

    /// A put takes a fifth less of the processor than with glibc's.
    #[global_allocator]
    static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

    /// Exit code for anything that stops the server but a signal: usage, input, or what it cannot trust.
    const EXIT_FAILED: u8 = 4;

    /// When the member has stopped, its tasks have so long to end; the last one closes the state's file. A reader that
    /// still holds the state is not waited for.
    const CLOSING_MAX: Duration = Duration::from_secs(1);

    /// A disk that damages all that it is given does not keep the processor busy.
    const START_AGAIN_AFTER: Duration = Duration::from_secs(1);

    pub(super) fn main() -> ExitCode {
        memory::take_small_pages();
        // A failure here leaves the default action, and is no reason to refuse to start.
        let _ = file_size::ignore_signal();
        let code = run();
        log::end();
        code
    }

    fn run() -> ExitCode {
        let mut args = texts(std::env::args_os().skip(1)).peekable();
        if args.next_if(|word| word == "snapshot").is_some() {
            return answer(snapshot_command::run(args.collect(), environment()));
        }
        if args.next_if(|word| word == "export").is_some() {
            return answer(snapshot_command::export(args.collect(), environment()));
        }
        let Started { flags, warnings } = match flags::read(args, environment()) {
            Ok(started) => started,
            Err(why) => return refuse(why),
        };
        log::begin(&flags);
        end_on_panic();
        for warning in warnings {
            tracing::warn!("{warning}");
        }
        begin(&flags).unwrap_or_else(|why| fail(&why))
    }

    /// Runs the member until it ends. An error is a sentence for a person.
    fn begin(flags: &Flags) -> Result<ExitCode, String> {
        // Wrong flags leave nothing on the disk.
        flags.config().map_err(|error| error.to_string())?;
        let data_dir = flags.data_dir();
        if adopt::prepare(flags)? {
            return Ok(take_over(flags));
        }
        if snapshot_command::was_interrupted(&data_dir) {
            let why = "a restore into this directory was interrupted: restore once more";
            return Err(format!("{}: {why}", data_dir.display()));
        }
        let _log_lock = wal_dir::place(&data_dir, flags.wal_dir.as_deref())?;
        format1::convert(flags)?.inspect(|converted| tracing::warn!("{converted}"));
        let stop = Stop::listen().map_err(|error| format!("listen for signals: {error}"))?;
        let listening =
            Listening { tell: Arc::new(tell_systemd), patience: flags.wait_cluster_ready_timeout };
        let Some(flags) = discovery::settle(flags, &stop, &listening)? else {
            return Ok(ExitCode::SUCCESS);
        };
        let mut config = flags.config().map_err(|error| error.to_string())?;
        config.limits.client_connections =
            config.limits.client_connections.min(descriptors::for_clients());
        let security = flags.security().map_err(|error| error.to_string())?;
        let syncs = if flags.unsafe_no_fsync {
            tracing::warn!("--unsafe-no-fsync: a power cut will damage the data of this member");
            Syncs::Skipped
        } else {
            Syncs::Real
        };
        let platform = real::secure_platform(&data_dir, security, syncs);
        let platform = platform.map_err(|error| error.to_string())?;
        for (addr, url) in flags.sockets() {
            platform.net.named(addr, url);
        }
        // Nobody else may use the data directory until the state's file is closed.
        let _lock = platform.disk.clone();
        let runtime = runtime::start().map_err(|error| format!("start the runtime: {error}"))?;
        let version = env!("CARGO_PKG_VERSION");
        tracing::info!(version, name = config.name, data_dir = %data_dir.display(), "starting");
        // On a thread of the runtime: from there the event loop is woken without a switch of threads.
        let member = server::run_and_tell(config, platform, stop.clone().wait(), Some(listening));
        let ended = runtime.block_on(runtime.spawn(member)).expect("a panic ends the process");
        // What matters is durable. A state file that is closed in order is opened faster next time.
        runtime.shutdown_timeout(CLOSING_MAX);
        match ended {
            Ok(()) => Ok(ExitCode::SUCCESS),
            Err(error @ Fatal::StartsAnew(_)) => Ok(start_again(&error, &stop)),
            // As etcd ends: a supervisor that restarts what has failed lets it rest.
            Err(error @ Fatal::Removed { .. }) => {
                fail(&error.to_string());
                Ok(ExitCode::SUCCESS)
            }
            Err(error) => Err(error.to_string()),
        }
    }

    /// Says what is wrong with the command line, or what it asks to know.
    fn refuse(why: StartError) -> ExitCode {
        match why {
            StartError::Usage(error) => {
                let _ = error.print();
                if error.use_stderr() { EXIT_FAILED.into() } else { ExitCode::SUCCESS }
            }
            StartError::Flag(error) => {
                let is_terminal = std::io::stderr().is_terminal();
                tracing_subscriber::fmt()
                    .log_internal_errors(false)
                    .with_writer(std::io::stderr)
                    .with_ansi(is_terminal)
                    .init();
                fail(&error.to_string())
            }
        }
    }

    /// Begins with the data of an etcd, and starts again.
    fn take_over(flags: &Flags) -> ExitCode {
        match adopt::adopt(flags) {
            Ok(taken) => {
                tracing::warn!("{taken}");
                anew()
            }
            Err(why) => fail(&why),
        }
    }

    /// Says what a command has done, or why not.
    #[expect(clippy::print_stdout, clippy::print_stderr, reason = "for whoever asked")]
    fn answer(done: Result<String, String>) -> ExitCode {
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
        std::thread::sleep(START_AGAIN_AFTER);
        log::end();
        if stop.is_asked() { ExitCode::SUCCESS } else { anew() }
    }

    /// The same process runs the program anew, with nothing left of this run but the data directory.
    fn anew() -> ExitCode {
        log::end();
        let error = match std::env::current_exe() {
            Ok(program) => Command::new(program).args(std::env::args_os().skip(1)).exec(),
            Err(error) => error,
        };
        let _ = writeln!(std::io::stderr(), "mettled: cannot start again: {error}");
        ExitCode::from(EXIT_FAILED)
    }

    /// What is no text is wrong wherever it stands, and is shown in the error.
    fn texts(args: impl Iterator<Item = OsString>) -> impl Iterator<Item = String> {
        args.map(|arg| arg.to_string_lossy().into_owned())
    }

    fn environment() -> impl Iterator<Item = (String, String)> {
        let variables = std::env::vars_os();
        variables
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
    }

    /// Says why the member ends: to a person at a terminal, else to the log.
    fn fail(why: &str) -> ExitCode {
        if std::io::stderr().is_terminal() {
            let _ = writeln!(std::io::stderr(), "mettled: {why}");
        } else {
            tracing::error!("{why}");
        }
        ExitCode::from(EXIT_FAILED)
    }

    /// A unit of type `notify` counts as started from here on.
    fn tell_systemd() {
        if let Err(error) = sd_notify::notify(&[sd_notify::NotifyState::Ready]) {
            tracing::warn!(%error, "systemd is not told that the member serves");
        }
    }
}
