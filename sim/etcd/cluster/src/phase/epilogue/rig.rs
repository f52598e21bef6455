//! What every session has: one member, a tap in front of it, random choices, time limits, and a way to fail.

use std::sync::Mutex;
use std::time::Duration;

use bytes::Bytes;
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::lease_client::LeaseClient;
use mettle_checker::display::duration;
use mettle_client::{Client, Error, Options};
use mettle_platform::timeout;
use mettle_scenarios::time::SECOND;
use mettle_world::host::{CLIENT_PORT, ClientNumber, Host};
use mettle_world::member::Member;
use mettle_world::stream::Stream;
use tonic::{Status, Streaming};

use super::line::Line;
use super::tap::{self, TAP, Tap};
use crate::client::ClientEnv;
use crate::context::RunContext;
use crate::show::Show;

pub(super) const CALLER: ClientNumber = ClientNumber::auxiliary(57);

pub(super) type Checked<T = ()> = Result<T, RigFailure>;

#[derive(Debug)]
pub(super) struct RigFailure {
    /// `None` for the session's own check.
    pub(super) check: Option<&'static str>,
    pub(super) reason: String,
}

impl RigFailure {
    pub(super) fn of(self, check: &'static str) -> RigFailure {
        RigFailure { check: self.check.or(Some(check)), ..self }
    }
}

impl From<String> for RigFailure {
    fn from(reason: String) -> RigFailure {
        RigFailure { check: None, reason }
    }
}

impl From<Status> for RigFailure {
    fn from(status: Status) -> RigFailure {
        format!(
            "a valid request failed on a healthy cluster: {:?}, {}",
            status.code(),
            status.message()
        )
        .into()
    }
}

impl From<Error> for RigFailure {
    fn from(error: Error) -> RigFailure {
        format!("a call of the library failed on a healthy cluster: {error}").into()
    }
}

/// Counts a case of the session's check, and ends the session with the formatted reason unless the condition holds.
macro_rules! ensure {
    ($rig:expr, $holds:expr, $($reason:tt)+) => {{
        let holds: bool = $holds;
        $rig.run.count_case($rig.check);
        if !holds {
            return Err(format!($($reason)+).into());
        }
    }};
}
pub(super) use ensure;

pub(super) struct Rig {
    pub(super) run: RunContext,
    pub(super) check: &'static str,
    pub(super) member: Member,
    /// The connection to the member, as root.
    pub(super) direct: Line,
    pub(super) tap: Tap,
    /// The host [`CALLER`].
    pub(super) env: ClientEnv,
    /// The unit of all time limits: the longest latency that the plan allows, in whole seconds.
    pub(super) unit: Duration,
    stream: Mutex<Stream>,
}

impl Rig {
    pub(super) async fn new(
        run: RunContext,
        check: &'static str,
        member: Member,
        stream: Stream,
    ) -> Rig {
        let longest_ns = run.spec.service.latency_ns.max(run.election_ns() / 2);
        let unit = Duration::from_secs(longest_ns.div_ceil(SECOND));
        let (host, env) = (run.client_env(TAP), run.client_env(CALLER));
        let direct = Line::new(&host, Host::Member(member), CLIENT_PORT).monitored(&host, unit / 2);
        let tap = Tap::start(&run, &host, direct.clone()).await;
        let direct = direct.recorded(&run, CALLER);
        Rig { run, check, member, direct, tap, env, unit, stream: Mutex::new(stream) }
    }

    /// Returns a new connection of [`CALLER`].
    pub(super) fn connect(&self, to: Host, port: u16) -> Line {
        Line::new(&self.env, to, port).recorded(&self.run, CALLER)
    }

    pub(super) fn below(&self, limit: u64) -> u64 {
        self.stream.lock().expect("no holder panics").below(limit)
    }

    pub(super) fn one_in(&self, count: u64) -> bool {
        self.below(count) == 0
    }

    pub(super) fn pick<T: Clone>(&self, among: &[T]) -> T {
        among[self.below(among.len() as u64) as usize].clone()
    }

    pub(super) async fn pause(&self, ms: u64) {
        self.run.sleep(Duration::from_millis(ms)).await;
    }

    /// Drops `value` after a short random time.
    pub(super) fn drop_soon(&self, value: impl Send + 'static) {
        let delay = self.env.clock.sleep(Duration::from_millis(self.pick(&[1, 20, 30, 40, 130])));
        tokio::spawn(async move {
            delay.await;
            drop(value);
        });
    }

    /// Fails unless `work` completes within `units`.
    pub(super) fn within<T>(
        &self,
        units: u32,
        what: &str,
        work: impl Future<Output = T>,
    ) -> impl Future<Output = Checked<T>> {
        let (limit, work) = (units * self.unit, Box::pin(work));
        async move {
            let result = timeout(&*self.env.clock, limit, work).await;
            result.map_err(|_| {
                format!(
                    "a client of a healthy cluster waited in vain for {what}: {} have passed",
                    duration(limit.as_nanos() as u64)
                )
                .into()
            })
        }
    }

    /// Repeats `attempt` until it passes, for at least `units`.
    pub(super) async fn eventually<F: Future<Output = Checked>>(
        &self,
        units: u32,
        attempt: impl Fn() -> F,
    ) -> Checked {
        let (until, mut pause_ms) = (self.env.clock.now() + units * self.unit, 20);
        loop {
            match attempt().await {
                Err(_) if self.env.clock.now() < until => self.pause(pause_ms).await,
                result => return result,
            }
            pause_ms = (2 * pause_ms).min(1000);
        }
    }

    /// Returns the next message of a stream that must stay open.
    pub(super) async fn next<T>(&self, what: &str, stream: &mut Streaming<T>) -> Checked<T> {
        let message = self.within(6, what, stream.message()).await??;
        message.ok_or_else(|| format!("a stream ended before {what}").into())
    }

    pub(super) fn same<T: Show + PartialEq>(&self, what: &str, found: &T, expected: &T) -> Checked {
        ensure!(
            self,
            found == expected,
            "wrong {what}: got {}, expected {}",
            found.show(),
            expected.show()
        );
        Ok(())
    }

    pub(super) fn options(&self) -> Options {
        let page_keys = self.pick(&[1, 2, 3, 1000]);
        Options {
            request_timeout: 2 * self.unit,
            retry_for: 3 * self.unit,
            page_keys,
            ..Options::default()
        }
    }

    /// Returns a library client whose endpoints are the tap's.
    pub(super) fn library(&self) -> Client {
        tap::client(&self.env, self.options())
    }

    /// Writes at the member, and returns the revision.
    pub(super) async fn put(&self, key: impl Into<Bytes>, value: impl Into<Bytes>) -> Checked<i64> {
        let put = pb::PutRequest { key: key.into(), value: value.into(), ..Default::default() };
        Ok(self.direct.kv().put(put).await?.into_inner().header.unwrap_or_default().revision)
    }

    /// Grants a lease that outlasts the run.
    pub(super) async fn lease(&self) -> Checked<i64> {
        let grant = pb::LeaseGrantRequest { id: 0, ttl: 3600 };
        Ok(LeaseClient::new(self.direct.clone()).lease_grant(grant).await?.into_inner().id)
    }
}
