//! Runs a world in a child process, because a process can have only one.

use std::io::Write as _;
use std::os::fd::AsFd as _;
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use mettle_libc::{Config, Exit, World};
use mettle_world::disk::DiskConfig;
use mettle_world::host::Host;
use mettle_world::member::Member;
use mettle_world::net::NetConfig;
use mettle_world::stream::Streams;
use mettle_world::trace::{Keep, Trace};

pub(crate) const M1: Host = Host::Member(Member::new(1));
pub(crate) const M2: Host = Host::Member(Member::new(2));
const VARIANT: &str = "METTLE_TEST_VARIANT";
const SCALE: &str = "METTLE_TEST_WAIT_SCALE";
const MARKER: &str = "\nnotes: ";

static WAIT_SCALE: AtomicU64 = AtomicU64::new(1);
static NOTES: Mutex<Vec<String>> = Mutex::new(Vec::new());
pub(crate) static EXITS: Mutex<Vec<Exit>> = Mutex::new(Vec::new());

/// Adds a line to the result of the child.
pub(crate) fn note(text: impl ToString) {
    NOTES.lock().unwrap().push(text.to_string());
}

/// Runs `work(0)` to `work(N - 1)`, each in a child, and returns their notes. A test can call this only once.
pub(crate) fn in_children<const N: usize>(work: impl FnOnce(usize)) -> [Vec<String>; N] {
    if let Ok(variant) = std::env::var(VARIANT) {
        let mut output =
            std::fs::File::from(std::io::stdout().as_fd().try_clone_to_owned().unwrap());
        WAIT_SCALE.store(std::env::var(SCALE).unwrap().parse().unwrap(), Ordering::Relaxed);
        work(variant.parse().unwrap());
        write!(output, "{MARKER}{}", serde_json::to_string(&NOTES).unwrap()).unwrap();
        mettle_libc::exit_now(0);
    }
    mettle_libc::fix_addresses();
    std::array::from_fn(|variant| in_child(variant, 1))
}

/// Runs one variant of [`in_children`], with its waits multiplied by `scale`.
pub(crate) fn in_child(variant: usize, scale: u64) -> Vec<String> {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.arg(std::thread::current().name().unwrap());
    command.args(["--exact", "--include-ignored", "--nocapture", "--test-threads=1"]);
    command.env(SCALE, scale.to_string());
    let output = command.env(VARIANT, variant.to_string()).output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    let (_, notes) = text.rsplit_once(MARKER).unwrap_or_else(|| panic!("{output:?}"));
    serde_json::from_str(notes).unwrap()
}

pub(crate) fn config(seed: u64) -> Config {
    Config {
        streams: Streams::new(seed),
        net: NetConfig::default(),
        disk: DiskConfig::default(),
        trace: Trace::new(Keep::Nothing),
        readable: Vec::new(),
    }
}

/// Runs a world. Notes each exit as `host status: reason`, and an escape.
pub(crate) fn run(config: Config, main: impl AsyncFnOnce(&World) + Send + 'static) {
    let result = World::run(config, Duration::from_secs(10), |world| async move {
        let observed = world.clone();
        world.observe(move |host, event| {
            let Err(exit) = event else { return };
            let (Exit::Ended(reason) | Exit::Panicked(reason, _)) = &exit;
            note(format!("{host} {:?}: {reason}", observed.exit_status(host).unwrap()));
            EXITS.lock().unwrap().push(exit);
        });
        main(&world).await;
    });
    if let Err(escape) = result {
        note(format!("escape: {}", escape.reason));
    }
}

/// Asserts that the notes of a world start with these texts.
#[track_caller]
pub(crate) fn expect(expected: &[&str], main: impl AsyncFnOnce(&World) + Send + 'static) {
    let [notes] = in_children(|_| run(config(0), main));
    assert!(
        notes.len() == expected.len()
            && notes.iter().zip(expected).all(|(note, start)| note.starts_with(start)),
        "{notes:#?}"
    );
}

/// Lets a simulated second pass.
pub(crate) async fn second(world: &World) {
    world.wait(world.now_ns() + 1_000_000_000, |_| false).await;
}

/// Starts a process, and lets it run for a second.
pub(crate) async fn start(world: &World, host: Host, main: fn()) {
    world.start(host, move || {
        main();
        String::new()
    });
    second(world).await;
}

pub(crate) fn idle() {
    loop {
        std::thread::park();
    }
}

pub(crate) fn scaled_ms(ms: u64) -> Duration {
    Duration::from_millis(ms * WAIT_SCALE.load(Ordering::Relaxed))
}

pub(crate) fn sleep_ms(ms: u64) {
    std::thread::sleep(scaled_ms(ms));
}
