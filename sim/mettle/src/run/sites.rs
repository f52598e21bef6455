//! Serves the macros of `mettle-probes`: `always!`, `sometimes!`, `probe!` and `buggify!`.

use std::collections::BTreeMap;

use mettle_libc::{current_host, scheduling_point};
use mettle_plans::impairment::Impairment::{Buggified, Recovering};
use mettle_probes::hook::{Kind, Simulator, Site};
use mettle_scenarios::time::SECOND;
use mettle_world::host::Host;
use mettle_world::member::Member;
use mettle_world::stream::{MILLION, TimeKeyedRng};
use mettle_world::trace;

use super::{Run, State};
use crate::history::quote;
use crate::rules::{ALWAYS, violation};

#[derive(Default)]
pub(crate) struct Sites {
    /// How often each site was reached with a true condition, or returned true.
    pub(crate) counts: BTreeMap<Site, u64>,
    /// When (ns) and where each `buggify!` last returned true.
    pub(crate) buggified: BTreeMap<Site, (u64, Host)>,
    /// The source of each `buggify!` on each host, or `None` if the seed disables the site.
    random: BTreeMap<(&'static str, Host), Option<TimeKeyedRng>>,
}

fn host() -> Host {
    current_host().expect("only a simulated thread gets the simulator")
}

impl Simulator for Run {
    fn simulates_this_thread(&self) -> bool {
        current_host().is_some()
    }

    fn reached(&self, site: Site) {
        *self.state().sites.counts.entry(site).or_default() += 1;
        if site.kind == Kind::Always {
            self.state().count_check(ALWAYS);
        } else if site.kind == Kind::Sometimes {
            let now_ns = self.world.now_ns();
            self.state().first_held_ns.entry(site.name.to_owned()).or_insert(now_ns);
        } else if site.kind == Kind::Probe {
            self.reach(site.name, host().member());
            scheduling_point();
        }
    }

    fn violated(&self, Site { name, place, .. }: Site, message: &str) {
        let colon = if message.is_empty() { "" } else { ": " };
        let reason =
            format!("{name:?} is false on {}{colon}{}; at {place}", host(), quote(message));
        self.report(&mut self.state(), violation(ALWAYS, self.world.now_ns(), None, reason));
        scheduling_point();
    }

    fn buggify(&self, site: Site, probability: f64) -> bool {
        if !(0.0..=1.0).contains(&probability) {
            self.record_misuse(format!(
                "{site}: the probability is {probability}, and must be from 0 to 1"
            ));
            return false;
        }
        let (host, now_ns, streams) = (host(), self.world.now_ns(), self.world.streams);
        let mut state = self.state();
        let is_on = |origin_ns| {
            now_ns < self.plan.duration_ns.min(origin_ns + self.system.rules.buggify_ns)
        };
        // `why` continues a run without its later faults.
        if !state.origin_ns.is_some_and(is_on) || streams.has_forked(now_ns) {
            return false;
        }
        let random = state.sites.random.entry((site.name, host)).or_insert_with(|| {
            let purpose = format!("buggify {}", site.name);
            (streams.open(&purpose, 0, 0).below(2) == 0)
                .then(|| streams.dice(&purpose, host.number(), 0))
        });
        let ppm = (probability * f64::from(MILLION)).ceil() as u32;
        if !random.as_mut().is_some_and(|random| random.at(now_ns).chance(ppm)) {
            return false;
        }
        *state.sites.counts.entry(site).or_default() += 1;
        state.sites.buggified.insert(site, (now_ns, host));
        self.impair_by_buggify(&mut state, host);
        drop(state);
        let name = site.name;
        self.world.trace.record(
            now_ns,
            host.member(),
            trace::Kind::Fault,
            format_args!("buggify {name:?} on {host}"),
        );
        true
    }
}

impl Run {
    fn impair_by_buggify(&self, state: &mut State, host: Host) {
        // An impairment of any node explains the errors of a client.
        let (member, now_ns) = (host.member().unwrap_or(Member::first()), self.world.now_ns());
        state.node(member).is_buggified |= self.system.is_engine();
        if host.member().is_some() {
            state.node(member).process.buggified_ns = Some(now_ns);
        }
        state.service.expect_stale_connections();
        let end_ns = now_ns + self.system.rules.recovery_ns;
        // The extra second spares a busy site a period for each call.
        if !state.impairments.is_impaired(member, &[Buggified], end_ns) {
            for what in [Buggified, Recovering] {
                state.impairments.impair(member, what, now_ns);
                state.impairments.restore(member, what, end_ns + SECOND);
            }
        }
    }
}
