//! Kills, pauses or isolates the proxy or a cache client. Only the calls that go through one of them become exempt.

use mettle_plans::inject::links::both;
use mettle_reports::timeline::Topic;
use mettle_scenarios::fault::{Fault, Group, ProcessFault};
use mettle_scenarios::plan::PlannedFault;
use mettle_world::host::{ClientNumber, Host};
use mettle_world::member::Member;
use mettle_world::net::LinkFault;
use mettle_world::stream::FaultId;

use crate::client::ClientProcesses;
use crate::context::RunContext;
use crate::context::ledger::Effect;

pub(super) async fn run(run: &RunContext, planned: &PlannedFault, group: Group) {
    let (processes, net, id) =
        (ClientProcesses::of(run.model()), &run.environment.net, FaultId(planned.id));
    let mut numbers = processes.numbers();
    numbers.retain(|it| (*it == ClientNumber::PROXY) == (group == Group::PROXY));
    if numbers.is_empty() {
        return super::skip(run, planned.id, &format!("the run has no {group}"));
    }
    let mut stream = run.environment.streams.open("fault-target", planned.id.into(), 0);
    let number = numbers[stream.below(numbers.len() as u64) as usize];
    let [kills, pauses] = [ProcessFault::Kill, ProcessFault::Pause]
        .map(|it| i32::from(planned.fault == Fault::Process(it)));
    let (span, from_ns) =
        (run.fault_begins(planned, &run.view().against_rest(Vec::new())), run.environment.now_ns());
    processes.add_faults(net, number, kills, pauses);
    if kills + pauses == 0 {
        // The proxy's clients still reach it.
        let cluster = Member::all(run.spec.members)
            .map(Host::Member)
            .chain([crate::client::RELAY].map(Host::Client));
        for (from, to) in both(&cluster.map(|it| (it, Host::Client(number))).collect::<Vec<_>>()) {
            net.inject(id, from, to, LinkFault::Cut);
        }
    }
    run.sleep_until(planned.at_ns + planned.duration_ns).await;
    net.heal(id);
    processes.add_faults(net, number, -kills, -pauses);
    if kills + pauses > 0 || net.effect(id).blocked() > 0 {
        run.ledger.effect(planned.id, Effect::Seen);
    }
    let text = format!("{} of the {group} ({number})", planned.fault.word());
    run.model().annotate(Topic::Proxy, None, from_ns..run.environment.now_ns(), text);
    run.fault_ends(planned, span);
}
