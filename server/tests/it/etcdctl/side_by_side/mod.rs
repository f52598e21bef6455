//! Differential tests: sends the same random requests to `mettled` and etcd, and compares every response and event.
//!
//! Every run uses the same requests, unless `METTLE_SEED` sets another seed.

mod calls;
mod maintenance;
mod members;
mod normalize;
mod watches;

use mettle_server::platform::{Platform, real};
use proptest::strategy::{Strategy as _, ValueTree as _};
use proptest::test_runner::{Config, RngSeed, TestRunner};

use super::cluster::{Binary, Cluster};
use calls::{Call, call};
use maintenance::{Other, supports_downgrade};
use normalize::{Reply, send_call};

const CALLS: usize = 10_000;

/// The environment variable that overrides the seed.
const SEED: &str = "METTLE_SEED";

/// The command that reruns the random request test.
const AGAIN: &str = "cargo test -p mettle-server --test it random_requests -- --ignored";

/// The seed of the request generator, or `None` for proptest's fixed seed. It is printed if the test fails.
struct Seed(Option<u64>);

impl Seed {
    fn of_environment() -> Seed {
        let given = std::env::var(SEED).ok().filter(|text| !text.is_empty());
        Seed(
            given.map(|text| {
                text.parse().unwrap_or_else(|_| panic!("{SEED}={text} is not a number"))
            }),
        )
    }

    fn runner(&self) -> TestRunner {
        self.0.map_or_else(TestRunner::deterministic, |seed| {
            TestRunner::new(Config { rng_seed: RngSeed::Fixed(seed), ..Config::default() })
        })
    }
}

impl Drop for Seed {
    #[expect(clippy::print_stderr, reason = "prints how to reproduce a failure")]
    fn drop(&mut self) {
        if std::thread::panicking() {
            let again = match self.0 {
                Some(seed) => format!("the seed was {seed}; to repeat: {SEED}={seed} {AGAIN}"),
                None => format!("the seed was the default; to repeat, without {SEED}: {AGAIN}"),
            };
            eprintln!("{again}");
        }
    }
}

#[test(needs(ETCD, ETCDCTL), slow)]
#[tokio::main(flavor = "current_thread")]
async fn random_requests_get_the_same_responses_as_from_etcd() {
    let scratch = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let dir = scratch.path();
    let Platform { net, clock, .. } = real::platform(dir).unwrap();
    let clusters = [Binary::Mettled, Binary::Etcd].map(|binary| Cluster::start(binary, 1));
    let channels = [0, 1].map(|n: usize| clusters[n].channel(0, &net, &clock));
    let seed = Seed::of_environment();
    let mut random = seed.runner();
    let calls = call();
    let mut compacted = 0;
    let has_downgrade = supports_downgrade(&channels[1]).await;
    let drawn = std::iter::repeat_with(|| calls.new_tree(&mut random).unwrap().current());
    let known = |call: &Call| has_downgrade || !matches!(call, Call::Other(Other::Downgrade(_)));
    for (number, call) in drawn.filter(known).take(CALLS).enumerate() {
        let ours = send_call(&channels[0], call.clone()).await;
        let theirs = send_call(&channels[1], call.clone()).await;
        assert_eq!(ours, theirs, "call {number}: {call:#?}");
        if let (Call::Compact(request), Reply::Compact(_)) = (&call, &ours) {
            compacted = request.revision;
        }
    }
    watches::compare_watches(&channels, compacted + 1).await;
    drop(clusters);
}
